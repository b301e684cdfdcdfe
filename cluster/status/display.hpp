// What --status and the web page say beside the verdict, the nodes and the steps. This decides
// which forecasts, warnings and problems apply; those two decide only how they look.

#pragma once

#include <string>
#include <vector>

namespace primgr {

struct Cluster_Status;

struct Display_Note {
  std::string text;
  bool is_warning = false;
};

struct Display_Problem {
  std::string subject;  // "n2, n3", "Cluster", "Site east" or "lb1 (postgres_write)"
  std::string text;
  std::vector<std::string> nodes = {};  // that report it; empty: it is not a node's problem
};

struct Cluster_Display {
  std::vector<std::string> routes;   // for each of Cluster_Status::balancers: where its clients go
  std::string unreported_balancers;  // as describe_unreported()
  std::vector<Display_Note> notes;
  // Each once, and none that only follows from another one.
  std::vector<Display_Problem> problems;
};

Cluster_Display compose_display(const Cluster_Status& cluster);

}  // namespace primgr
