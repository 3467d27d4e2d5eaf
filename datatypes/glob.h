// Glob patterns. The step limit can undo a script or a transaction, so the count of steps is part
// of the Raft log format.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "core/util/types.h"

namespace capstan {

// Redis's patterns: * ? [a-c] [^a] and \ before a literal character.
//   cost  |text| x |pattern| at worst
bool matches_glob(ByteView pattern, ByteView text);
// Matches one pattern against many texts in time linear in their total length.
class GlobMatcher {
 public:
  static constexpr std::size_t kStepsPerByte = 64;

  explicit GlobMatcher(std::string pattern, bool is_limited = true);
  // Returns false from the call that exceeds the limit on.
  bool matches(ByteView text);
  bool exceeded() const { return steps_left_ < 0; }
  static std::string limit_error();

 private:
  std::string pattern_;
  std::int64_t steps_left_;
};
// The literal prefix of all matches.
std::string glob_prefix(ByteView pattern);

}  // namespace capstan
