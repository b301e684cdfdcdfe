// The plan of `primgr --haproxy`. It changes nothing, and does its I/O through the Service.

#pragma once

#include <string>
#include <vector>

#include "ops/haproxy/service.hpp"
#include "ops/host/actions/plan.hpp"

namespace primgr::ops::haproxy {

struct Wishes {
  Haproxy_Cluster cluster;          // of all sites
  Url daemon = {};                  // which has described it
  std::string site = {};            // empty: that of the present sections, or else all
  std::vector<Address> binds = {};  // for writes, and for reads; port 0: the default
  bool is_dedicated = false;        // the generated file replaces the service's first file
  bool is_agreed = false;           // --yes
  bool is_dry_run = false;
};

// Why there is no plan.
struct Obstacles {
  std::vector<Conflict> conflicts = {};
  std::string awaited = {};  // what is wrong with the cluster's primaries, which may pass

  bool empty() const { return conflicts.empty() && awaited.empty(); }
};

// Whether the service's files have sections for that cluster.
bool has_own_sections(const Service& service, const Haproxy_Cluster& cluster);

// Adds the actions, warnings and notes to the plan, which must not be applied if there are
// obstacles. Throws Plan_Error.
Obstacles plan_haproxy(const Service& service, const Wishes& wishes, Plan& plan);

}  // namespace primgr::ops::haproxy
