#include "core/storage/lmdb_writer.h"

#include <algorithm>
#include <deque>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "core/storage/space_cursor.h"
#include "core/storage/write_plan.h"
#include "core/util/coding.h"

namespace capstan::lmdb {
namespace {

constexpr std::size_t kPrefetchDistance = 8;  // in changes

// Changes one tree. Keys that follow its last key are appended without a search.
class TreeWriter {
 public:
  TreeWriter(MDB_txn* txn, MDB_dbi tree) : cursor_(txn, tree) {}

  // Points `record` at the space for the key's new record.
  int reserve(ByteView stored_key, MDB_val& record) {
    if (const int code = prepare(stored_key); code != 0) return code;
    MDB_val key = val(stored_key);
    const unsigned flags = MDB_RESERVE | (appending_ ? unsigned{MDB_APPEND} : 0u);
    const int code = mdb_cursor_put(cursor_.get(), &key, &record, flags);
    if (std::exchange(last_page_, page_of(record.mv_data)) != last_page_) ++pages_;
    return code;
  }

  int put(const RunEntry& entry) {
    MDB_val record{entry.record.size(), nullptr};
    const int code = reserve(entry.key, record);
    if (code == 0) entry.record.copy(static_cast<char*>(record.mv_data), entry.record.size());
    return code;
  }

  // An absent key is no error.
  int erase(ByteView stored_key) {
    if (const int code = prepare(stored_key); code != 0 || appending_) return code;
    MDB_val key = val(stored_key), record{};
    const int code = mdb_cursor_get(cursor_.get(), &key, &record, MDB_SET_KEY);
    if (code != 0) return code == MDB_NOTFOUND ? 0 : code;
    erased_bytes_ += key.mv_size + record.mv_size;
    // A page can count twice, because its first change moves it.
    if (std::exchange(last_page_, page_of(key.mv_data)) != last_page_) ++pages_;
    return mdb_cursor_del(cursor_.get(), 0);
  }

  int apply(const ChangeRef& change, const StoredKey& stored) {
    if (!change.value) return erase(stored.view());
    MDB_val record{record_bytes(change.key, *change.value), nullptr};
    const int code = reserve(stored.view(), record);
    if (code == 0) fill_record(change, static_cast<char*>(record.mv_data));
    return code;
  }

  bool is_appending() const { return appending_; }
  // An estimate of the bytes that the changes have dirtied.
  std::uint64_t dirty_bytes() const { return pages_ * kAssumedPageBytes; }
  std::uint64_t erased_bytes() const { return erased_bytes_; }

 private:
  int prepare(ByteView stored_key) {
    if (!std::exchange(prepared_, true)) {
      const int code = cursor_.opened() != 0 ? cursor_.opened() : cursor_.step(MDB_LAST);
      if (code != 0 && code != MDB_NOTFOUND) return code;
      appending_ = code == MDB_NOTFOUND || cursor_.key() < stored_key;
    }
    if (stored_key.size() > kPrefix) appending_ = false;  // long keys are stored in hash order
    return 0;
  }

  Cursor cursor_;
  bool prepared_ = false, appending_ = false;
  std::uintptr_t last_page_ = 0;
  std::uint64_t pages_ = 0, erased_bytes_ = 0;
};

std::uint64_t filter_bytes(const RunManifest& manifest) {
  std::uint64_t bytes = 0;
  for (std::uint8_t i = 0; i < std::to_underlying(Space::kCount); ++i) {
    for (const RunInfo& run : manifest.of(Space{i}))
      bytes += RunFilter::bytes_for(run.rows, run.level);
  }
  return bytes;
}

Status status_of(const char* call, int code) { return code == 0 ? Status() : failed(call, code); }

// Takes records from the fronts of several runs, in key order.
class MergeInputs {
 public:
  // Add the newest run first.
  int add(const TxnReader& reader, Space space, RunInfo& info) {
    inputs_.emplace_back(reader.run(space, info.id), info, ReadAhead(reader, space, info.id));
    return enqueue(inputs_.size() - 1);
  }
  bool empty() const { return queue_.empty(); }
  const RunEntry& front() const { return inputs_[queue_.back()].eraser.front(); }

