#include "tests/sim/refusal_probe.h"

#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

#include "ap/engine/engine.h"
#include "cp/engine/engine.h"

namespace capstan::sim {
namespace {

struct ChangeMarks {
  std::vector<std::uint64_t> writes;  // of each group: the node's last write, or last Raft entry
  std::vector<Hash128> digests;
  bool merges = false;  // a request can speed up the merge of a peer's writes

  explicit ChangeMarks(const node::Machine& machine) {
    for (const node::ReplicationGroup& group : machine.groups().all()) {
      if (group.retired) continue;
      if (group.cp() != nullptr) writes.push_back(group.cp()->raft().log().last_index().value);
      if (group.ap() == nullptr) continue;
      const ap::Engine::Fingerprint now = group.ap()->fingerprint();
      writes.push_back(now.vector.of(now.actor).value);
      digests.push_back(now.digest);
      merges = merges || now.merges_sync;
    }
  }
  bool differ_from(const ChangeMarks& later) const {
    return writes != later.writes || (!merges && digests != later.digests);
  }
};

}  // namespace

void submit_with_probe(World& world, Counters& counters, node::Machine& machine, Request request,
                       Answer answer) {
  auto before = std::make_shared<const ChangeMarks>(machine);
  machine.submit(std::move(request), [&, during_call = std::weak_ptr(before),
                                      answer = std::move(answer)](Reply&& reply) mutable {
    const auto marks = during_call.lock();
    if (marks && reply.outcome == Outcome::kFailed) {
      counters.add("refusals probed");
      if (marks->differ_from(ChangeMarks(machine))) {
        world.fail("a refusal changes nothing",
                   machine.config().engine.name + " changed its data and replied: " + reply.detail);
      }
    }
    answer(std::move(reply));
  });
}

}  // namespace capstan::sim
