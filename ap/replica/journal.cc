#include "ap/replica/journal.h"

#include <algorithm>
#include <utility>

#include "ap/replica/log_record.h"
#include "ap/wire/packed.h"
#include "core/util/check.h"

namespace capstan::ap {

void Journal::log_data(std::string head, SharedBytes body) {
  CAPSTAN_ASSERT(!replaying_);
  ready_.records.push_back({RecordType::kDelta, std::move(head), std::move(body)});
}

void Journal::log_pushed(SharedBytes delta) {
  ready_.heard_bytes += delta->size();
  log_data(head_of(RecordKind::kRemote), std::move(delta));
}

void Journal::log_mark(std::string mark) {
  CAPSTAN_ASSERT(!replaying_);
  ready_.records.push_back({RecordType::kMark, std::move(mark), nullptr});
}

void Journal::send_sync(MemberId to, Body body, bool after_durable) {
  sync_bytes_.out += pack(body).size() + kEnvelopeBytes;
  (after_durable ? ready_.send_after_durable : ready_.send_now).emplace_back(to, std::move(body));
}

void Journal::report_revived(std::string key) {
  report({true, "returned",
          "a deleted key reappeared because a replica still had it; delete it again to remove it",
          std::move(key)});
}

void Journal::seal(Summary summary) {
  ready_.number = ++sealed_;
  pending_.push_back(std::move(summary));
}

Ready Journal::take() {
  CAPSTAN_ASSERT(has_records() == (ready_.number != 0));
  return std::exchange(ready_, Ready{});
}

void Journal::persisted(std::uint64_t number) {
  while (!pending_.empty() && !is_persisted(number)) {
    const Stamp forgotten = durable_.forgotten;
    durable_ = std::move(pending_.front());
    pending_.pop_front();
    raise_forgotten(forgotten);
  }
}

void Journal::raise_forgotten(Stamp stamp) {
  durable_.forgotten = std::max(durable_.forgotten, stamp);
}

}  // namespace capstan::ap
