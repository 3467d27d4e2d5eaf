// What the data commands and scripts of one request have done in its trial.
//
// The real run applies these effects, and so cannot fail halfway.
//
// Invariant: the real run takes the effects in the order in which the trial has added them.
#pragma once

#include <deque>
#include <utility>
#include <vector>

#include "ap/engine/key_steps.h"
#include "ap/wire/message.h"
#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/util/check.h"

namespace capstan::ap {

class TrialEffects {
 public:
  struct Effect {
    DataResult result;
    KeySteps steps = {};
    std::vector<Want> wants = {};
    // Below cluster version 5, only a script has an effect: the commands that it has issued.
    TxnRequest writes = {};
  };
  // Discards the effects at the end of a request.
  struct Scope {
    TrialEffects& effects;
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
