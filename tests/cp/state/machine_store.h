// A state machine with its table and base, fed by hand.
#pragma once

#include <string_view>

#include "core/storage/memory_base.h"
#include "cp/state/state_machine.h"

namespace capstan::test {

struct MachineStore {
  MemoryBase base;
  Table table{base};
  cp::StateMachine machine{table};
  std::uint64_t sequence = 0;

  cp::Applied run(const RequestBody& body, std::string_view request_id = "",
                  const std::optional<Principal>& who = {}) {
    return machine.apply(cp::encode_command({{NodeId{1}, 1}, {++sequence}}, request_id, body, who,
                                            machine.keyspaces().last_epoch()),
                         {1});
  }
  // Runs `body`, and returns the reason of its refusal, or kNone.
  Reason refused(const RequestBody& body, const std::optional<Principal>& who = {}) {
    const cp::Applied done = run(body, "", who);
    return done.refusal ? done.refusal->reason : Reason::kNone;
  }
  void tell_time(Micros time) { machine.apply(cp::encode_command(cp::LeaseTime{time}), {1}); }
};

}  // namespace capstan::test
