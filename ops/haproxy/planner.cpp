#include "ops/haproxy/planner.hpp"

#include <algorithm>

#include "base/format.hpp"
#include "base/json.hpp"
#include "base/text.hpp"
#include "config/haproxy_lines.hpp"
#include "ops/haproxy/server_changes.hpp"
#include "ops/host/system/plan_error.hpp"

namespace primgr::ops::haproxy {

namespace {

// HAProxy resolves a name on its own host, so the node's address for it is only the fallback.
Known_Node locate_node(const Haproxy_Server& server, const Service& service) {
  Known_Node node{server, {}};
  if (!server.database) return node;
  node.addresses = service.look_up(server.database->host);
  for (std::string& address : node.addresses)
    address = parse_bind_address(address).value_or(address);
  const auto usable = std::ranges::find_if(node.addresses, [](const std::string& address) {
    return !is_loopback_address(address) && !address.contains('%');
  });
  if (usable != node.addresses.end() && !std::ranges::contains(node.addresses, server.resolved)) {
    node.server.resolved = *usable;
  } else if (!server.resolved.empty()) {
    node.addresses.push_back(parse_bind_address(server.resolved).value_or(server.resolved));
  }
  const std::string& resolved = node.server.resolved;
  if (!resolved.empty() && service.address_towards(resolved) == resolved)
    node.addresses.append_range(Strings{"127.0.0.1", "::1"});
  return node;
}

Known_Nodes locate_nodes(const Haproxy_Cluster& cluster, const Service& service) {
  Known_Nodes nodes{{}, service.look_up};
  for (const Haproxy_Server& server : cluster.servers)
    nodes.all.push_back(locate_node(server, service));
  return nodes;
}

// The words of all lines but those that depend on the nodes.
std::vector<Strings> list_fixed_lines(const Config_File& file) {
  std::vector<Strings> lines;
  for (const Section& section : parse_sections({file}, {})) {
    if (section.kind() == "resolvers") continue;
    lines.push_back(section.heading.words);
    for (const Line& line : section.lines) {
      if (section.kind() != "listen" || line.word(0) != "server") lines.push_back(line.words);
    }
  }
  return lines;
}

class Planner {
 public:
  Planner(const Service& service, const Wishes& wishes, Plan& plan)
      : service_(service),
        wishes_(wishes),
        plan_(plan),
        sections_(parse_sections(service.files, service.environment)),
        nodes_(locate_nodes(wishes.cluster, service)),
        site_nodes_(nodes_) {
    for (const Section& section : sections_)
      (is_own_section(section, nodes_) ? own_ : others_).push_back(section);
    site_ = wishes.site.empty() ? recall_site() : wishes.site;
    if (site_.empty()) return;
    std::erase_if(site_nodes_.all,
                  [&](const Known_Node& node) { return node.server.site != printable(site_); });
    if (site_nodes_.all.empty())
      throw Plan_Error("repmgr.nodes has no database node with the location " + site_ + ".");
  }

  Obstacles plan() {
    const Config_File& first = service_.files.front();
    const bool is_installed = std::ranges::any_of(own_, is_for_writes);
    if (wishes_.is_dedicated || !first.text) {
      const Haproxy_Layout layout = choose_layout(/*is_whole_file=*/true);
      const Config_File generated{first.path, make_lines(layout)};
      if (is_installed && list_fixed_lines(generated) == list_fixed_lines(first))
        return plan_update();
      return plan_installation(layout);
    }
    if (!is_installed) return plan_installation(choose_layout(/*is_whole_file=*/false));
    refuse_other_binds();
    return plan_update();
  }

 private:
  // ---- what is wanted

  // The lines have their URL in a comment, which precedes their sections.
  std::string recall_site() const {
    if (own_.empty()) return {};
    const Line& heading = own_.front().heading;
    const auto file = std::ranges::find(service_.files, heading.file, &Config_File::path);
    const Strings lines = split(*file->text, '\n');
    for (std::size_t i = heading.number; i-- > 0;) {
      const std::string line(trimmed(lines[i]));
      if (!line.starts_with("#     http") || !line.contains("/haproxy.cfg")) continue;
      for (const std::string& parameter : split(line.substr(line.find('?') + 1), '&')) {
        if (parameter.starts_with("site=")) return url_decoded(parameter.substr(5)).value_or("");
      }
      break;
    }
    return {};
  }

