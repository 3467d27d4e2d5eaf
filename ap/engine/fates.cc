#include "ap/engine/fates.h"

#include <algorithm>

#include "ap/replica/key_ledger.h"
#include "core/util/limits.h"

namespace capstan::ap {
namespace {

constexpr std::size_t kCellsAtOnce = 8 * 1024;
constexpr std::size_t kWritesAtOnce = 32 * 1024;
constexpr std::size_t kSearchesMax = 16;

}  // namespace

std::optional<FatesSearch> FatesSearch::begin(const std::vector<WriteRange>& writes) {
  FatesSearch search;
  std::uint64_t count = 0;
  for (const WriteRange& range : writes) {
    if (range.upto < range.after) return std::nullopt;
    const std::uint64_t more = range.upto.value - range.after.value;
    if (more > kFatesMax - count || search.parts_.size() > kFatesMax / 1000) {
      return std::nullopt;
    }
    count += more;
    search.parts_.push_back({range, std::vector<WriteFate>(more, WriteFate::kNowhere)});
  }
  return search;
}

void FatesSearch::note(const Dot& dot, WriteFate fate) {
  for (Part& part : parts_) {
    const WriteRange& range = part.writes;
    if (range.actor != dot.actor || dot.sequence <= range.after || dot.sequence > range.upto) {
      continue;
    }
    WriteFate& found = part.found[dot.sequence.value - range.after.value - 1];
    found = std::min(found, fate);
  }
}

bool FatesSearch::advance(Replica& replica, const Table& table) {
  if (!cells_read_ && !read_cells(replica, table)) return false;
  return read_books(replica);
}

bool FatesSearch::read_cells(Replica& replica, const Table& table) {
  std::size_t count = 0;
  bool more = false;
  const auto read_row = [&](ByteView key, ByteView bytes) {
    if (++count > kCellsAtOnce) {
      next_key_ = key;
      more = true;
      return false;
    }
    each_fate(key, decode_cell(bytes), [&](const Dot& dot, WriteFate fate) { note(dot, fate); });
    return true;
  };
  if (!reads_keys_) table.scan(Space::kCell, next_key_, {}, read_row);
  if (more) return false;
  if (!std::exchange(reads_keys_, true)) next_key_.clear();
  each_stored_key(table, std::string(next_key_), {}, [&](const StoredKey& key) {
    if ((more = count > kCellsAtOnce)) {
      next_key_ = key.name();
      return false;
    }
    note_deleted_increments(replica.books(), key);
    each_fate(key, replica.books().log(), [&](const Dot& dot, WriteFate fate) {
      ++count;
      note(dot, fate);
    });
    return true;
  });
  if (more) return false;
  replica.books().for_each_collected([&](const Dot& dot) { note(dot, WriteFate::kSurvived); });
  cells_read_ = true;
  return true;
}

bool FatesSearch::read_books(Replica& replica) {
  replica.books().settle_additions();
  for (std::size_t count = 0; part_ < parts_.size(); ++part_, at_ = 0) {
    Part& part = parts_[part_];
    for (; at_ < part.found.size(); ++at_) {
      if (++count > kWritesAtOnce) return false;
      const Dot dot{part.writes.actor, {part.writes.after.value + at_ + 1}};
      part.found[at_] = std::min(part.found[at_], replica.books().fate(dot));
    }
  }
  return true;
}

FatesResult FatesSearch::result(const Books& books) const {
  FatesResult out;
  out.all_kept = books.all_kept();
  for (const Part& part : parts_) {
    for (const WriteFate each : part.found) {
      if (out.runs.empty() || out.runs.back().fate != each) out.runs.push_back({each, 0});
      ++out.runs.back().count;
    }
  }
  return out;
}

void FatesSearches::ask(const FatesRequest& request, Answer answer) {
  std::optional<FatesSearch> search = FatesSearch::begin(request.writes);
  if (!search) {
    return answer(
        refused(Reason::kInvalid, "refused: the write ranges are invalid or cover more than " +
                                      std::to_string(kFatesMax) + " writes."));
  }
  if (open_.size() >= kSearchesMax) {
    return answer(
        refused(Reason::kOverloaded, "refused: too many write ledger queries are in progress."));
  }
  open_.emplace_back(*std::move(search), std::move(answer));
  if (open_.size() == 1) advance();
}

void FatesSearches::advance() {
  if (open_.empty() || !open_.front().first.advance(replica_, table_)) return;
  Reply reply;
  reply.body = open_.front().first.result(replica_.books());
  Answer answer = std::move(open_.front().second);
  open_.pop_front();
  answer(std::move(reply));
}

}  // namespace capstan::ap
