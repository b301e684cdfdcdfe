// A Debian host of a three-node cluster that exists only as a value: its files are a map, and its
// databases are a few flags.

#pragma once

#include <map>
#include <string>

#include "ops/setup/requirements.hpp"

// What the rows of database_access.cpp can ask a database.
struct Example_Database {
  bool answers = true;
  bool has_role = false;
  bool has_wider_privileges = false;
  std::string key = {};  // empty: there is none
  std::string opted_out = {};
  primgr::ops::Rows streaming = {{"n2"}, {"n3"}};
  primgr::ops::Rows unencrypted = {};
  primgr::ops::Rows denied_functions = {};  // to repmgr's role
  bool denies_checkpoint = false;
  primgr::ops::Rows foreign_grants = {};  // to the role primgr
};

// A plan as it is printed.
struct Printed_Plan {
  std::string actions, tasks, remarks;  // the remarks are the notes, and what was not checked

  std::string all() const { return actions + tasks + remarks; }
};

class Example_Host {
 public:
  // The node with that ID as repmgr's quickstart leaves it. n1 is the primary of n2 and n3.
  explicit Example_Host(int node_id = 1);
  Example_Host(const Example_Host&) = delete;
  Example_Host& operator=(const Example_Host&) = delete;

  // Makes it a host on which --setup has run, as it has on the other nodes.
  void complete_setup();
  void make_witness();
  // An empty value removes the key.
  void set_repmgr_key(const std::string& key, const std::string& value);
  // Sets the conninfo in a node's row, here and on the primary.
  void register_conninfo(int node_id, const std::string& conninfo);
  // Makes the changes of a plan to text files.
  void write_files(const primgr::ops::Plan& plan);

  primgr::ops::Database_Facts& database() { return *host.postgres.database; }
  primgr::ops::Plan plan(const primgr::ops::Strings& kept = {}) const;
  Printed_Plan print_plan(const primgr::ops::Strings& kept = {}) const;
  // The plan of one requirement on its own.
  Printed_Plan print_row(const std::string& name) const;
  Printed_Plan print_removal() const;

  primgr::ops::Inputs inputs;
  primgr::ops::Host& host = inputs.host;
  primgr::ops::Probes& probes = inputs.probes;
  std::map<std::string, primgr::ops::File_State> files;
  std::vector<primgr::ops::Kept_Directory> kept_directories;
  Example_Database own_database, primary_database;

 private:
  primgr::ops::Rows answer(const primgr::ops::Query& query) const;
};

// The conninfo of a node after --setup.
std::string limited_conninfo(int node_id);

// The row of a node. Node 1 is the primary.
primgr::ops::Registered_Node example_row(int node_id);
