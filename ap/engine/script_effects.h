// The writes and results of the scripts in one request.
//
// An AP write cannot be undone, so a script runs only in the trial. The real run repeats the
// commands that it has issued, and cannot fail halfway.
//
// Invariant: the real run takes the scripts in the order in which the trial has added them.
#pragma once

#include <cstddef>
#include <utility>
#include <vector>

#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/util/check.h"

namespace capstan::ap {

class ScriptEffects {
 public:
  struct Script {
    TxnRequest writes;
    DataResult result;
  };
  // Discards the scripts at the end of a request.
  struct Scope {
    ScriptEffects& effects;
    ~Scope() { effects = {}; }
  };

  void add(Script script) { scripts_.push_back(std::move(script)); }
  Script take() {
    CAPSTAN_ASSERT(taken_ < scripts_.size());
    return std::move(scripts_[taken_++]);
  }

 private:
  std::vector<Script> scripts_;
  std::size_t taken_ = 0;
};

}  // namespace capstan::ap