  // Removes the first key from all runs.
  int pop() {
    const std::size_t newest = queue_.back();
    const ByteView key = front().key;
    for (queue_.pop_back(); !empty() && front().key == key;) {
      const std::size_t older = queue_.back();
      dropped_bytes_ += front().bytes();
      queue_.pop_back();
      if (const int code = advance(older); code != 0) return code;
    }
    return advance(newest);
  }

  // Updates the runs, and adds to `shadowed_bytes` what the moved rows still shadow.
  int finish(std::uint64_t& shadowed_bytes) {
    std::uint64_t moved = 0;
    for (auto& [eraser, info, ahead] : inputs_) {
      if (const int code = eraser.finish(); code != 0) return code;
      moved += info.remove(eraser.erased_rows(), eraser.erased_bytes());
    }
    shadowed_bytes += moved - std::min(moved, dropped_bytes_);
    return 0;
  }

 private:
  struct Input {
    Input(const RunRef& run, RunInfo& of_run, ReadAhead read_ahead)
        : eraser(run), info(of_run), ahead(read_ahead) {}
    RunEraser eraser;
    RunInfo& info;
    ReadAhead ahead;
  };

  int advance(std::size_t input) {
    inputs_[input].eraser.pop_front();
    return enqueue(input);
  }

  int enqueue(std::size_t input) {
    auto& [eraser, info, ahead] = inputs_[input];
    const int code = eraser.load_front();
    if (code != 0 && code != MDB_NOTFOUND) return code;
    // The run must hold as many rows as the manifest says.
    if ((code == MDB_NOTFOUND) != (eraser.erased_rows() == info.rows)) return kBadBlock;
    if (code == MDB_NOTFOUND) return 0;
    ahead.advance(eraser.front().key, eraser.front().bytes());
    const auto comes_later = [this](std::size_t a, std::size_t b) {
      const int order = inputs_[a].eraser.front().key.compare(inputs_[b].eraser.front().key);
      return order == 0 ? a > b : order > 0;
    };
    queue_.insert(std::ranges::lower_bound(queue_, input, comes_later), input);
    return 0;
  }

