// What the scripts of one request have done in its trial, below cluster version 5.
//
// The real run repeats their commands instead of the scripts, and so cannot fail halfway.
//
// Invariant: the real run takes the effects in the order in which the trial has added them.
#pragma once

#include <deque>
#include <utility>

#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/util/check.h"

namespace capstan::ap {

class ScriptEffects {
 public:
  struct Effect {
    DataResult result;
    TxnRequest writes;
  };
  // Discards the effects at the end of a request.
  struct Scope {
    ScriptEffects& effects;
    ~Scope() { effects.all_.clear(); }
  };

  void add(Effect effect) { all_.push_back(std::move(effect)); }
  Effect take() {
    CAPSTAN_ASSERT(!all_.empty());
    Effect first = std::move(all_.front());
    all_.pop_front();
    return first;
  }

 private:
  std::deque<Effect> all_;
};

}  // namespace capstan::ap
