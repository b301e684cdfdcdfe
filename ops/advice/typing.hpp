// An advice, and how its command is typed on a host: quotes, psql, repmgr, and the units of
// systemd.

#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "ops/advice/cures.hpp"
#include "ops/status/told.hpp"

namespace primgr {

// Whether a text has only letters, digits and `others`, so that it can stand anywhere in a command.
// Names come from databases and other hosts.
bool is_word(const std::string& text, std::string_view others = "_-.");

// The text, quoted as an argument for a shell.
std::string shell_word(const std::string& text);

// What the places in the texts of one step stand for. `value`: a setting or a name. Words come from
// other hosts too, so no place in them is filled. The places:
//   {node} {other}         the names of both nodes
//   {type} {other type}    what repmgr calls them
//   {value} {word} {words} the value; the same as one word of a shell; each of its words
//   {name} {names}         the same as an identifier of SQL, within double quotes of a shell; each
//                          of a list of names
//   {key} {set}            of `key = value`: the key, and the value
//   {setting}              the command that adds that line to repmgr.conf
//   {conf} {repmgr}        the path of repmgr.conf, and repmgr with it
//   {psql} {database} {db} psql there; its option for repmgr's database; that database, as {name}
//   {reload}               its option that makes the server read its settings again
//   {login}                as whom repmgr logs in
//   {-d other}             the option by which a command reaches the server of the other node
//   {role}                 primgr's role on the other node, as {name}
//   {start} {stop} {restart}    what does that with the server
//   {stopped}              what follows comes when the server is off, and not before the other one
//                          has let this node in
//   {enlisted}             what follows comes when repmgr.nodes has this node
class Words {
 public:
  Words(const Told_Node& node, const Told_Node& other, const std::string& value = "");

  std::string fill(std::string_view sentence) const;
  // Empty: a word that the command has without quotes has a character that means something to a
  // shell or to SQL. So there is no command to type.
  std::string type(std::string_view command) const;

 private:
  std::map<std::string, std::string, std::less<>> words_;
  std::map<std::string, std::string> unquoted_;  // by the place: what it is made of
};

struct Advice {
  Advice(const Command& to_type, const Sentence& why, const Told_Node* node, const Told_Node* with,
         std::string word = {})
      : action(&to_type), because(&why), on(node), other(with), value(std::move(word)) {}
  // It is about no other node.
  Advice(const Command& to_type, const Sentence& why, const Told_Node* node, std::string word = {})
      : Advice(to_type, why, node, node, std::move(word)) {}

  const Command* action;
  const Sentence* because;
  const Told_Node* on;     // where to type
  const Told_Node* other;  // whom the sentence or the command names, too
  std::string value;       // a setting, a name, or what a server said
  const char* when = "";   // of an alternative: the condition under which it is right
  std::shared_ptr<const Told_Node> owned;  // `on`, if that is none of the nodes
};

// The advice in words, as an operator types it on a host.
struct Step {
  std::string node, user, command;  // empty: there is nothing to type
  std::string why;                  // a sentence
  std::string risk;                 // a sentence: what may be lost; empty: nothing
  std::string when;                 // of an alternative: the condition under which it is right
};
std::vector<Step> print_steps(const std::vector<Advice>& advices);

}  // namespace primgr
