// A view of a row's key that computes its hash at most once. The caches and the memtables of a
// table share it during one access. The hash is never stored on disk.
#pragma once

#include <concepts>
#include <cstdint>

#include "core/util/hash.h"
#include "core/util/types.h"

namespace capstan {

class HashedKey : public ByteView {
 public:
  template <std::convertible_to<ByteView> Bytes>
  HashedKey(const Bytes& bytes) : ByteView(bytes) {}

  // The view must not change after the first call.
  std::uint64_t hash() const { return hash_ != 0 ? hash_ : hash_ = xxh3(*this); }

 private:
  mutable std::uint64_t hash_ = 0;
};

}  // namespace capstan