  // Where the clients of the present section for writes, or for reads, connect.
  std::vector<Bind> find_present_binds(bool for_writes) const {
    const auto section = std::ranges::find(own_, for_writes, is_for_writes);
    return section == own_.end() ? std::vector<Bind>() : find_binds(*section, service_.look_up);
  }

  // The addresses from which this host reaches the nodes: IPv4 first, and localhost last.
  Strings find_source_addresses() const {
    Strings sources;
    for (const Known_Node& node : site_nodes_.all) {
      const auto source = parse_bind_address(service_.address_towards(node.server.resolved));
      if (source && !std::ranges::contains(sources, *source)) sources.push_back(*source);
    }
    std::ranges::stable_sort(sources, {}, [](const std::string& address) {
      return std::pair(is_loopback_address(address), address.contains(':'));
    });
    return sources;
  }

  Address choose_write_address(int default_port) const {
    const std::vector<Bind> present = find_present_binds(true);
    const int port = present.empty() ? default_port : present.front().first_port;
    if (!wishes_.binds.empty()) {
      const Address& wished = wishes_.binds.front();
      return {wished.host, wished.port != 0 ? wished.port : port};
    }
    if (!present.empty()) return present.front().address();
    const Strings sources = find_source_addresses();
    if (!sources.empty()) return {sources.front(), port};
    throw Plan_Error(
        "This host has no route to a node's PostgreSQL, so name the address for "
        "clients with --bind.");
  }

  Address choose_read_address(const Address& writes) const {
    const std::vector<Bind> present = find_present_binds(false);
    if (wishes_.binds.empty() && !present.empty()) return present.front().address();
    Address reads = wishes_.binds.size() > 1 ? wishes_.binds.back() : Address{writes.host};
    if (reads.port == 0) reads.port = writes.port + 1;
    if (reads.port <= 65535) return reads;
    throw Plan_Error("No port follows 65535, so name one for reads with a second --bind.");
  }

  Haproxy_Layout choose_layout(bool is_whole_file) const {
    Haproxy_Layout layout;
    layout.is_whole_file = is_whole_file;
    layout.writes =
        choose_write_address((is_whole_file ? Haproxy_Cluster() : wishes_.cluster).write_port);
    layout.reads = choose_read_address(layout.writes);
    const auto as_bind = [](const Address& a) { return Bind{a.host, a.port, a.port}; };
    if (layout.writes.port == layout.reads.port &&
        (is_whole_file || as_bind(layout.writes).overlaps(as_bind(layout.reads))))
      throw Plan_Error("Writes and reads need different ports.");
    Strings query;
    if (!is_whole_file) query.emplace_back("sections");
    if (!site_.empty()) query.push_back("site=" + url_encoded(site_));
    query.push_back("bind=" + layout.writes.host);
    layout.url = print_url(wishes_.daemon) + "/haproxy.cfg?" + joined(query, "&");
    if (find_admin_sockets(sections_).empty()) layout.admin_socket = service_.free_socket;
    return layout;
  }

  std::string make_lines(const Haproxy_Layout& layout) const {
    Haproxy_Cluster cluster = wishes_.cluster;
    cluster.servers.clear();
    for (const Known_Node& node : site_nodes_.all) cluster.servers.push_back(node.server);
    return make_haproxy_lines(cluster, layout);
  }

  // ---- what speaks against it

