#include "ap/replica/conflict_log.h"

#include <algorithm>
#include <string>

#include "ap/replica/cell.h"
#include "ap/replica/moment.h"
#include "ap/wire/field_buffer.h"
#include "core/util/check.h"
#include "core/util/hash.h"
#include "core/util/limits.h"
#include "datatypes/element.h"

namespace capstan::ap {
namespace {

std::string conflict_row(std::uint64_t number) {
  std::string key;
  put_u64_be(key, number);
  return key;
}

std::string stored_side(const Loss::Side& side, std::int64_t expires_ms) {
  Cell cell;
  cell.tag = side.tag;
  cell.deletes = side.deletes;
  if (expires_ms != 0) {
    cell.siblings.assign(side.tag.dot, encode_moment({expires_ms, 0, side.tag.dot}));
  }
  return encode_cell(cell).append(side.value);
}

std::string stored_loss(const Loss& loss) {
  std::string out;
  put_u8(out, loss.bodies_kept ? 1 : 0);
  put_bytes(out, loss.key);
  put_bytes(out, stored_side(loss.loser, loss.expires_ms));
  put_bytes(out, stored_side(loss.winner, 0));
  if (loss.loser.member.empty() && loss.winner.member.empty()) return out;
  put_bytes(out, loss.loser.member);
  put_bytes(out, loss.winner.member);
  return out;
}

std::uint64_t loss_hash(const LossId& loss) {
  const Dot& dot = loss.dot;
  const FieldBuffer id(Fixed64{dot.actor.node.value}, dot.actor.incarnation, dot.sequence.value);
  return xxh3(id.bytes(), loss.element + (loss.has_deadline ? 1 : 0));
}

}  // namespace

Loss ConflictLog::decode(ByteView stored) {
  Reader in(stored);
  Loss loss;
  loss.bodies_kept = in.u8() == 1;
  loss.key = in.bytes();
  for (Loss::Side* side : {&loss.loser, &loss.winner}) {
    Cell cell = decode_cell(in.bytes());
    if (side == &loss.loser && !is_element(loss.key)) {
      if (const std::optional<Moment> expiry = latest_moment(cell)) loss.expires_ms = expiry->ms;
    }
    // A cell without a dot decodes as deleted.
    const bool deletes = cell.deletes && cell.value.empty();
    *side = {cell.tag, deletes, std::move(cell.value)};
  }
  if (!in.done()) {
    loss.loser.member = in.bytes();
    loss.winner.member = in.bytes();
  }
  CAPSTAN_ASSERT(in.done());
  return loss;
}

void ConflictLog::load() {
  table_.scan(Space::kConflict, {}, {}, [&](ByteView key, ByteView value) {
    const Loss loss = decode(value);
    next_ = Reader(key).u64_be();
    index(loss, next_++);
    if (!loss.bodies_kept) {
      first_body_ = next_;
      ++dropped_;
    }
    return true;
  });
}

void ConflictLog::tell_elements_apart() {
  has_elements_ = true;
  if (entries_.empty()) return;
  entries_.clear();
  digest_ = body_bytes_ = dropped_ = 0;
  load();
}

void ConflictLog::index(const Loss& loss, std::uint64_t number) {
  const LossId id = id_of(loss);
  entries_[{id.dot, id.element}] = {number & INT64_MAX, id.has_deadline};
  digest_ += loss_hash(id);
  if (loss.bodies_kept) body_bytes_ += loss.bytes();
}

void ConflictLog::unindex(const Loss& loss) {
  const LossId id = id_of(loss);
  entries_.erase({id.dot, id.element});
  digest_ -= loss_hash(id);
  if (loss.bodies_kept) body_bytes_ -= loss.bytes();
}

LossId ConflictLog::id_of(const Loss& loss) const {
  const bool is_part = has_elements_ && is_element(loss.key);
  return {loss.loser.tag.dot, loss.expires_ms != 0, is_part ? xxh3(loss.key) | 2 : 0};
}

bool ConflictLog::lists(const Dot& write) const {
  const auto first = entries_.lower_bound({write, 0});
  return first != entries_.end() && first->first.first == write;
}

bool ConflictLog::has(const LossId& id) const {
  const auto known = entries_.find({id.dot, id.element});
  return known != entries_.end() && (known->second.has_deadline != 0 || !id.has_deadline);
}

void ConflictLog::add(const Loss& loss) {
  CAPSTAN_ASSERT(loss.bodies_kept);
  const auto known = entries_.find({loss.loser.tag.dot, id_of(loss).element});
  if (known == entries_.end()) {
    table_.put(Space::kConflict, conflict_row(next_), stored_loss(loss));
    index(loss, next_++);
    return keep_within_budget();
  }
  if (has(id_of(loss))) return;
  const std::uint64_t number = known->second.number;
  std::optional<Loss> listed = find(number);
  CAPSTAN_ASSERT(listed);
  unindex(*listed);
  listed->expires_ms = loss.expires_ms;
  table_.put(Space::kConflict, conflict_row(number), stored_loss(*listed));
  index(*listed, number);
}

void ConflictLog::keep_within_budget() {
  for (; body_bytes_ > kConflictLogBytesMax && first_body_ < next_; ++first_body_) {
    std::optional<Loss> loss = find(first_body_);
    if (!loss) continue;
    body_bytes_ -= loss->bytes();
    loss->bodies_kept = false;
    loss->loser.value.clear();
    loss->winner.value.clear();
    ++dropped_;
    table_.put(Space::kConflict, conflict_row(first_body_), stored_loss(*loss));
  }
  while (entries_.size() > kEntriesMax) {
    const std::uint64_t number = next_ - entries_.size();
    const std::optional<Loss> oldest = find(number);
    CAPSTAN_ASSERT(oldest);
    unindex(*oldest);
    table_.erase(Space::kConflict, conflict_row(number));
  }
}

std::uint64_t ConflictLog::first_shared() const {
  return std::max<std::uint64_t>(first_body_, next_ - std::min(entries_.size(), kEntriesMax / 2));
}

std::optional<Loss> ConflictLog::find(std::uint64_t number) const {
  const auto stored = table_.get(Space::kConflict, conflict_row(number));
  return stored ? std::optional(decode(*stored)) : std::nullopt;
}

std::vector<std::pair<std::uint64_t, Loss>> ConflictLog::losses(std::uint64_t after,
                                                                std::size_t limit) const {
  std::vector<std::pair<std::uint64_t, Loss>> out;
  table_.scan(Space::kConflict, conflict_row(after + 1), {}, [&](ByteView key, ByteView value) {
    if (out.size() >= limit) return false;
    out.emplace_back(Reader(key).u64_be(), decode(value));
    return true;
  });
  return out;
}

void ConflictLog::for_each_dot(const std::function<void(const Dot&)>& visit) const {
  Dot last;
  for (const auto& [id, entry] : entries_) {
    if (std::exchange(last, id.first) != id.first) visit(id.first);
  }
}

bool ConflictLog::is_stored(const Base& base, std::uint64_t number) const {
  if (number + entries_.size() < next_) return true;
  const auto stored = base.get(Space::kConflict, conflict_row(number));
  return stored && stored->has_value();
}

}  // namespace capstan::ap
