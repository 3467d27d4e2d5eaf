// The budget of one CP command, and whether this node builds its reply.
//
// A command with limits is refused if it exceeds one. Every member must reach that decision, so a
// member that does not answer still measures each result, and discards it at once.
//
// A command without limits was logged at cluster version 1. Release 0.1.0 may have applied and
// acknowledged it, so its writes always take effect. Only its reply is limited, and a member that
// does not answer skips the operations that only read.
#pragma once

#include <optional>
#include <utility>

#include "datatypes/request_budget.h"

namespace capstan::cp {

class CommandBudget {
 public:
  CommandBudget(const std::optional<RequestLimits>& limits, bool answers,
                const RequestLimits& local_limits = {})
      : required_(limits ? RequestBudget(*limits) : RequestBudget()),
        optional_(local_limits),
        answers_(answers) {}

  // For comparisons and writes. The command must be rolled back if this is exceeded.
  RequestBudget& effects() { return required_; }
  // For the operations that only read, and for all results.
  RequestBudget& reply() { return required_.limited() ? required_ : optional_; }

  // Returns the earlier value. A script needs the results of its commands on every member.
  bool set_answers(bool answers) { return std::exchange(answers_, answers); }
  bool runs_reads() { return (answers_ || required_.limited()) && !reply().exceeded(); }
  bool keeps_results() { return answers_ && !reply().exceeded(); }

 private:
  RequestBudget required_;
  RequestBudget optional_;
  bool answers_;
};

}  // namespace capstan::cp