  // A later run changes no `bind` line, and must not ignore the option.
  void refuse_other_binds() const {
    for (std::size_t i = 0; i < wishes_.binds.size(); ++i) {
      const Address& wished = wishes_.binds[i];
      const std::vector<Bind> present = find_present_binds(i == 0);
      const auto is_wished = [&](const Bind& bind) {
        return bind.host == wished.host && (wished.port == 0 || bind.first_port == wished.port);
      };
      if (std::ranges::any_of(present, is_wished)) continue;
      throw Plan_Error(formatted(
          "{}: primgr's sections exist, and do not bind {}. Leave --bind out. To change their "
          "address, edit the `bind` line and restart HAProxy.",
          present.empty() ? own_.front().heading.place() : present.front().place,
          print_address(wished)));
    }
  }

  // The primary of another site counts, because a site of standbys may have a load balancer.
  std::string find_primary_problem() const {
    const auto is_primary = [](const Known_Node& node) { return node.server.is_primary; };
    if (std::ranges::none_of(nodes_.all, is_primary)) return "no primary is known";
    return std::ranges::count_if(site_nodes_.all, is_primary) > 1 ? "several nodes are primaries"
                                                                  : "";
  }

  // Returns the conflicts that stop the command. The others become warnings.
  std::vector<Conflict> check_conflicts(const Sections& own, const Sections& others,
                                        bool tolerates_old_sections) {
    std::vector<Conflict> conflicts = find_conflicts(own, others, nodes_, service_.port_users);
    std::erase_if(conflicts, [&](const Conflict& conflict) {
      if (conflict.may_stay && tolerates_old_sections) plan_.warnings.push_back(conflict.text);
      return conflict.may_stay && tolerates_old_sections;
    });
    for (const Section& section : own) {
      for (const Bind& bind : find_binds(section, service_.look_up)) warn_if_foreign(bind);
    }
    return conflicts;
  }

  // With `transparent`, HAProxy starts with any address.
  void warn_if_foreign(const Bind& bind) {
    const std::string& host = bind.host;
    if (host == "*" || host == "::" || is_loopback_address(host) ||
        service_.address_towards(host) == host)
      return;
    const std::string warning = "This host does not have the address " + host +
                                " now. Unless that is a virtual IP, no client can connect there.";
    if (!std::ranges::contains(plan_.warnings, warning)) plan_.warnings.push_back(warning);
  }

  void validate(const std::vector<Config_File>& changed) const {
    std::string errors = service_.validate(changed);
    if (errors.empty()) return;
    // The numbers of the lines should be those of the files that the operator can look at.
    const bool is_replaced = wishes_.is_dedicated || !service_.files.front().text;
    if (std::string present = is_replaced ? "" : service_.validate({}); !present.empty())
      fail_with_log("HAProxy refuses its present files. Correct them first.", std::move(present));
    fail_with_log("HAProxy refuses the files with primgr's changes.", std::move(errors));
  }

  // ---- the actions

  void write(const Config_File& file, const std::string& description, const Follow_Ups& needs) {
    const std::string& path = file.path;
    if (std::ranges::find(service_.files, path, &Config_File::path)->text) {
      std::string backup;
      for (int number = 1; backup.empty() || plan_.host().file({}, backup).exists; ++number)
        backup = formatted("{}.~{}~", path, number);
      plan_.add(Action{"Keep the present file", {}, Run_Program{{"cp", "-p", path, backup}}});
    }
    plan_.add(Action{description, {}, Write_File{path, *file.text}, needs});
    if (!plan_.omission().empty()) throw Plan_Error(plan_.omission());
  }

  // If a step fails, the present files return. `start` leaves a running HAProxy alone.
  void write_and_restart(const std::vector<Config_File>& changed, const std::string& description) {
    const Unit& unit = service_.unit;
    const Action reset{"Reset the failed service", {}, Control_Unit{{"reset-failed"}, unit.name}};
    for (const Config_File& file : changed) {
      write(file, description, {Follow_Up::restart_haproxy});
      const auto& present = std::ranges::find(service_.files, file.path, &Config_File::path)->text;
      plan_.after_failure.push_back(
          {"Restore the file",
           {},
           present ? Operation(Write_File{file.path, *present}) : Remove_Path{file.path}});
    }
    plan_.after_failure.push_back(reset);
    if (unit.active) {
      plan_.after_failure.push_back({"Start HAProxy",
                                     {},
                                     Control_Unit{{"start"}, unit.name},
                                     {},
                                     Follow_Up::restart_haproxy});
    }
    if (unit.is_failing) plan_.add(reset);
    plan_.add(Action{
        unit.active
            ? "Restart HAProxy, which closes all its sessions, also those of other applications"
            : "Start HAProxy",
        {},
        Control_Unit{{"restart"}, unit.name},
        {},
        Follow_Up::restart_haproxy});
  }

