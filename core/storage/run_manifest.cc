#include "core/storage/run_manifest.h"

#include <algorithm>
#include <utility>

#include "core/util/check.h"
#include "core/util/coding.h"
#include "core/util/hash.h"

namespace capstan::lmdb {
namespace {

constexpr std::array kStoredRunFields{&RunInfo::id,    &RunInfo::level,          &RunInfo::rows,
                                      &RunInfo::bytes, &RunInfo::shadowed_bytes, &RunInfo::target};

bool is_merge_target(const RunManifest::Runs& runs, std::uint64_t id) {
  return std::ranges::count(runs, id, &RunInfo::target) > 0;
}

}  // namespace

std::uint64_t RunInfo::remove(std::uint64_t removed_rows, std::uint64_t removed_bytes) {
  CAPSTAN_ASSERT(removed_rows <= rows && removed_bytes <= bytes);
  if (removed_rows == 0) return 0;
  const double fraction = static_cast<double>(removed_rows) / static_cast<double>(rows);
  const auto share = static_cast<std::uint64_t>(static_cast<double>(shadowed_bytes) * fraction);
  rows -= removed_rows;
  bytes -= removed_bytes;
  shadowed_bytes -= share;
  return share;
}

std::string RunManifest::encode() const {
  std::string body;
  put_varint(body, next_id_);
  for (std::size_t space = 0; space < spaces_.size(); ++space) {
    for (const RunInfo& run : spaces_[space]) {
      put_u8(body, static_cast<std::uint8_t>(space));
      for (const auto field : kStoredRunFields) put_varint(body, run.*field);
    }
  }
  std::string out;
  put_u64(out, xxh3(body));
  return out + body;
}

Result<RunManifest> RunManifest::decode(ByteView bytes) {
  Reader in(bytes);
  const std::uint64_t checksum = in.u64();
  if (in.ok() && xxh3(bytes.substr(sizeof checksum)) != checksum) in.reject();
  RunManifest manifest;
  manifest.next_id_ = in.varint();
  while (in.ok() && !in.done()) {
    const auto last = static_cast<Space>(manifest.spaces_.size() - 1);
    RunInfo& run = manifest.of(read_enum(in, last)).emplace_back();
    for (const auto field : kStoredRunFields) run.*field = in.varint();
  }
  if (!in.ok()) return fail(ErrorCode::kCorrupt, "base.lmdb: the manifest of runs is corrupted");
  return manifest;
}

const RunInfo* RunManifest::find(std::uint64_t id) const {
  for (const Runs& runs : spaces_) {
    if (const auto at = std::ranges::find(runs, id, &RunInfo::id); at != runs.end()) return &*at;
  }
  return nullptr;
}

std::uint64_t RunManifest::total(std::uint64_t RunInfo::* field) const {
  std::uint64_t sum = 0;
  for (const Runs& runs : spaces_) {
    for (const RunInfo& run : runs) sum += run.*field;
  }
  return sum;
}

std::size_t RunManifest::runs_per_space_max() const {
  return std::ranges::max_element(spaces_, {}, &Runs::size)->size();
}

std::uint64_t RunManifest::final_rows(Space space, const RunInfo& run) const {
  std::uint64_t rows = run.rows;
  for (const RunInfo& input : of(space)) rows += input.target == run.id ? input.rows : 0;
  return rows;
}

void RunManifest::drop_empty_runs() {
  for (Runs& runs : spaces_) {
    // The inputs of a merge precede its target.
    Runs kept;
    for (const RunInfo& run : runs) {
      if (run.rows > 0 || is_merge_target(kept, run.id)) kept.push_back(run);
    }
    runs = std::move(kept);
  }
}

std::uint64_t RunManifest::shadowed_bytes(Space space) const {
  std::uint64_t sum = 0;
  for (const RunInfo& run : of(space)) sum += run.shadowed_bytes;
  return sum;
}

void RunManifest::limit_shadowed_bytes(Space space, std::uint64_t bytes) {
  const std::uint64_t sum = shadowed_bytes(space);
  if (sum <= bytes) return;
  const double kept = static_cast<double>(bytes) / static_cast<double>(sum);
  for (RunInfo& run : of(space)) {
    run.shadowed_bytes = static_cast<std::uint64_t>(static_cast<double>(run.shadowed_bytes) * kept);
  }
}

void RunManifest::merge_into_tree(Space space) {
  if (is_merge_target(of(space), RunInfo::kTree)) return;
  for (RunInfo& run : of(space)) run.target = RunInfo::kTree;
}

std::optional<RunManifest::Merge> RunManifest::next_merge(std::size_t fan_in) {
  struct Candidate {
    Space space;
    std::size_t first, end;
  };
  std::optional<Candidate> best;
  std::pair<std::uint64_t, bool> best_rank;  // the level, and whether the merge has yet to start
  for (std::size_t space = 0; space < spaces_.size(); ++space) {
    const Runs& runs = spaces_[space];
    for (std::size_t first = 0, end = 1; first < runs.size(); first = end++) {
      const RunInfo& run = runs[first];
      const bool starts = run.target == RunInfo::kNoTarget;
      if (is_merge_target(runs, run.id)) continue;
      while (end < runs.size() && runs[end].level == run.level && runs[end].target == run.target &&
             !is_merge_target(runs, runs[end].id)) {
        ++end;
      }
      const std::pair rank(run.target == RunInfo::kTree ? UINT64_MAX : run.level, starts);
      if ((starts && end - first < fan_in) || (best && best_rank <= rank)) continue;
      best = {static_cast<Space>(space), first, end};
      best_rank = rank;
    }
  }
  if (!best) return std::nullopt;
  Runs& runs = of(best->space);
  if (runs[best->first].target == RunInfo::kNoTarget) {
    const RunInfo output{.id = take_id(), .level = runs[best->first].level + 1};
    for (std::size_t i = best->first; i < best->end; ++i) runs[i].target = output.id;
    runs.insert(runs.begin() + static_cast<std::ptrdiff_t>(best->end), output);
  }
  return Merge{best->space, runs[best->first].target};
}

}  // namespace capstan::lmdb
