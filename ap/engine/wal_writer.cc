#include "ap/engine/wal_writer.h"

#include <algorithm>
#include <iterator>
#include <variant>

#include "core/util/check.h"

namespace capstan::ap {
namespace {

// The memory that stays allocated until the records are durable, approximately.
std::size_t pending_bytes(const Ready& ready) {
  std::size_t bytes = 0;
  for (const Record& record : ready.records) {
    bytes += sizeof record + record.head.size() + (record.body ? record.body->size() : 0);
  }
  for (const auto& [to, body] : ready.send_after_durable) {
    if (const auto* slice = std::get_if<SyncSlice>(&body)) bytes += slice->packed->size();
  }
  // The record of a delete is small, but its watch event holds the deleted value.
  return bytes + ready.changes.deleted_bytes();
}

}  // namespace

WalWriter::Outputs WalWriter::seal(Ready&& ready, bool has_room) {
  CAPSTAN_ASSERT(sealed_.empty());
  const std::size_t bytes = pending_bytes(ready);
  Outputs outputs{std::move(ready.send_after_durable), {}};
  if (!parked_.empty()) {
    outputs.replies.swap(parked_);
    parked_.reserve(outputs.replies.size());  // the next turn has about as many
  }
  if (ready.records.empty()) {
    CAPSTAN_ASSERT(ready.changes.empty());
    if (batches_.empty()) return outputs;
    // The outputs can depend on records that are not durable yet.
    pressure_.attached(bytes);
    Outputs& last = batches_.back().outputs;
    std::ranges::move(outputs.replies, std::back_inserter(last.replies));
    std::ranges::move(outputs.messages, std::back_inserter(last.messages));
    return {};
  }
  pressure_.appended(bytes);
  Outputs early;
  if (disk_.durability() == Durability::kNone && has_room && !pressure_.congested()) {
    early.replies.swap(outputs.replies);  // these replies promise no durability
  }
  sealed_.swap(ready.records);
  batches_.push_back({std::move(ready), std::move(outputs)});
  return early;
}

void WalWriter::write(Revision revision) {
  if (sealed_.empty()) return;
  batches_.back().revision = revision;
  disk_.append(std::exchange(sealed_, {}), [this, alive = std::weak_ptr(alive_)](std::uint64_t at) {
    if (alive.expired()) return;
    pressure_.became_durable();
    batches_[pressure_.durable() - 1].position = at;
  });
}

WalWriter::Batch WalWriter::pop_durable() {
  CAPSTAN_ASSERT(has_durable());
  Batch batch = std::move(batches_.front());
  batches_.pop_front();
  pressure_.completed();
  return batch;
}

WalWriter::Abandoned WalWriter::tick() {
  pressure_.tick();
  Abandoned out;
  if (!pressure_.stalled() && !pressure_.replies_due()) return out;
  const std::size_t durable = pressure_.durable();
  for (std::size_t i = 0; i < (pressure_.stalled() ? batches_.size() : durable); ++i) {
    std::vector<PendingReply> replies = std::exchange(batches_[i].outputs.replies, {});
    std::ranges::move(replies, std::back_inserter(i < durable ? out.durable : out.uncertain));
  }
  return out;
}

}  // namespace capstan::ap
