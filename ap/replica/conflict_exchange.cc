#include "ap/replica/conflict_exchange.h"

#include <algorithm>
#include <utility>

#include "ap/replica/log_record.h"
#include "ap/wire/mutants.h"
#include "core/util/limits.h"

namespace capstan::ap {
namespace {

constexpr Micros kConflictPatience = kSecond;
constexpr std::uint64_t kConflictRestTicks = 10;

}  // namespace

std::uint64_t ConflictExchange::cursor_of(MemberId peer) const {
  const auto known = cursors_.find(peer);
  return known == cursors_.end() ? 0 : known->second;
}

bool ConflictExchange::lacks_entries_of(MemberId peer) const {
  const Claim* claim = stability_.settled(peer);
  return claim != nullptr && cursor_of(peer) < claim->conflicts.total;
}

void ConflictExchange::tick() {
  ++ticks_;
  if (reply_timer_ &&
      reply_timer_->has_expired(time_at(ticks_), options_.stream(asked_, StreamKind::kConflicts),
                                kConflictPatience)) {
    reply_timer_.reset();
  }
  MemberId next;
  for (const auto& [id, peer] : peers_.all()) {
    if (peer.claim.conflicts.total == 0 || !lacks_entries_of(id)) continue;
    const ConflictSummary& theirs = stability_.settled(id)->conflicts;
    if (theirs.digest == log_.summary().digest) {
      cursors_[id] = theirs.total;
    } else if (peer.reachable && (!next || (next <= asked_ && asked_ < id))) {
      next = id;  // the peers take turns
    }
  }
  if (next && !reply_timer_ && ticks_ >= rests_until_ && is_durable()) pull(next, {});
}

void ConflictExchange::pull(MemberId peer, std::vector<std::uint64_t> wanted) {
  if (mutants::conflicts_not_copied) return;
  asked_ = peer;
  reply_timer_.emplace(time_at(ticks_));
  journal_.send(peer, ConflictPull{cursor_of(peer), stability_.settled(peer)->conflicts.total,
                                   std::move(wanted)});
}

ConflictPage ConflictExchange::serve(const ConflictPull& pull) const {
  ConflictPage page{.after = pull.after, .first = std::max(pull.after + 1, log_.first_shared())};
  LossBatch batch;
  std::size_t bytes = 0;
  for (std::uint64_t number = page.first;
       number <= pull.last && page.ids.size() < ConflictPage::kIdsMax && bytes < kSyncSliceBytes;
       ++number) {
    std::optional<Loss> loss = log_.find(number);
    if (!loss) break;
    page.ids.push_back(log_.id_of(*loss));
    bytes += loss->bytes();
    if (std::ranges::binary_search(pull.wanted, number)) batch.add(*loss);
  }
  page.entries = std::move(batch.entries);
  return page;
}

void ConflictExchange::receive(MemberId from, ConflictPage page) {
  const PeerTable::Peer* peer = peers_.find(from);
  if (peer == nullptr || peer->actor != page.actor || page.after != cursor_of(from)) return;
  const bool has_few_news = 2 * page.entries.size() <= page.ids.size();
  adopt(std::move(page.entries));
  std::vector<std::uint64_t> wanted;
  for (std::size_t i = 0; i < page.ids.size(); ++i) {
    if (!log_.has(page.ids[i])) wanted.push_back(page.first + i);
  }
  cursors_[from] = (wanted.empty() ? page.first + page.ids.size() : wanted.front()) - 1;
  if (!wanted.empty() && lacks_entries_of(from)) return pull(from, std::move(wanted));
  reply_timer_.reset();
  if (has_few_news) rests_until_ = ticks_ + kConflictRestTicks;
}

void ConflictExchange::adopt(std::vector<Loss> losses) {
  std::erase_if(losses, [this](const Loss& loss) { return log_.has(log_.id_of(loss)); });
  if (losses.empty()) return;
  for (const Loss& loss : losses) log_.add(loss);
  if (mutants::copied_conflicts_unlogged) return;
  journal_.log_mark(mark_conflicts(losses));
  adopted_in_ = journal_.next_number();
}

}  // namespace capstan::ap
