// Everything one comparison recorded, before anything is judged: plain data, filled by the running
// lab, or by hand in a test. All times count from the start of the load.
#pragma once

#include <string>
#include <vector>

#include "core/util/time.h"
#include "lab/run/plan.h"
#include "lab/run/workload_record.h"

namespace capstan::lab {

// A line of the story, said when it happened.
struct Event {
  Micros at = 0;
  std::string who{};  // "load", "CUT", "HEAL", "CP", "AP"
  std::string text{};
};

struct RunRecord {
  PlanOptions plan{};
  // What `ap` is called: it holds etcd's run in a comparison against that.
  std::string other() const { return plan.against_etcd ? "etcd" : "AP"; }
  std::string name_of(const WorkloadRun& run) const { return &run == &cp ? "CP" : other(); }
  std::string version{};
  std::string machine{};  // for people: cores, system
  WorkloadRun cp{};
  WorkloadRun ap{.deployment = {.level = ComparedLevel::kApLocal}};
  std::vector<Event> events{};
  // What the dashboard showed, one JSON object a moment (lab/report/replay.h); in order.
  std::vector<std::string> pictures{};
};

}  // namespace capstan::lab
