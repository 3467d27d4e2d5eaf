#include "node/machine/part_copy.h"

#include <algorithm>

#include "ap/wire/packed.h"
#include "core/util/coding.h"
#include "core/util/hash.h"
#include "node/machine/mutants.h"

namespace capstan::node {
namespace {

constexpr std::size_t kReadAtOnce = 5000;  // of a turn

// All that these members had when they stopped; nullopt: not everybody has said so.
std::optional<VersionVector> joined(const std::vector<CopyReport>& copies,
                                    const std::vector<MemberId>& of) {
  VersionVector all;
  for (const MemberId member : of) {
    const auto copy = std::ranges::find(copies, member, &CopyReport::member);
    if (copy == copies.end()) return std::nullopt;
    Reader in(copy->vector);
    all.join(ap::read_vector(in));
  }
  return all;
}

}  // namespace

std::optional<CopyReport> PartCopy::advance(const KeyspaceRule& rule, const cp::Engine& log,
                                            const ap::Engine& group, MemberId self) {
  // Salvaged writes would return to the group after the rows have left it.
  if ((group.filling() || group.keeps_back()) && !mutants::unfilled_part_reported) {
    return std::nullopt;
  }
  // So would the corrections of writes that were made with an unverified clock.
  if (group.fingerprint().provisional && !mutants::provisional_part_reported) return std::nullopt;
  if (!stopped_) stopped_ = group.vector();
  const VersionVector& durable = group.durable_vector();
  if (!durable.covers(*stopped_)) return std::nullopt;
  CopyReport copy{.member = self};
  const std::optional<VersionVector> all = joined(rule.copies, log.raft().config().holders());
  if (all && durable.covers(*all)) {
    if (next_) read_rows(rule, log, group);
    if (next_) return std::nullopt;
    put_u64(copy.digest, digest_);
  }
  ap::put_vector(copy.vector, all ? *all : *stopped_);
  return copy;
}

void PartCopy::read_rows(const KeyspaceRule& rule, const cp::Engine& log, const ap::Engine& group) {
  std::size_t left = kReadAtOnce;
  const std::string from = *std::exchange(next_, std::nullopt);
  for (const cp::Keyspaces::Area& area : log.keyspaces().areas_of(rule)) {
    if (next_ || area.to <= from) continue;
    group.each_row(std::max(area.from, from), area.to, [&](const ap::Engine::Row& row) {
      if (left-- == 0) {
        next_ = row.name;
      } else {
        digest_ = xxh3(row.value, xxh3(row.name, digest_));
      }
      return !next_;
    });
  }
}

}  // namespace capstan::node