  std::deque<Input> inputs_;
  std::vector<std::size_t> queue_;  // the inputs that have a record; the next one is last
  std::uint64_t dropped_bytes_ = 0;
};

int move_into_tree(MergeInputs& inputs, TreeWriter& tree, ReadAhead ahead,
                   std::uint64_t step_bytes) {
  // A tombstone whose key is not in the tree dirties nothing, so the input is limited too.
  for (std::uint64_t read = 0;
       !inputs.empty() && std::max(read, tree.dirty_bytes()) < step_bytes;) {
    const RunEntry& entry = inputs.front();
    const std::uint64_t dirty_before = tree.dirty_bytes();
    const int moved = entry.is_tombstone() ? tree.erase(entry.key) : tree.put(entry);
    if (moved != 0) return moved;
    ahead.advance(entry.key, tree.dirty_bytes() - dirty_before);
    read += entry.bytes();
    if (const int code = inputs.pop(); code != 0) return code;
  }
  return 0;
}

int move_into_run(MergeInputs& inputs, const RunRef& run, RunInfo& info, RunFilter& filter,
                  std::uint64_t step_bytes) {
  RunAppender output(run);
  // Hashes are added in a second pass, where their cache misses overlap.
  std::vector<std::uint64_t> hashes;
  for (const std::uint64_t end = info.bytes + step_bytes; !inputs.empty() && info.bytes < end;) {
    const RunEntry& entry = inputs.front();
    if (const int code = output.append(entry); code != 0) return code;
    hashes.push_back(RunFilter::hash(entry.key));
    ++info.rows;
    info.bytes += entry.bytes();
    if (const int code = inputs.pop(); code != 0) return code;
  }
  for (const std::uint64_t hash : hashes) filter.add(hash);
  return output.finish();
}

// Takes the ranges of one space from the front of `ranges`, and lists the keys whose newest record
// is a tombstone.
int find_tombstones(const TxnReader& reader, Space space, PurgeRanges& ranges,
                    std::uint64_t step_bytes, std::vector<std::string>& keys) {
  constexpr std::uint64_t kAdjacentKeysPerPage = 16;
  SpaceCursor cursor(reader, space, SpaceCursor::Sources::kRuns);
  std::uint64_t cost = 0;
  while (cost < step_bytes && !ranges.empty() && ranges.begin()->space == space) {
    PurgeRange range = std::move(ranges.extract(ranges.begin()).value());
    // A range with an end comes from a scan, which has found no row between its tombstones.
    const std::uint64_t key_cost =
        kAssumedPageBytes / (range.last.empty() ? 1 : kAdjacentKeysPerPage);
    if (!keys.empty()) range.first = std::max(range.first, keys.back() + '\0');
    int code = cursor.seek(Way::kUp, range.first);
    for (; code == 0 && (range.last.empty() || cursor.key() <= range.last); code = cursor.next()) {
      if (cost >= step_bytes) {
        ranges.insert({space, std::string(cursor.key()), range.last});
        return 0;
      }
      if (cursor.at_tombstone()) keys.emplace_back(cursor.key());
      cost += cursor.at_tombstone() ? key_cost : cursor.record().size();
    }
    if (code != 0 && code != MDB_NOTFOUND) return code;
  }
  return 0;
}

}  // namespace

Status TxnWriter::stage(const ChangeSource& changes) {
  const Layout& layout = reader_.layout();
  const Layout::Trees& trees = layout.generations[1 - reader_.live_generation()];
  std::optional<TreeWriter> tree;
  Space space = Space::kCount;
  int code = 0;
  changes.each([&](const ChangeRef& change) {
    if (std::exchange(space, change.space) != change.space) {
      tree.emplace(reader_.txn(), trees[std::to_underlying(space)]);
    }
    ++rows_written_;
    code = tree->apply(change, StoredKey(change.key, layout.salt));
    return code == 0;
  });
  return status_of("put", code);
}

Status TxnWriter::write(const ChangeSource& changes, const std::optional<RunPolicy>& policy) {
  std::vector<ChangeRef> of_space;
  Status status;
  const auto flush = [&] {
    if (!of_space.empty()) status = write_space(of_space.front().space, of_space, policy);
    of_space.clear();
  };
  changes.each([&](const ChangeRef& change) {
    if (!of_space.empty() && of_space.front().space != change.space) flush();
    of_space.push_back(change);
    ++rows_written_;
    bytes_written_ += change.key.size() + change.value.value_or(ByteView()).size();
    return status.has_value();
  });
  if (status) flush();
  return status;
}

Status TxnWriter::write_space(Space space, std::span<ChangeRef> changes,
                              const std::optional<RunPolicy>& policy) {
  if (!policy || !reader_.layout().runs) return write_to_tree(space, changes);
  const Result<WritePlan> plan = plan_write(reader_, space, changes, *policy);
  if (!plan) return std::unexpected(plan.error());
  // The larger part stays in `changes`, so that only the smaller one needs memory.
  using enum WritePlan::Destination;
  const bool run_is_larger =
      std::ranges::count(plan->destinations, kRun) > std::ranges::count(plan->destinations, kTree);
  std::vector<ChangeRef> smaller;
  std::size_t kept = 0;
  for (std::size_t i = 0; i < changes.size(); ++i) {
    if (plan->destinations[i] == (run_is_larger ? kRun : kTree)) {
      changes[kept++] = changes[i];
    } else if (plan->destinations[i] != kNowhere) {
      smaller.push_back(changes[i]);
    }
  }
  std::span<ChangeRef> for_tree = changes.first(kept), for_run = smaller;
  if (run_is_larger) std::swap(for_tree, for_run);
  if (Status written = write_to_tree(space, for_tree); !written || for_run.empty()) return written;
  return write_run(space, for_run, plan->shadowed_bytes);
}

Status TxnWriter::write_to_tree(Space space, std::span<const ChangeRef> changes) {
  RunManifest::Runs& runs = manifest_.of(space);
  const TxnReader::Filters& filters = reader_.filters(space);
  std::deque<RunEraser> erasers;
  for (const RunInfo& run : runs) erasers.emplace_back(reader_.run(space, run.id));
  TreeWriter tree(reader_.txn(), reader_.tree(space));
  std::shared_ptr<RunFilter> tree_filter = filters_.find(RunFilters::id_of_tree(space));
  for (std::size_t at = 0; at < changes.size(); ++at) {
    const ChangeRef& change = changes[at];
    if (at + kPrefetchDistance < changes.size()) prefetch_change(changes[at + kPrefetchDistance]);
    if (at + kDiskReadDistance < changes.size() && !tree.is_appending()) {
      read_old_row(reader_, changes[at + kDiskReadDistance]);
    }
    const StoredKey key(change.key, reader_.layout().salt);
    const std::uint64_t hash = runs.empty() && !tree_filter ? 0 : RunFilter::hash(key.view());
    for (std::size_t i = 0; i < runs.size(); ++i) {
      if (filters[i] != nullptr && !filters[i]->may_hold(hash)) continue;
      if (const int code = erasers[i].erase(key.view()); code != 0) return failed("erase", code);
    }
    if (const int code = tree.apply(change, key); code != 0) {
      return failed(change.value ? "put" : "erase", code);
    }
    if (tree_filter && change.value && !tree_filter->try_add(hash)) tree_filter = nullptr;
  }
  filters_.publish(RunFilters::id_of_tree(space), tree_filter);
  for (std::size_t i = 0; i < runs.size(); ++i) {
    if (const int code = erasers[i].finish(); code != 0) return failed("erase", code);
    runs[i].remove(erasers[i].erased_rows(), erasers[i].erased_bytes());
    bytes_erased_ += erasers[i].erased_bytes();
  }
  bytes_erased_ += tree.erased_bytes();
  return {};
}

Status TxnWriter::write_run(Space space, std::span<ChangeRef> changes,
                            std::uint64_t shadowed_bytes) {
  const std::uint64_t salt = reader_.layout().salt;
  const auto is_long = [](const ChangeRef& change) { return change.key.size() > kPrefix; };
  if (std::ranges::any_of(changes, is_long)) {
    std::ranges::sort(changes, [salt](const ChangeRef& a, const ChangeRef& b) {
      return StoredKey(a.key, salt).view() < StoredKey(b.key, salt).view();
    });
  }
  RunInfo info{.id = manifest_.take_id(), .rows = changes.size(), .shadowed_bytes = shadowed_bytes};
  auto filter = std::make_shared<RunFilter>(changes.size(), info.level);
  RunAppender run(reader_.run(space, info.id));
  std::array<char, kRunRecordBytesMax> record;
  for (std::size_t i = 0; i < changes.size(); ++i) {
    if (i + kPrefetchDistance < changes.size()) prefetch_change(changes[i + kPrefetchDistance]);
    const StoredKey key(changes[i].key, salt);
    RunEntry entry{key.view(), {}};
    if (const std::optional<ByteView>& value = changes[i].value) {
      fill_record(changes[i], record.data());
      entry.record = {record.data(), record_bytes(changes[i].key, *value)};
    } else {
      CAPSTAN_ASSERT(!key.is_long());
      wrote_tombstones_ = true;
    }
    if (const int code = run.append(entry); code != 0) return failed("put", code);
    filter->add(RunFilter::hash(entry.key));
    info.bytes += entry.bytes();
  }
  wrote_run_ = true;
  filters_.publish(info.id, std::move(filter));
  manifest_.of(space).insert(manifest_.of(space).begin(), info);
  return status_of("put", run.finish());
}

// Runs move into the tree when their filters take too much memory, or when a third of the space
// consists of replaced or deleted records.
Status TxnWriter::plan_merges_into_trees(const RunPolicy& policy, bool all) {
  all |= filter_bytes(manifest_) > policy.filter_bytes_max;
  for (std::uint8_t i = 0; i < std::to_underlying(Space::kCount); ++i) {
    const Space space{i};
    if (manifest_.of(space).empty()) continue;
    MDB_stat tree{};
    if (const int code = mdb_stat(reader_.txn(), reader_.tree(space), &tree); code != 0) {
      return failed("stat", code);
    }
    std::uint64_t bytes = (tree.ms_leaf_pages + tree.ms_overflow_pages) * tree.ms_psize;
    for (const RunInfo& run : manifest_.of(space)) bytes += run.bytes;
    if (all || 3 * manifest_.shadowed_bytes(space) > bytes) manifest_.merge_into_tree(space);
  }
  return {};
}

Status TxnWriter::merge(const RunPolicy& policy, bool into_trees) {
  if (Status planned = plan_merges_into_trees(policy, into_trees); !planned) return planned;
  const std::optional<RunManifest::Merge> merge = manifest_.next_merge(policy.fan_in);
  if (!merge) return {};
  const Space space = merge->space;
  RunManifest::Runs& runs = manifest_.of(space);
  MergeInputs inputs;
  int code = 0;
  for (RunInfo& run : runs) {
    if (code == 0 && run.target == merge->target) code = inputs.add(reader_, space, run);
  }
  if (code != 0) return failed("merge", code);
  if (merge->target == RunInfo::kTree) {
    filters_.publish(RunFilters::id_of_tree(space), nullptr);
    TreeWriter tree(reader_.txn(), reader_.tree(space));
    std::uint64_t replaced_bytes = 0;
    code = move_into_tree(inputs, tree, {reader_, space, RunInfo::kTree}, policy.step_bytes);
    return status_of("merge", code != 0 ? code : inputs.finish(replaced_bytes));
  }
  RunInfo& output = *std::ranges::find(runs, merge->target, &RunInfo::id);
  const bool starts = reader_.manifest().find(output.id) == nullptr;
  const std::shared_ptr<RunFilter> filter =
      starts ? std::make_shared<RunFilter>(manifest_.final_rows(space, output), output.level)
             : filters_.find(output.id);
  code = move_into_run(inputs, reader_.run(space, output.id), output, *filter, policy.step_bytes);
  filters_.publish(output.id, filter);
  return status_of("merge", code != 0 ? code : inputs.finish(output.shadowed_bytes));
}

Status TxnWriter::purge(PurgeRanges& ranges, std::uint64_t step_bytes) {
  CAPSTAN_ASSERT(!ranges.empty());
  const Space space = ranges.begin()->space;
  std::vector<std::string> keys;
  const int code = find_tombstones(reader_, space, ranges, step_bytes, keys);
  if (code != 0) return failed("scan", code);
  std::vector<ChangeRef> deletes;
  deletes.reserve(keys.size());
  for (const std::string& key : keys) deletes.push_back({space, key, std::nullopt});
  const std::uint64_t shadowed = manifest_.shadowed_bytes(space);
  Status erased = write_to_tree(space, deletes);
  // All erased records were shadowed, which can be more than their share of the runs' estimates.
  manifest_.limit_shadowed_bytes(space, shadowed - std::min(shadowed, bytes_erased_));
  return erased;
}

Status TxnWriter::drop_runs() {
  if (manifest_.runs_per_space_max() == 0) return {};
  manifest_.clear();
  return status_of("drop", mdb_drop(reader_.txn(), *reader_.layout().runs, 0));
}

Status TxnWriter::finish() {
  manifest_.drop_empty_runs();
  if (manifest_ == reader_.manifest()) return {};
  const auto put = [this](ByteView name, ByteView bytes) {
    MDB_val key = val(name), value = val(bytes);
    return mdb_put(reader_.txn(), reader_.layout().main, &key, &value, 0);
  };
  std::string format;
  put_u32(format,
          std::max(reader_.format(), wrote_tombstones_ ? kFormatWithTombstones : kFormatWithRuns));
  const int code = put("format", format);
  return status_of("put", code != 0 ? code : put(kRunManifestKey, manifest_.encode()));
}

}  // namespace capstan::lmdb
