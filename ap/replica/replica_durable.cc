// Hands a turn's output to the engine, and tracks which state is durable.
#include <algorithm>
#include <utility>

#include "ap/replica/log_record.h"
#include "ap/replica/replica.h"

namespace capstan::ap {

Replica::Snapshot Replica::snapshot() const {
  return {vector_, digest_.sum(), ahead_hash(), forgotten_,
          wall(),  group_hash_,   keeps_back_,  past_lives_.name()};
}

Ready Replica::take_ready(bool pushes) {
  close_batch();
  if (pushes) push();
  if (!ready_.records.empty()) {
    ready_.number = ++ready_number_;
    pending_.emplace_back(ready_number_, snapshot());
  }
  ready_.told = key_events_.take();
  return std::exchange(ready_, Ready{});
}

void Replica::persisted(std::uint64_t number) {
  while (!pending_.empty() && pending_.front().first <= number) {
    const Stamp forgotten = std::max(durable_.forgotten, pending_.front().second.forgotten);
    durable_ = std::move(pending_.front().second);
    durable_.forgotten = forgotten;
    pending_.pop_front();
  }
}

void Replica::mark_clean_stop() {
  close_batch();
  log_record(RecordType::kMark, mark_clean({actor_, vector_.of(actor_)}, options_.incarnation),
             nullptr);
}

bool Replica::handed_over() const {
  VersionVector own;
  for (const auto& [actor, sequence] : vector_.entries()) {
    if (actor.node == actor_.node) own.raise(actor, sequence);
  }
  return std::ranges::all_of(peers_, [&](const auto& entry) {
    return !entry.second.direct || entry.second.said.vector.covers(own);
  });
}

}  // namespace capstan::ap
