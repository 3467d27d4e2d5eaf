#include "datatypes/legacy/index_batch.h"

#include <algorithm>
#include <array>
#include <span>

#include "core/util/concat.h"
#include "datatypes/element.h"
#include "datatypes/legacy/rank_index.h"

namespace capstan {
namespace {

constexpr std::size_t kIndexBatchBytesMax = std::size_t{32} << 10;

}  // namespace

void IndexBatch::add(Table& table, ByteView collection, ByteView element,
                     const std::optional<std::string>& was, const std::optional<std::string>& is) {
  const bool by_score = has_order(collection);
  if (by_score ? was == is : was.has_value() == is.has_value()) return;
  if (collection != collection_) {
    flush(table);
    collection_ = collection;
  }
  const auto add_entry = [&](const std::string& value, bool inserts) {
    const std::size_t offset = names_.size();
    const std::string score =
        by_score ? order_name({}, score_of(value).value_or(0)) : std::string();
    append_all(names_, collection, score, element);
    entries_.push_back({offset, names_.size() - offset, inserts});
  };
  if (was) add_entry(*was, false);
  if (is) add_entry(*is, true);
  if (names_.size() >= kIndexBatchBytesMax) flush(table);
}

void IndexBatch::flush(Table& table) {
  if (entries_.empty()) return;
  net_edits();
  if (has_order(collection_)) write_order_rows(table);
  if (!edits_.empty()) update_rank_index(table, collection_, edits_);
  edits_.clear();
  entries_.clear();
  names_.clear();
}

void IndexBatch::write_one(Table& table, ByteView collection, ByteView element,
                           const std::optional<std::string>& was,
                           const std::optional<std::string>& is) {
  if (has_order(collection)) {
    IndexBatch batch;
    batch.add(table, collection, element, was, is);
    batch.flush(table);
  } else if (was.has_value() != is.has_value()) {
    const CountedTree::Edit edit{element, is.has_value()};
    update_rank_index(table, collection, {&edit, 1});
  }
}

// The changes of one key alternate between insertion and erasure, so each pair cancels out.
void IndexBatch::net_edits() {
  const auto key_of = [this](const Entry& entry) {
    return ByteView(names_.data() + entry.offset + collection_.size(),
                    entry.size - collection_.size());
  };
  std::ranges::sort(entries_, [&](const Entry& a, const Entry& b) {
    const int order = key_of(a).compare(key_of(b));
    return order != 0 ? order < 0 : a.offset < b.offset;
  });
  for (const Entry& entry : entries_) {
    if (!edits_.empty() && edits_.back().key == key_of(entry)) {
      edits_.pop_back();
    } else {
      edits_.push_back({key_of(entry), entry.inserts});
    }
  }
}

void IndexBatch::write_order_rows(Table& table) const {
  std::array<ByteView, Memtable::kExpectedMax> rows;
  for (std::span rest(edits_); !rest.empty();) {
    const std::size_t count = std::min(rest.size(), rows.size());
    for (std::size_t i = 0; i < count; ++i) {
      rows[i] = {rest[i].key.data() - collection_.size(), collection_.size() + rest[i].key.size()};
    }
    table.expect(Space::kOrder, std::span(rows).first(count));
    for (std::size_t i = 0; i < count; ++i) {
      rest[i].inserts ? table.put(Space::kOrder, rows[i], {}) : table.erase(Space::kOrder, rows[i]);
    }
    rest = rest.subspan(count);
  }
}

}  // namespace capstan
