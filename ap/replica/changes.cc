#include "ap/replica/changes.h"

#include <algorithm>
#include <optional>

#include "core/util/check.h"
#include "core/util/coding.h"

namespace capstan::ap {
namespace {

constexpr std::uint8_t kIs = 1, kWas = 2;  // there is a value now, there was one before
constexpr std::size_t kLineBytes = 64, kFetchedBytes = 1024;
// Deleting a large range must not load all its values. Later events have no previous value.
constexpr std::size_t kDeletedBytesMax = std::size_t{64} << 20;

void put_side(std::string& out, const Cell& cell) {
  put_varint(out, cell.create.value);
  put_varint(out, cell.mod.value);
  put_varint(out, cell.version);
  if (cell.counter.empty()) {
    put_bytes(out, cell.value);
  } else {
    put_bytes(out, text_of(cell));
  }
}

KeyValue read_side(Reader& in, ByteView key) {
  KeyValue kv;
  kv.key = key;
  kv.create_revision.value = in.varint();
  kv.mod_revision.value = in.varint();
  kv.version = in.varint();
  kv.value = in.bytes();
  CAPSTAN_ASSERT(in.ok());
  return kv;
}

class PackedChange final : public WatchHistory::Change {
 public:
  PackedChange(Revision at, ByteView packed) : in_(packed) {
    revision = at;
    flags_ = in_.u8();
    deleted = (flags_ & kIs) == 0;
    key = in_.bytes();
  }
  KeyValue now() const override {
    Reader in = in_;
    if (!deleted) return read_side(in, key);
    KeyValue kv;
    kv.key = key;
    kv.mod_revision = revision;
    return kv;
  }
  std::optional<KeyValue> before() const override {
    if ((flags_ & kWas) == 0) return std::nullopt;
    Reader in = in_;
    if (!deleted) read_side(in, key);
    return read_side(in, key);
  }

 private:
  Reader in_;
  std::uint8_t flags_ = 0;
};

}  // namespace

void Changes::add(Revision revision, ByteView key, const Cell* was, const Cell* is) {
  if (was != nullptr && !was->live()) was = nullptr;
  if (is != nullptr && !is->live()) is = nullptr;
  if (was == nullptr && is == nullptr) return;
  CAPSTAN_ASSERT(all_.empty() || all_.back().first < revision);
  if (deleted_bytes_ > kDeletedBytesMax) was = nullptr;
  const std::size_t new_bytes = is != nullptr ? is->value.size() : 0;
  if (was != nullptr) deleted_bytes_ += std::max(was->value.size(), new_bytes) - new_bytes;
  std::string packed;
  constexpr std::size_t kNumbers = 24;  // of a side, about
  packed.reserve(key.size() + (is ? is->value.size() + kNumbers : 0) +
                 (was ? was->value.size() + kNumbers : 0));
  // Its memory is that of the oldest change, and cold: fetched together, not line after line.
  for (std::size_t at = 0; at < std::min(packed.capacity(), kFetchedBytes); at += kLineBytes) {
    __builtin_prefetch(packed.data() + at, 1);
  }
  put_u8(packed, static_cast<std::uint8_t>((is ? kIs : 0) | (was ? kWas : 0)));
  put_bytes(packed, key);
  if (is != nullptr) put_side(packed, *is);
  if (was != nullptr) put_side(packed, *was);
  bytes_ += sizeof(all_.front()) + packed.capacity();
  all_.emplace_back(revision, std::move(packed));
}

bool Changes::each(Revision from, const WatchHistory::Visitor& visit) const {
  for (auto at =
           std::ranges::lower_bound(all_, from, {}, [](const auto& one) { return one.first; });
       at != all_.end(); ++at) {
    if (!visit(PackedChange(at->first, at->second))) return false;
  }
  return true;
}

}  // namespace capstan::ap
