#include "datatypes/eviction_commands.h"

#include <array>
#include <utility>

#include "datatypes/data_elements.h"
#include "datatypes/data_expiry.h"
#include "datatypes/data_size.h"
#include "datatypes/key_listing.h"

namespace capstan {
namespace {

// The tombstones of an AP store count towards the limit, because they can far outnumber its keys.
DataResult list_for_eviction(DataStore& store, const data::Args& args) {
  constexpr std::int64_t kLimitMax = 65'536;
  const std::int64_t limit = data::integer(args[3]).value_or(0);
  if (limit < 1 || limit > kLimitMax) return data::error("ERR syntax error");
  std::vector<std::string> keys;
  std::vector<DataResult> page(1);
  std::int64_t visited = 0;
  const auto visit = [&](ByteView key, std::string_view type) {
    if (++visited > limit) page.front().value = std::string(key);
    if (visited <= limit && !type.empty()) keys.emplace_back(key);
    return visited <= limit;
  };
  if (const KeyIndex* index = store.context().key_index) {
    index->each_key(args[1], args[2], visit);
  } else {
    const auto pairs =
        data::list_keys(store, args[1], args[2], static_cast<std::size_t>(limit) + 1);
    for (std::size_t at = 0; at < pairs.size(); at += 2) {
      visit(std::get<std::string>(pairs[at].value), std::get<std::string>(pairs[at + 1].value));
    }
  }
  for (std::string& key : keys) {
    const std::int64_t deadline = data::moment_of(store, key).value_or(-1);
    page.push_back({std::move(key)});
    page.push_back({deadline});
  }
  return {std::move(page)};
}

// The size of a collection is extrapolated from its first elements.
std::uint64_t estimated_size(DataStore& store, const std::string& key) {
  constexpr std::size_t kSamples = 8;
  const DataStore& rows = store.unmetered();
  if (const std::optional<std::string> value = rows.get(key)) return row_size(key, value->size());
  std::uint64_t total = 0;
  for (const DataType type : data::types_in(store)) {
    const data::Elements elements(store, key, type);
    if (elements.size() == 0) continue;
    std::uint64_t samples = 0, bytes = 0;
    rows.scan(elements.name(), elements.end(), [&](ByteView name, ByteView value) {
      bytes += row_size(name, value.size());
      return ++samples < kSamples;
    });
    if (samples > 0) total += bytes * elements.size() / samples;
  }
  return total;
}

// A client may have removed a key or its TTL since the node chose it.
DataResult evict_keys(DataStore& store, const data::Args& args) {
  constexpr std::size_t kFirstKey = 3;
  constexpr std::uint64_t kBytesMax = std::uint64_t{32} << 20;  // which bounds the work
  const std::int64_t wanted = data::integer(args[1]).value_or(0);
  const bool needs_ttl = args[2] == "volatile";
  if (wanted < 1 || (!needs_ttl && args[2] != "all")) return data::error("ERR syntax error");
  std::uint64_t freed = 0;
  std::size_t at = kFirstKey;
  for (; at < args.size() && std::cmp_less(freed, wanted) && freed < kBytesMax; ++at) {
    if (needs_ttl && !data::moment_of(store, args[at])) continue;
    const std::uint64_t bytes = estimated_size(store, args[at]);
    if (bytes > 0) store.evict(args[at]);
    freed += bytes;
  }
  return data::number(at - kFirstKey);
}

}  // namespace

std::span<const DataCommand> eviction_commands() {
  using enum DataCommand::Kind;
  using enum Permission::Kind;
  constexpr auto kPlain = DataCommand::Shape::kPlain;
  constexpr auto kSince = ClusterVersion::k5;
  using costs::kAny;
  static constexpr auto kRows = std::to_array<DataCommand>({
      {"evict", -4, kRemoves, kAny, 3, -1, 1, 0, evict_keys, {kWrite}, {}, kPlain, kSince},
      {"evict.list", 4, kReads, kAny, 0, 0, 0, 0, list_for_eviction, {kRead}, {}, kPlain, kSince},
  });
  return kRows;
}

}  // namespace capstan
