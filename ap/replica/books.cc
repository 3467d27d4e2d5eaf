#include "ap/replica/books.h"

#include <algorithm>
#include <array>
#include <utility>

#include "ap/replica/expiry_mark.h"
#include "ap/wire/packed.h"
#include "core/util/check.h"
#include "core/util/coding.h"
#include "core/util/hash.h"
#include "core/util/limits.h"
#include "datatypes/data_removals.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"

namespace capstan::ap {

void DotSet::insert(const Dot& dot) {
  const ChunkId wanted{dot.actor, dot.sequence.value / kChunkDots};
  auto& [cached, chunk] = recent_[(wanted.second + dot.actor.node.value) % recent_.size()];
  bool fresh = false;
  if (chunk == nullptr || cached != wanted) {
    const auto [at, added] = chunks_.try_emplace(wanted);
    cached = wanted;
    chunk = &at->second;
    fresh = added;
  }
  const std::uint64_t bit = dot.sequence.value % kChunkDots;
  std::uint8_t& bits = chunk->bits[bit / 8];
  bits = static_cast<std::uint8_t>(bits | 1u << (bit % 8));
  chunk->changed = true;
  if (!fresh || chunks_.size() <= kChunksMax) return;
  // The first chunk of the actor that has most: its oldest writes.
  std::map<Actor, std::size_t> sizes;
  for (const auto& [id, unused] : chunks_) ++sizes[id.first];
  const Actor largest =
      std::ranges::max_element(sizes, {}, [](const auto& e) { return e.second; })->first;
  const auto oldest = chunks_.lower_bound({largest, 0});
  gone_.push_back(oldest->first);
  chunks_.erase(oldest);
  recent_ = {};
}

bool DotSet::contains(const Dot& dot) const {
  const auto at = chunks_.find({dot.actor, dot.sequence.value / kChunkDots});
  const std::uint64_t bit = dot.sequence.value % kChunkDots;
  return at != chunks_.end() && (at->second.bits[bit / 8] >> (bit % 8) & 1) != 0;
}

void DotSet::for_each(const std::function<void(const Dot&)>& visit) const {
  for (const auto& [id, chunk] : chunks_) {
    for (std::uint64_t bit = 0; bit < kChunkDots; ++bit) {
      if ((chunk.bits[bit / 8] >> (bit % 8) & 1) != 0) {
        visit({id.first, {id.second * kChunkDots + bit}});
      }
    }
  }
}

void Books::load() {
  log_.load();
  superseded_.load(table_);
  expired_.load(table_);
  merged_.load(table_);
  old_deletes_.load(table_);
  misrouted_.load(table_);
  additions_.load(table_);
  deletes_.load();
}

void Books::save() {
  deletes_.save();
  superseded_.save(table_);
  expired_.save(table_);
  merged_.save(table_);
  old_deletes_.save(table_);
  misrouted_.save(table_);
  additions_.save(table_);
}

void Books::counted(const Dot& dot, const Dot& next) {
  additions_.insert(dot, next);
  if (!additions_.full()) return;
  settle_additions();
  additions_.drop_oldest([&](const Dot& old) { merged_.insert(old); });
}

void Books::settle_additions() {
  if (std::exchange(additions_settled_, true)) return;
  additions_.drop([&](const Dot& dot, const Dot& next) {
    for (SavedDots* list : {&misrouted_, &expired_, &superseded_}) {
      if (!list->dots().contains(dot) && !list->dots().contains(next)) continue;
      list->insert(dot);
      return true;
    }
    return false;
  });
}

WriteFate Books::fate(const Dot& dot) const {
  if (misrouted_.dots().contains(dot)) return WriteFate::kLost;
  if (expired_.dots().contains(dot)) return WriteFate::kExpired;
  if (superseded_.dots().contains(dot)) return WriteFate::kSuperseded;
  if (log_.lists(dot)) return WriteFate::kLost;
  if (additions_.contains(dot) || merged_.dots().contains(dot)) return WriteFate::kMerged;
  return WriteFate::kNowhere;
}

bool Books::all_kept() const {
  return !log_.is_full() &&
         std::ranges::none_of(std::array{&superseded_, &expired_, &merged_, &old_deletes_},
                              [](const SavedDots* each) { return each->dots().full(); });
}

void Books::SavedDots::load(const Table& table) {
  std::string end(prefix_);
  ++end.back();
  table.scan(Space::kMeta, prefix_, end, [&](ByteView key, ByteView value) {
    Reader in(key.substr(prefix_.size()));
    const Actor actor = read_actor(in);
    const std::uint64_t chunk = in.u64_be();
    CAPSTAN_ASSERT(in.done());
    CAPSTAN_ASSERT(value.size() == DotSet::kChunkDots / 8);
    std::ranges::copy(value, dots_.chunks_[{actor, chunk}].bits.begin());
    return true;
  });
}

void Books::SavedDots::save(Table& table) {
  const auto name = [this](const DotSet::ChunkId& id) {
    std::string key(prefix_);
    put_actor(key, id.first);
    put_u64_be(key, id.second);
    return key;
  };
  for (const DotSet::ChunkId& id : std::exchange(dots_.gone_, {})) {
    table.erase(Space::kMeta, name(id));
  }
  for (auto& [id, chunk] : dots_.chunks_) {
    if (!std::exchange(chunk.changed, false)) continue;
    table.put(Space::kMeta, name(id), std::string(chunk.bits.begin(), chunk.bits.end()));
  }
}

WriteFate Books::of_content(ByteView key) {
  const bool merges = is_element(key) && collection_of(key).type == DataType::kRegister;
  return merges ? WriteFate::kMerged : WriteFate::kSurvived;
}

Sequence Books::sequence_of_row(ByteView row) { return {2 + (xxh3(row) >> 12)}; }

void Books::lost(const std::string& key, const Cell& loser, const Cell& winner,
                 std::int64_t expires_ms) {
  // Both have removed a value that they had seen, and it is gone.
  if (of_content(key) == WriteFate::kMerged) return merged(loser.tag.dot);
  if (has_hidden_register(loser)) return expired(loser.tag.dot);
  // A backdated delete removes only the write that it saw. It has done that, so it is not lost.
  if (loser.deletes && loser.tag.stamp.value % 2 == 1) return merged(loser.tag.dot);
  // Two deletes have the same effect, so neither is lost.
  if (loser.deletes && winner.deletes) return merged(loser.tag.dot);
  const auto side_of = [](Cell cell) {
    return Loss::Side{cell.tag, cell.deletes, std::move(cell.value)};
  };
  Loss loss{key, side_of(without_marks(loser)), side_of(without_marks(winner)), expires_ms};
  // All rows of the initial snapshot share one dot. Each replica derives the same ID from the key.
  if (is_beginning(loser.tag.dot)) loss.loser.tag.dot.sequence = sequence_of_row(key);
  log_.add(loss);
}

Loss lost_addition(const std::string& key, const Dot& addition, const LwwTag& winner) {
  return {key,
          {{winner.stamp, addition}, false, data::added_element(key).value_or("")},
          {winner, true}};
}

void Books::increment_lost(const std::string& key, const Dot& dot, std::string amount,
                           const Cell& winner) {
  if (of_content(key) == WriteFate::kMerged) return merged(dot);
  const bool is_sum = winner.live() && winner.value.empty();
  log_.add({key,
            {{{}, dot}, false, std::move(amount)},
            {winner.tag, !winner.live(), is_sum ? text_of(winner, key) : winner.value}});
}

bool Books::misrouted(const Loss& loss) {
  // A write to a key can have an entry for each of its elements.
  const LossId id = log_.id_of(loss);
  if (misrouted_.dots().contains(id.dot) && (id.element == 0 || log_.has(id))) return false;
  misrouted_.insert(loss.loser.tag.dot);
  additions_settled_ = false;
  log_.add(loss);
  last_misrouted_ = log_.total();
  return true;
}

void Books::collected(const std::string& key, const LwwTag& tag) {
  if (of_content(key) == WriteFate::kMerged) return merged(tag.dot);
  add_delete(key, tag);
}

void Books::hidden_collected(const std::string& name, const LwwTag& latest) {
  CAPSTAN_ASSERT(is_expiry(name));
  add_delete(name, {std::max(latest.stamp, deletes_.until(name, true)), latest.dot});
}

void Books::add_delete(const std::string& name, const LwwTag& tag) {
  deletes_.add(name, tag, [this](const Dot& dropped) { old_deletes_.insert(dropped); });
}

void Books::for_each_lost(const std::function<void(const Dot&)>& visit) const {
  log_.for_each_dot(visit);
  misrouted_.dots().for_each([&](const Dot& dot) {
    if (!log_.lists(dot)) visit(dot);
  });
}
void Books::for_each_expired(const std::function<void(const Dot&)>& visit) const {
  expired_.dots().for_each(visit);
}
void Books::for_each_superseded(const std::function<void(const Dot&)>& visit) const {
  superseded_.dots().for_each([&](const Dot& dot) {
    if (!misrouted_.dots().contains(dot)) visit(dot);
  });
}
void Books::for_each_collected(const std::function<void(const Dot&)>& visit) const {
  for (const auto& [key, tag] : deletes_.own()) {
    if (!is_expiry(key)) visit(tag.dot);
  }
  old_deletes_.dots().for_each(visit);
}
void Books::for_each_merged(const std::function<void(const Dot&)>& visit) const {
  additions_.for_each(visit);
  merged_.dots().for_each(visit);
}

}  // namespace capstan::ap
