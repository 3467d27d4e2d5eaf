// The smallest pieces that messages are packed of; only ap/packed*.cc include it.
#pragma once

#include <string>
#include <utility>

#include "ap/wire/message.h"
#include "core/util/coding.h"
#include "core/util/limits.h"
#include "core/util/result.h"

namespace capstan::ap {

inline constexpr std::uint8_t kMessageFormat = 2;
// Far beyond any clock we would believe, far below where adding one would wrap.
inline constexpr std::uint64_t kStampMax = std::uint64_t{1} << 62;
inline constexpr std::uint64_t kSequenceMax = std::uint64_t{1} << 56;

inline Stamp read_stamp(Reader& in) {
  const std::uint64_t value = in.u64();
  if (value >= kStampMax) in.reject();
  return {value};
}

inline Sequence read_sequence(Reader& in) {
  const std::uint64_t value = in.varint();
  if (value == 0 || value > kSequenceMax) in.reject();
  return {value};
}

inline std::string read_key(Reader& in) {
  const ByteView key = in.bytes();
  if (key.empty() || key.size() > kRowNameBytesMax) in.reject();
  return std::string(key);
}

inline bool read_flag(Reader& in) {
  const std::uint8_t flag = in.u8();
  if (flag > 1) in.reject();
  return flag == 1;
}

inline void expect_format(Reader& in) {
  if (in.u8() != kMessageFormat) in.reject();
}

template <class T>
Result<T> finished(Reader& in, T value, const char* what) {
  if (!in.done()) return fail(ErrorCode::kMalformed, what);
  return value;
}

}  // namespace capstan::ap
