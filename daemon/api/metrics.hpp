// The metrics of the node, in Prometheus' text format, version 0.0.4. Endpoints adds those of the
// server.

#pragma once

#include <chrono>
#include <concepts>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/time.hpp"
#include "cluster/status/verdict.hpp"
#include "daemon/api/node_document.hpp"
#include "node/rules/history.hpp"
#include "node/rules/model.hpp"
#include "node/rules/report.hpp"

namespace primgr {

// Call family() once for each metric, then sample() for each of its values; gauge() does both. The
// prefix "primgr_" is added to each name. Not thread-safe.
class Metrics {
 public:
  // A Time is written in seconds.
  struct Value {
    Value(double value) : number(value) {}
    Value(std::integral auto value) : number(static_cast<double>(value)) {}
    Value(Time value) : number(std::chrono::duration<double>(value).count()) {}
    double number;
  };
  using Labels = std::vector<std::pair<const char*, std::string>>;

  Metrics& family(const char* name, const char* type, const char* help);
  Metrics& sample(Value value, const Labels& labels = {}, const char* suffix = "");
  // Writes nothing without a value.
  void gauge(const char* name, const char* help, std::optional<Value> value);

  std::string text;  // what was written

 private:
  const char* name_ = "";
};

// doc/monitoring.md describes each metric. `history`: the node's changes of state.
void write_node_metrics(Metrics& metrics, const Report& report, const Process& process,
                        const History& history);
void write_verdict_metrics(Metrics& metrics, const Cluster_Verdict& verdict);

}  // namespace primgr
