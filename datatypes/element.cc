// The rows that each node derives from the element rows (notation: core/util/coding.h).
//
//   "tally": Collection               v element count, [CP: v revision of the last change]
//   "tally": "n"                      v number of live collections
//   "tally": "w", collection          v elements whose names exceed 65 KiB (cluster version 4)
//   "order": Sorted set or expiry set, sortable be64 score, element
//                                     Empty
//
// element.h defines element names. Cluster version 2 adds these rows:
//
// - A list has the type `q`. Its elements are named by their positions (`crdt/sequence.h`).
// - A key's row of type `g` holds its generation in decimal, which then appears in its element
//   names. An expiry row that names a whole collection marks a retired generation.
// - In CP mode, a delete of the `g` row's element `d` records that the key disappeared, for
//   `WATCH`.
#include "datatypes/element.h"

#include <array>
#include <bit>
#include <cctype>
#include <charconv>
#include <cmath>
#include <cstdlib>
#include <utility>

#include "core/util/check.h"
#include "core/util/coding.h"
#include "core/util/concat.h"
#include "core/util/sliced_task.h"
#include "datatypes/databases.h"
#include "datatypes/legacy/index_batch.h"
#include "datatypes/redelivery.h"
#include "datatypes/legacy/type_index.h"

namespace capstan {
namespace {

constexpr ByteView kCollections = "n";
constexpr char kGenerationMark = '#';
constexpr std::size_t kGenerationBytes = 1 + sizeof(std::uint64_t);
// No member before cluster version 4 has such a name, even with a generation.
constexpr std::size_t kLargeNameBytes = kKeyBytesMax + 1024;
constexpr ByteView kEnd("\0\1", 2);

// Where the element begins in its name.
std::size_t prefix_size(ByteView name) {
  std::size_t at = kElementArea.size();
  for (;; at += 2) {
    at = name.find('\0', at);
    CAPSTAN_ASSERT(at != ByteView::npos && at + 2 < name.size());
    if (name[at + 1] != kEnd[1]) continue;
    const std::size_t size = at + 3 + (name[at + 2] == kGenerationMark ? kGenerationBytes : 0);
    CAPSTAN_ASSERT(size <= name.size());
    return size;
  }
}

// Not one of the store's own, which have no key, or one that no client can have.
bool is_clients(ByteView collection) {
  const ByteView key = collection.substr(kElementArea.size());
  return !key.starts_with(kEnd) && !key.starts_with(kElementArea) &&
         collection.back() != static_cast<char>(DataType::kGeneration);
}

std::uint64_t read(const Table& table, ByteView key) {
  std::uint64_t count = 0;
  table.show(Space::kTally, key, [&count](ByteView row) { count = Reader(row).varint(); });
  SlicedTask::count_work(1 + key.size() / 1024);
  return count;
}

// The count after it.
std::uint64_t change(Table& table, ByteView key, int by, Revision revision = {}) {
  const std::uint64_t count = read(table, key) + static_cast<std::uint64_t>(by);
  if (count == 0) {
    table.erase(Space::kTally, key);
  } else {
    std::string row;
    put_varint(row, count);
    if (revision.value != 0) put_varint(row, revision.value);
    table.put(Space::kTally, key, row);
  }
  return count;
}

void count_collection(Table& table, ByteView collection, int by) {
  change(table, kCollections, by);
  const ByteView key = collection.substr(kElementArea.size());
  if (in_database_area(key)) count_database_key(table, key, by);
}

bool has_members(ByteView collection) {
  const auto type = static_cast<DataType>(collection.back());
  return type == DataType::kHash || type == DataType::kSet || type == DataType::kSortedSet;
}

std::string large_members_row(ByteView collection) { return concat("w", collection); }

}  // namespace

std::string collections_from(ByteView key) {
  std::string name(kElementArea);
  put_name(name, key);
  name.resize(name.size() - kEnd.size());
  return name;
}

std::string collection_name(ByteView key, DataType type, std::uint64_t generation) {
  const char letter = static_cast<char>(type);
  if (generation == 0 && !key.contains('\0')) {
    std::string name;
    append_all(name, kElementArea, key, kEnd, ByteView(&letter, 1));
    return name;
  }
  std::string name(kElementArea);
  put_name(name, key);
  if (generation != 0) {
    name += kGenerationMark;
    put_u64_be(name, generation);
  }
  name += letter;
  return name;
}

Collection collection_of(ByteView name) {
  Reader in(name.substr(kElementArea.size()));
  std::string key = in.name();
  const std::uint8_t mark = in.u8();
  if (mark != kGenerationMark) return {std::move(key), static_cast<DataType>(mark)};
  const std::uint64_t generation = in.u64_be();
  return {std::move(key), static_cast<DataType>(in.u8()), generation};
}

ByteView collection_prefix(ByteView name) { return name.substr(0, prefix_size(name)); }

bool is_client_collection(ByteView name) {
  if (!is_element(name)) return false;
  // The name may come from a client, so it is parsed without assertions.
  const Collection parts = collection_of(name);
  return name == collection_name(parts.key, parts.type, parts.generation) && is_clients(name);
}

bool fits_row_name(ByteView collection, std::size_t element_bytes, bool large_members) {
  if (collection.size() + element_bytes <= kKeyBytesMax) return true;
  return large_members && has_members(collection) && collection.size() <= kKeyBytesMax &&
         element_bytes <= kMemberBytesMax;
}

bool is_large_member(ByteView collection, ByteView name) {
  return name.size() > kLargeNameBytes && has_members(collection);
}

std::uint64_t large_members_of(const Table& table, ByteView collection) {
  return read(table, large_members_row(collection));
}

void count_whole_collection(Table& table, ByteView collection, int by) {
  if (is_clients(collection)) count_collection(table, collection, by);
  if (collection.back() == static_cast<char>(DataType::kStream)) {
    change(table, kStreamIndex, by);
    change(table, std::string(kStreamIndex).append(collection), by);
  }
}

bool has_order(ByteView element) {
  const auto type = static_cast<DataType>(element[prefix_size(element) - 1]);
  return type == DataType::kSortedSet || type == DataType::kExpiry;
}

// Returns the element's collection.
static ByteView update_tallies(Table& table, ByteView element,
                               const std::optional<std::string>& was,
                               const std::optional<std::string>& is, Revision revision) {
  const std::size_t size = prefix_size(element);
  const ByteView collection = element.substr(0, size);
  const bool is_expiry_row = collection.back() == static_cast<char>(DataType::kExpiry);
  if (is_expiry_row && in_database_area(element.substr(size)))
    count_database_expiry(table, element.substr(size), was, is);
  if (was.has_value() != is.has_value()) {
    const int by = is ? 1 : -1;
    const std::uint64_t count = change(table, collection, by, revision);
    if (is_large_member(collection, element)) change(table, large_members_row(collection), by);
    if (is ? count == 1 : count == 0) {
      update_type_index(table, collection, is.has_value());
      count_whole_collection(table, collection, by);
    }
    // The expiry row of a retired collection takes it out of the count.
    if (is_expiry_row && is_client_collection(element.substr(size)))
      count_collection(table, element.substr(size), -by);
    if (is_expiry_row && data::is_pending_row(element.substr(size)))
      change(table, data::kPendingTally, by);
  } else if (is && revision.value != 0) {
    change(table, collection, 0, revision);
  }
  return collection;
}

void element_changed(Table& table, ByteView element, const std::optional<std::string>& was,
                     const std::optional<std::string>& is, Revision revision) {
  const ByteView collection = update_tallies(table, element, was, is, revision);
  IndexBatch::write_one(table, collection, element.substr(collection.size()), was, is);
}

void element_changed(Table& table, IndexBatch& batch, ByteView element,
                     const std::optional<std::string>& was, const std::optional<std::string>& is,
                     Revision revision) {
  const ByteView collection = update_tallies(table, element, was, is, revision);
  batch.add(table, collection, element.substr(collection.size()), was, is);
}

std::string score_text(double score) {
  constexpr double kExactMax = 1e15;
  if (score != 0 && std::abs(score) < kExactMax && std::trunc(score) == score) {
    return std::to_string(static_cast<std::int64_t>(score));
  }
  std::array<char, 32> text;
  // The same text as printf's %.17g.
  return {text.data(), std::to_chars(text.data(), text.data() + text.size(), score,
                                     std::chars_format::general, 17)
                           .ptr};
}

std::optional<double> score_of(const std::string& text) {
  if (text.empty() || std::isspace(static_cast<unsigned char>(text.front()))) return std::nullopt;
  const char* const last = text.c_str() + text.size();
  double score = 0;
  // strtod is slower, but also accepts a plus sign, hexadecimal and numbers out of range.
  if (const auto plain = std::from_chars(text.c_str(), last, score);
      plain.ec != std::errc() || plain.ptr != last) {
    char* end = nullptr;
    score = std::strtod(text.c_str(), &end);
    if (end != last) return std::nullopt;
  }
  if (std::isnan(score)) return std::nullopt;
  return score == 0 ? 0 : score;  // not -0
}

std::string order_name(ByteView collection, double score, ByteView element) {
  constexpr std::uint64_t kSign = std::uint64_t{1} << 63;
  const auto bits = std::bit_cast<std::uint64_t>(score);
  const auto sortable = std::bit_cast<std::array<char, sizeof bits>>(
      std::byteswap((bits & kSign) != 0 ? ~bits : bits | kSign));
  return concat(collection, ByteView(sortable.data(), sortable.size()), element);
}

Ordered read_order(ByteView name, ByteView collection) {
  constexpr std::uint64_t kSign = std::uint64_t{1} << 63;
  const std::uint64_t bits = Reader(name.substr(collection.size())).u64_be();
  return {std::bit_cast<double>((bits & kSign) != 0 ? bits & ~kSign : ~bits),
          name.substr(collection.size() + 8)};
}

std::uint64_t tally_of(const Table& table, ByteView collection) { return read(table, collection); }

Revision revision_of(const Table& table, ByteView collection) {
  const auto row = table.get(Space::kTally, collection);
  if (!row) return {};
  Reader in(*row);
  in.varint();
  return {in.done() ? 0 : in.varint()};
}

std::uint64_t collections(const Table& table) {
  const std::optional<std::string>& row = table.total(kCollections[0]);
  return row ? Reader(*row).varint() : 0;
}

}  // namespace capstan
