// An anomaly together with the requests that led to it, and their sequence diagram.
//
// Invariant: an explanation owns its data, so it outlives the history of its run.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lab/program/anomalies.h"
#include "lab/report/sequence_diagram.h"

namespace capstan::lab {

struct Explanation {
  Anomaly kind = {};
  std::string key = {}, text = {};                       // printable
  std::vector<Exchange> requests = {};                   // the last few for the key, by start
  std::optional<std::size_t> request = {}, missed = {};  // as in Finding; indexes into `requests`

  std::string sentence() const;  // the text with its key
};

class Explainer {
 public:
  // The arguments outlive this object.
  Explainer(const History& entries, const ClientView& view);
  // Shows no request that started before `since`, except the missed write.
  Explanation explain(const Finding& finding, Micros since) const;

 private:
  const ClientView& view_;
  std::map<std::string_view, std::vector<const Operation*>> by_key_;  // each by start
};

// Requires an explanation with requests. `faults` are those of its run.
SequenceDiagram explanation_diagram(const Explanation& explanation,
                                    const std::vector<FaultWindow>& faults);

}  // namespace capstan::lab
