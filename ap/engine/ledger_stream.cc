#include "ap/engine/ledger_stream.h"

#include <map>
#include <utility>

#include "ap/engine/fates.h"
#include "ap/replica/cell.h"
#include "ap/replica/key_ledger.h"
#include "ap/replica/key_store.h"
#include "core/util/coding.h"
#include "core/util/sliced_task.h"

namespace capstan::ap {

void LedgerStream::List::add(std::uint64_t actor, std::uint64_t sequence) {
  if (actor != open.actor || sequence != open.first + open.count) {
    close_run();
    open = {.actor = actor, .first = sequence};
  }
  ++open.count;
}

void LedgerStream::List::close_run() {
  if (open.count == 0) return;
  put_varint(runs, open.actor);
  put_varint(runs, zigzag(static_cast<std::int64_t>(open.first - end)));
  put_varint(runs, open.count);
  end = open.first + std::exchange(open.count, 0);
}

LedgerStream::LedgerStream(Books& books, const Table& table, const Names& names,
                           std::shared_ptr<std::size_t> held_bytes)
    : held_bytes_(std::move(held_bytes)) {
  std::map<Actor, std::size_t> actors;
  const auto into = [&](WriteFate fate) {
    return [&, fate](const Dot& dot) {
      SlicedTask::count_work();
      if (is_beginning(dot)) return;
      const auto [actor, is_new] = actors.try_emplace(dot.actor, actors.size());
      if (is_new) {
        const std::string id = names.id(dot);
        prefixes_.push_back(id.substr(0, id.rfind(':') + 1));
      }
      lists_[std::to_underlying(fate)].add(actor->second, dot.sequence.value);
      ++ids_;
    };
  };
  books.settle_additions();
  const bool has_keys = stores_keys(table);
  table.scan(Space::kCell, {}, {}, [&](ByteView key, ByteView bytes) {
    if (has_keys && !is_about_users(key)) return true;
    each_fate(key, decode_cell(bytes), [&](const Dot& dot, WriteFate fate) { into(fate)(dot); });
    return true;
  });
  const auto add_key = [&](const StoredKey& key) {
    std::set<std::pair<WriteFate, Dot>> writes;  // one can be in many cells
    each_fate(key, books.log(), [&](const Dot& dot, WriteFate fate) { writes.emplace(fate, dot); });
    for (const auto& [fate, dot] : writes) {
      if (books.fate(dot) != fate) into(fate)(dot);  // the others are added below
    }
  };
  std::vector<std::string> large;  // a job cannot be suspended inside a scan's visitor
  each_stored_key(table, {}, {}, [&](const StoredKey& key) {
    key.cells().is_one_page() ? add_key(key) : void(large.emplace_back(key.name()));
    return true;
  });
  for (const std::string& name : large) add_key(*read_stored_key(KeyRows(table), name));
  books.for_each_collected(into(WriteFate::kSurvived));
  books.for_each_expired(into(WriteFate::kExpired));
  books.for_each_superseded(into(WriteFate::kSuperseded));
  books.for_each_lost(into(WriteFate::kLost));
  books.for_each_merged(into(WriteFate::kMerged));
  for (List& list : lists_) {
    list.close_run();
    bytes_ += list.runs.capacity();
  }
  *held_bytes_ += bytes_;
}

std::optional<std::string> LedgerStream::next_id(Cursor& cursor) const {
  Run& run = cursor.rest;
  if (run.count == 0) {
    const ByteView runs = lists_[cursor.list].runs;
    if (cursor.offset == runs.size()) return std::nullopt;
    Reader in(runs.substr(cursor.offset));
    run.actor = in.varint();
    run.first += static_cast<std::uint64_t>(unzigzag(in.varint()));
    run.count = in.varint();
    cursor.offset = runs.size() - in.left();
  }
  --run.count;
  return prefixes_[run.actor] + std::to_string(run.first++);
}

std::optional<std::expected<RangeStream::Slice, Refusal>> LedgerStream::next() {
  Slice slice;
  while (cursor_.list < kLists && slice.kvs.size() < kSliceRows) {
    if (!std::exchange(cursor_.named, true)) {
      slice.kvs.emplace_back().key = to_text(static_cast<WriteFate>(cursor_.list));
    } else if (std::optional<std::string> id = next_id(cursor_)) {
      slice.kvs.emplace_back().value = *std::move(id);
    } else {
      cursor_ = {.list = cursor_.list + 1};
    }
  }
  slice.last = cursor_.list == kLists;
  return slice;
}

BooksResult LedgerStream::whole() const {
  BooksResult out;
  std::size_t list = 0;
  for (auto* ids : {&out.survived, &out.expired, &out.superseded, &out.lost, &out.merged}) {
    Cursor cursor{.list = list++};
    while (std::optional<std::string> id = next_id(cursor)) ids->push_back(*std::move(id));
  }
  return out;
}

}  // namespace capstan::ap
