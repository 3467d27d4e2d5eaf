#include "ap/engine/beginning.h"

#include <algorithm>
#include <utility>

#include "ap/replica/saved_state.h"
#include "core/util/check.h"
#include "core/util/coding.h"

namespace capstan::ap {
namespace {

constexpr ByteView kBeganName = "ap.b";          // in Space::kMeta
constexpr std::size_t kLittleBytes = 64u << 10;  // less is left to the last checkpoint
constexpr std::size_t kAheadBytes = 16u << 20;   // may wait for the disk

}  // namespace

Beginning::Beginning(const EngineConfig& config, std::uint64_t group, Base& base, Disk& disk)
    : origin_{{group | 1}, 0}, disk_(disk), table_(base, config.base_failed), replica_({}, table_) {
  if (config.stores_keys && config.cluster_version() >= ClusterVersion::k5)
    replica_.begin_as_keys();
  // With nothing staged: nothing takes its place.
  disk_.install([this, alive = alive_] {
    if (*alive) clearing_ = false;
  });
}

void Beginning::take(const std::string& name, std::optional<std::string> value) {
  CAPSTAN_ASSERT(!finishing_);
  replica_.begin_with(origin_, name, std::move(value));
}

bool Beginning::has_room() const { return !clearing_ && table_.bytes() < kAheadBytes; }

bool Beginning::is_settled() const {
  return !clearing_ && !table_.freezing() && table_.bytes() < kLittleBytes;
}

bool Beginning::advance() {
  if (finished_ || clearing_ || table_.freezing()) return finished_;
  if (finishing_) {
    replica_.begun(origin_);
    replica_.save();
    std::string digest;
    put_u64(digest, replica_.digest().low);
    put_u64(digest, replica_.digest().high);
    if (replica_.stores_keys()) put_u8(digest, 1);
    table_.put(Space::kMeta, kBeganName, digest);
  } else if (table_.bytes() < kLittleBytes) {
    return false;
  }
  disk_.checkpoint(table_.freeze(), [this, alive = alive_, last = finishing_] {
    if (!*alive) return;
    table_.thaw_done();
    finished_ = last;
  });
  return false;
}

std::optional<std::string> Beginning::found_in(const Base& base) {
  Result<std::optional<std::string>> row = base.get(Space::kMeta, kBeganName);
  return row ? *std::move(row) : std::nullopt;
}

bool Beginning::was_used(const Base& base, const Recovered& recovered) {
  const auto is_from_engine = [](const RecoveredRecord& record) {
    return record.type == RecordType::kDelta || record.type == RecordType::kMark;
  };
  const Result<std::optional<std::string>> state = base.get(Space::kMeta, kStateName);
  return (state && *state) || std::ranges::any_of(recovered.records, is_from_engine);
}

}  // namespace capstan::ap