  Obstacles plan_installation(const Haproxy_Layout& layout) {
    const Config_File& first = service_.files.front();
    const std::string lines = make_lines(layout);
    Sections others = sections_;
    if (layout.is_whole_file)
      std::erase_if(others, [&](const Section& other) { return other.heading.file == first.path; });
    const Sections own = parse_sections({{first.path, lines}}, service_.environment);
    Obstacles obstacles{check_conflicts(own, others, wishes_.is_agreed || !own_.empty())};
    if (obstacles.empty()) obstacles.awaited = find_primary_problem();
    if (!obstacles.empty()) return obstacles;

    const Config_File file{
        first.path, layout.is_whole_file ? lines : insert_before_defaults(*first.text, lines)};
    validate({file});
    const bool adds_socket = !layout.admin_socket.empty();
    write_and_restart(
        {file},
        layout.is_whole_file
            ? "Replace the whole file with the one that primgr generates"
            : formatted("Add the sections for writes and for reads{}. From now on, each "
                        "reload of HAProxy closes all its sessions",
                        adds_socket ? ", and the admin socket " + layout.admin_socket : ""));
    warn_of_late_stop(file);
    plan_.note(formatted("Clients connect to {} for writes, and to {} for reads.",
                         print_address(layout.writes), print_address(layout.reads)));
    const Strings sources = find_source_addresses();
    plan_.note(formatted("On each node, pg_hba.conf must admit {}, and never by trust.",
                         sources.empty() ? "this host" : listed(sources)));
    return {};
  }

  // The last `hard-stop-after` counts.
  void warn_of_late_stop(const Config_File& first) {
    std::vector<Config_File> files = service_.files;
    files.front() = first;
    std::vector<Line> lines;
    for (const Section& section : parse_sections(files, service_.environment))
      lines.append_range(section.find("hard-stop-after"));
    if (lines.empty() || lines.back().word(1) == "100ms") return;
    plan_.warnings.push_back(lines.back().place() +
                             ": this hard-stop-after can keep write sessions open on an old "
                             "primary after a reload. Remove that line, and restart HAProxy.");
  }

  // Why the running process cannot take these changes; empty: it can.
  std::string find_need_for_restart(const std::vector<Section_Update>& updates,
                                    bool changes_files) const {
    const std::optional<Running_Process>& process = service_.process;
    if (!process) return changes_files ? "No admin socket leads to the running HAProxy" : "";
    for (const Section_Update& update : updates) {
      const auto running = process->backends.find(update.section);
      if (running == process->backends.end())
        return "The running HAProxy does not have the section " + update.section;
      if (!process->can_add_servers &&
          std::ranges::contains(find_runtime_changes(update, running->second),
                                Runtime_Change::Kind::add, &Runtime_Change::kind))
        return "HAProxy before 2.6 cannot add a server while it runs";
    }
    return {};
  }

  void change_running_servers(const Section_Update& update) {
    const Running_Process& process = *service_.process;
    for (const auto& [kind, description, commands] :
         find_runtime_changes(update, process.backends.at(update.section))) {
      const bool adds = kind == Runtime_Change::Kind::add;
      plan_.add(
          Action{description,
                 {},
                 Command_Haproxy{process.socket, commands, adds ? "New server registered" : ""}});
    }
  }

