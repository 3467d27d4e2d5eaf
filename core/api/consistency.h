// The consistency levels of reads and writes (docs/levels.md), and their text form.
//
//   quorum                    reads and writes; also local, all and linearizable
//   session, bounded:250ms    reads only
//   read=local,write=all      each part separately; one part may be missing
//   default                   neither part
//
// Invariant: served_in() never returns a level with a weaker guarantee than the requested one.
#pragma once

#include <array>
#include <cstdint>
#include <expected>
#include <optional>
#include <string>
#include <string_view>

#include "core/util/time.h"
#include "core/util/types.h"

namespace capstan {

// The numbers are stored in keyspace rules.
enum class ConsistencyLevel : std::uint8_t {
  kUnset,
  kLocal,
  kBounded,
  kSession,
  kQuorum,
  kAll,
  kLinearizable,
};
inline constexpr std::array<std::string_view, 7> kConsistencyLevelNames{
    "default", "local", "bounded", "session", "quorum", "all", "linearizable"};
inline std::string_view to_text(ConsistencyLevel level) {
  return kConsistencyLevelNames[static_cast<std::size_t>(level)];
}

struct Consistency {
  static constexpr std::uint32_t kMaxAgeMsMax = 24 * 3600 * 1000;

  ConsistencyLevel read = ConsistencyLevel::kUnset;
  ConsistencyLevel write = ConsistencyLevel::kUnset;  // never kBounded or kSession
  std::uint32_t max_age_ms = 0;                       // 0 unless reads are kBounded
  friend bool operator==(const Consistency&, const Consistency&) = default;

  bool empty() const { return *this == Consistency(); }
  bool is_valid() const;
  Micros max_age() const { return max_age_ms * kMillisecond; }

  // Takes each unset part from `defaults`.
  Consistency or_else(Consistency defaults) const {
    Consistency out = read == ConsistencyLevel::kUnset ? defaults : *this;
    out.write = write == ConsistencyLevel::kUnset ? defaults.write : write;
    return out;
  }
  // The levels that `mode` uses. Both parts are set. A level that it cannot give stays as it is.
  Consistency served_in(Mode mode) const {
    using enum ConsistencyLevel;
    if (mode == Mode::kAp) return or_else({kLocal, kLocal});
    return {read == kUnset || read >= kQuorum ? kLinearizable : read,
            write == kAll ? kAll : kLinearizable, max_age_ms};
  }
};

// Ignores case. The error is a sentence without a final period.
std::expected<Consistency, std::string> parse_consistency(std::string_view text);
std::string to_text(const Consistency& consistency);

// Why `mode` cannot give one of the levels, as a sentence without a final period.
std::optional<std::string_view> unsupported_in(Mode mode, Consistency consistency);

}  // namespace capstan
