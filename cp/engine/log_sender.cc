#include "cp/engine/log_sender.h"

#include <utility>
#include <variant>

#include "cp/raft/mutants.h"

namespace capstan::cp {

void LogSender::send(MemberId to, Message message) {
  if (auto* heartbeat = std::get_if<Heartbeat>(&message.body)) {
    if (has_queue(to) && !Mutants::on(Mutant::kHeartbeatReportsQueued)) heartbeat->tip = {};
  } else if (const auto* append = std::get_if<Append>(&message.body)) {
    const Index prev = append->prev.index;
    const Span span{message.term, prev, {prev.value + append->entries.size()}};
    Span& before = last_appends_[to];
    if (has_queue(to) && !Mutants::on(Mutant::kRetryJoinsQueue)) {
      if (span.term == before.term && span.prev == before.prev && span.last <= before.last) return;
      if (span.term != before.term || span.prev < before.last) cancel(to, kLogStream);
    }
    before = span;
  }
  transport_.send(to, std::move(message));
}

}  // namespace capstan::cp