  std::vector<Config_File> update_files(const std::vector<Section_Update>& updates,
                                        bool adds_socket) const {
    std::vector<Config_File> changed;
    for (const Config_File& file : service_.files) {
      std::string text = apply_updates(file, updates);
      if (adds_socket && &file == &service_.files.front()) {
        text = insert_before_defaults(
            text, "global\n    stats socket " + service_.free_socket + " mode 600 level admin\n");
      }
      if (text != file.text.value_or("")) changed.push_back({file.path, std::move(text)});
    }
    return changed;
  }

  void require_agreement(const std::string& refusal) const {
    if (!wishes_.is_agreed && !wishes_.is_dry_run) throw Plan_Error(refusal);
  }

  void check_doubtful_changes(const std::vector<Section_Update>& updates,
                              const std::string& changes) const {
    const std::string problem = find_primary_problem();
    for (const Section_Update& update : updates) {
      // A node that has left the cluster, or an old primary, may not know the present primary.
      if (update.removes_server && !problem.empty()) {
        require_agreement(
            formatted("That node's list may be out of date, because {} there. Ask "
                      "another node. To {} anyway, add --yes.",
                      problem, changes));
      }
      // Another site, or a delayed standby, may have been left out on purpose.
      for (const Wanted_Server& added : update.servers) {
        const std::string& site = added.node.server.site;
        const auto is_present = [&](const Wanted_Server& other) {
          return !other.is_new && other.node.server.site == site;
        };
        if (!added.is_new || std::ranges::any_of(update.servers, is_present)) continue;
        require_agreement(
            formatted("{} has no server in the location {} so far. To add {}, add "
                      "--yes. To serve only one location, name the node as "
                      "'NODE?site=NAME'.",
                      update.section, site, added.node.server.name));
      }
    }
  }

  Obstacles plan_update() {
    if (Obstacles obstacles{check_conflicts(own_, others_, true)}; !obstacles.empty()) {
      // --bind does not move sections that exist.
      for (Conflict& conflict : obstacles.conflicts) conflict.old_address.reset();
      return obstacles;
    }
    warn_of_late_stop(service_.files.front());
    std::vector<Section_Update> updates;
    Strings changes;
    for (const Section& section : own_) {
      updates.push_back(update_section(section, site_nodes_));
      for (const std::string& change : updates.back().changes) {
        if (!std::ranges::contains(changes, change)) changes.push_back(change);
      }
    }
    check_doubtful_changes(updates, listed(changes));
    const bool is_due = !service_.unit.active || plan_.is_due(Follow_Up::restart_haproxy);
    const std::string need = is_due ? "" : find_need_for_restart(updates, !changes.empty());
    const bool restarts = is_due || !need.empty();
    const auto changed = update_files(updates, restarts && find_admin_sockets(sections_).empty());
    validate(changed);
    if (!need.empty()) {
      require_agreement(need +
                        ", so it needs a restart, which closes all its sessions. To allow "
                        "that, add --yes.");
    }
    const std::string description =
        changes.empty() ? "Add an admin socket" : "Edit the servers: " + listed(changes);
    if (restarts) {
      write_and_restart(changed, description);
      return {};
    }
    // The process comes first, so that the files stay as they are if it refuses a server.
    for (const Section_Update& update : updates) {
      if (service_.process) change_running_servers(update);
    }
    for (const Config_File& file : changed) write(file, description, {});
    return {};
  }

  const Service& service_;
  const Wishes& wishes_;
  Plan& plan_;
  const Sections sections_;
  const Known_Nodes nodes_;
  Known_Nodes site_nodes_;  // those that this HAProxy serves
  Sections own_, others_;
  std::string site_;
};

}  // namespace

bool has_own_sections(const Service& service, const Haproxy_Cluster& cluster) {
  const Known_Nodes nodes = locate_nodes(cluster, service);
  return std::ranges::any_of(
      parse_sections(service.files, service.environment),
      [&](const Section& section) { return is_own_section(section, nodes); });
}

Obstacles plan_haproxy(const Service& service, const Wishes& wishes, Plan& plan) {
  return Planner(service, wishes, plan).plan();
}

}  // namespace primgr::ops::haproxy
