#include "ap/replica/changes.h"

#include <algorithm>
#include <optional>

#include "ap/wire/field_buffer.h"
#include "core/util/check.h"
#include "core/util/coding.h"

namespace capstan::ap {
namespace {

constexpr std::uint8_t kIs = 1, kWas = 2;  // there is a value now, there was one before
constexpr std::size_t kLineBytes = 64, kFetchedBytes = 1024;
constexpr std::size_t kChangeBlockBytes = std::size_t{16} << 10;
// Deleting a large range must not load all its values. Later events have no previous value.
constexpr std::size_t kDeletedBytesMax = std::size_t{64} << 20;

char* copy_field(ByteView bytes, char* to) { return to + bytes.copy(to, bytes.size()); }

// One version of a key, ready to be copied into a block.
class ChangeSide {
 public:
  explicit ChangeSide(const Changes::Version& one)
      : value_(one.value), numbers_(one.create.value, one.mod.value, one.version, value_.size()) {}
  ChangeSide(const ChangeSide&) = delete;
  ChangeSide& operator=(const ChangeSide&) = delete;

  std::size_t size() const { return numbers_.bytes().size() + value_.size(); }
  char* copy_to(char* at) const { return copy_field(value_, copy_field(numbers_.bytes(), at)); }

 private:
  ByteView value_;
  FieldBuffer<4> numbers_;
};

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

// Inlining text_of() removes its temporary amounts, which every increment would pay for twice.
[[gnu::flatten]] void Changes::add(Revision revision, ByteView key, const Cell* was,
                                   const Cell* is) {
  if (was != nullptr && !was->live()) was = nullptr;
  if (is != nullptr && !is->live()) is = nullptr;
  if (was == nullptr && is == nullptr) return;
  std::string old_text, new_text;
  const auto version_of = [](const Cell* cell, std::string& text) -> Version {
    if (cell == nullptr) return {};
    if (!cell->counter.empty()) text = text_of(*cell);
    return {cell->counter.empty() ? cell->value : text, cell->create, cell->mod, cell->version};
  };
  const Version before = version_of(was, old_text), after = version_of(is, new_text);
  add_versions(revision, key, was != nullptr ? &before : nullptr, is != nullptr ? &after : nullptr);
}

void Changes::add_versions(Revision revision, ByteView key, const Version* was, const Version* is) {
  CAPSTAN_ASSERT(all_.empty() || all_.back().revision < revision);
  if (deleted_bytes_ > kDeletedBytesMax) was = nullptr;
  const std::size_t new_bytes = is != nullptr ? is->value.size() : 0;
  if (was != nullptr) deleted_bytes_ += std::max(was->value.size(), new_bytes) - new_bytes;
  std::optional<ChangeSide> now, before;
  const FieldBuffer head((is ? kIs : 0U) | (was ? kWas : 0U), key.size());
  const std::size_t size = head.bytes().size() + key.size() + (is ? now.emplace(*is).size() : 0) +
                           (was ? before.emplace(*was).size() : 0);
  std::string& block = block_with_room(size);
  all_.push_back({revision, static_cast<std::uint32_t>(blocks_.size() - 1),
                  static_cast<std::uint32_t>(block.size())});
  bytes_ += sizeof(Entry);
  // A block reuses the memory of the oldest changes, which is cold. The next change is fetched now.
  const std::size_t ahead = std::min(size, kFetchedBytes);
  const std::size_t end = std::min(block.size() + size + ahead + kLineBytes, block.capacity());
  for (std::size_t at = block.empty() ? 0 : block.size() + size; at < end; at += kLineBytes) {
    __builtin_prefetch(block.data() + at, 1);
  }
  const std::size_t used = block.size();
  block.resize_and_overwrite(used + size, [&](char* bytes, std::size_t) {
    char* at = copy_field(key, copy_field(head.bytes(), bytes + used));
    if (now) at = now->copy_to(at);
    if (before) before->copy_to(at);
    return used + size;
  });
}

// Blocks grow with the number of changes, so that a short list wastes little.
std::string& Changes::block_with_room(std::size_t bytes) {
  if (blocks_.empty() || blocks_.back().capacity() - blocks_.back().size() < bytes) {
    const std::size_t count = std::min(bytes_ / 4, kChangeBlockBytes) / bytes;
    blocks_.emplace_back().reserve(bytes * std::max<std::size_t>(count, 1));
    bytes_ += sizeof(std::string) + blocks_.back().capacity();
  }
  return blocks_.back();
}

bool Changes::each(Revision from, const WatchHistory::Visitor& visit) const {
  for (auto at = std::ranges::lower_bound(all_, from, {}, &Entry::revision); at != all_.end();
       ++at) {
    const ByteView packed = ByteView(blocks_[at->block]).substr(at->offset);
    if (!visit(PackedChange(at->revision, packed))) return false;
  }
  return true;
}

}  // namespace capstan::ap
