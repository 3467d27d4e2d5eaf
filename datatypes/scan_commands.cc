#include "datatypes/scan_commands.h"

#include <algorithm>
#include <array>
#include <functional>
#include <iterator>
#include <optional>
#include <utility>

#include "core/api/key_range.h"
#include "core/util/hash.h"
#include "datatypes/data_elements.h"
#include "datatypes/key_listing.h"

namespace capstan {
namespace {

// The low bits of a cursor are the length of its position. The highest value means a whole name.
constexpr std::uint64_t kLengthBits = 7, kWholeName = (1U << kLengthBits) - 1;

std::uint64_t cursor_of(ByteView position, std::uint64_t length) {
  constexpr std::uint64_t kCursorBits = 53;
  return (xxh3(position) >> (64 - kCursorBits) & ~kWholeName) | length;
}

// Returns at most `limit` names, from `from` on.
using NameSource = std::function<std::vector<std::string>(const std::string& from, std::size_t)>;

struct PositionSearch {
  std::optional<std::string> position;
  std::size_t names = 0;  // that it has read
};

// The search reads few names at a time while it skips many, and many while all prefixes differ.
PositionSearch find_position(const DataStore& store, std::string from, std::uint64_t cursor,
                             const NameSource& source) {
  constexpr std::size_t kStepMin = 2, kStepMax = 512;
  const std::uint64_t length = cursor & kWholeName;
  const auto prefix_of = [length](ByteView name) {
    return length == kWholeName ? name : name.substr(0, length);
  };
  PositionSearch search;
  for (std::size_t step = kStepMin; length > 0;) {
    std::vector<std::string> names;
    store.transiently([&] { names = source(from, step); });
    for (const std::string& name : names) {
      ++search.names;
      if (cursor_of(prefix_of(name), length) != cursor) continue;
      search.position = prefix_of(name);
      return search;
    }
    if (names.size() < step) break;
    const ByteView last = prefix_of(names.back());
    const bool skips = last.size() == length && length != kWholeName;
    from = skips ? end_of_prefix(last) : names.back() + '\0';
    if (from <= names.back()) break;  // no name follows a prefix of 0xff bytes
    step = prefix_of(names[step / 2 - 1]) == last ? std::max(step / 2, kStepMin)
                                                  : std::min(step * 2, kStepMax);
  }
  return search;
}

struct PageRequest {
  std::string from;
  std::size_t limit = 0;  // that the client has asked for
  std::size_t extended_limit = 0;
  bool is_found = false;
};

std::optional<PageRequest> locate(const DataStore& store, const std::string& from,
                                  const std::string& limit, const std::string& cursor,
                                  const NameSource& source) {
  constexpr std::size_t kExtendedMax = 2048;  // a script can unpack() that many pairs
  constexpr std::size_t kNamesPerExtension = 2;
  const std::int64_t count = data::integer(limit).value_or(0);
  const std::int64_t number = data::integer(cursor).value_or(-1);
  if (count < 1 || count > INT32_MAX || number < 0) return std::nullopt;
  const PositionSearch search =
      find_position(store, from, static_cast<std::uint64_t>(number), source);
  const auto asked = static_cast<std::size_t>(count);
  return PageRequest{std::max(from, search.position.value_or("")), asked,
                     std::max(asked, std::min(search.names / kNamesPerExtension, kExtendedMax)),
                     search.position.has_value()};
}

DataResult scan_page(const DataStore& store, bool is_found, std::size_t limit,
                     std::vector<DataResult> pairs, std::span<const std::string> pattern) {
  DataResult page = data::checked_listing(store, std::move(pairs), pattern);
  if (auto* items = std::get_if<std::vector<DataResult>>(&page.value)) {
    items->insert(items->begin(), {data::number(is_found ? 1 : 0), data::number(limit)});
  }
  return page;
}

DataResult scan_keys(DataStore& store, const data::Args& args) {
  const std::string& to = args[2];
  const auto source = [&](const std::string& from, std::size_t limit) {
    std::vector<std::string> names;
    if (!to.empty() && from >= to) return names;
    std::vector<DataResult> pairs = data::list_keys(store, from, to, limit);
    for (std::size_t at = 0; at < pairs.size(); at += 2) {
      names.push_back(std::get<std::string>(std::move(pairs[at].value)));
    }
    return names;
  };
  const std::optional<PageRequest> page = locate(store, args[1], args[3], args[4], source);
  if (!page) return data::error("ERR syntax error");
  return scan_page(store, page->is_found, page->extended_limit,
                   data::list_keys(store, page->from, to, page->extended_limit + 1),
                   std::span(args).subspan(5));
}

// Redis returns a collection in one page while it has a compact encoding. These bounds cover them.
DataResult scan_elements(DataStore& store, const data::Args& args) {
  constexpr std::size_t kSmallElementsMax = 512, kSmallBytesMax = std::size_t{128} << 10;
  const auto type = static_cast<DataType>(args[2].empty() ? '\0' : args[2].front());
  if (std::ranges::count(kTypesWithoutStreams, type) == 0) return data::error("ERR syntax error");
  const data::Elements elements(store, args[1], type);
  if (!elements.usable()) return data::wrong_type();
  const std::size_t prefix = elements.name().size();
  const auto source = [&](const std::string& from, std::size_t limit) {
    std::vector<std::string> names;
    store.names(elements.at(from), elements.end(), [&](ByteView name) {
      names.emplace_back(name.substr(prefix));
      return names.size() < limit;
    });
    return names;
  };
  const std::optional<PageRequest> page = locate(store, args[3], args[4], args[5], source);
  if (!page) return data::error("ERR syntax error");
  const bool may_be_small = page->from.empty() && elements.size() <= kSmallElementsMax;
  const std::size_t extended =
      std::max(page->extended_limit, may_be_small ? kSmallElementsMax : std::size_t{0});
  std::vector<DataResult> pairs;
  std::size_t bytes = 0;
  bool is_last_page = true;
  store.scan(elements.at(page->from), elements.end(), [&](ByteView name, ByteView value) {
    bytes += name.size() - prefix + value.size();
    const std::size_t taken = pairs.size() / 2;
    is_last_page = taken < page->limit || (taken < extended && bytes <= kSmallBytesMax);
    pairs.push_back({std::string(name.substr(prefix))});
    pairs.push_back({std::string(is_last_page ? value : ByteView())});
    return is_last_page;
  });
  const std::size_t taken = pairs.size() / 2;
  const std::size_t limit = is_last_page ? taken : std::min(taken - 1, page->extended_limit);
  pairs.resize(std::min(pairs.size(), 2 * (limit + 1)));
  return scan_page(store, page->is_found, limit, std::move(pairs), std::span(args).subspan(6));
}

}  // namespace

ScanPosition scan_position(ByteView next, std::size_t length) {
  CAPSTAN_ASSERT(length > 0 && length <= next.size());
  if (length >= kWholeName) return {next, cursor_of(next, kWholeName)};
  return {next.substr(0, length), cursor_of(next.substr(0, length), length)};
}

DataResult joined_scan_pages(std::span<ResponseOp> pages) {
  std::vector<std::vector<DataResult>*> all;
  for (ResponseOp& page : pages) {
    auto& result = std::get<DataResult>(page.result);
    all.push_back(std::get_if<std::vector<DataResult>>(&result.value));
    if (all.back() == nullptr) return std::move(result);  // an error
  }
  const auto number_at = [](const std::vector<DataResult>* page, std::size_t at) {
    return static_cast<std::size_t>(std::get<std::int64_t>(page->at(at).value));
  };
  auto next = std::ranges::find_if(all, [&](const auto* page) { return number_at(page, 0) == 1; });
  if (next == all.end()) next = all.begin();
  std::size_t limit = number_at(*next, 1);
  std::vector<DataResult> joined{(*next)->front(), {}};
  const auto pairs_in = [](const auto& page) { return (page.size() - kScanHeaderItems) / 2; };
  for (; next != all.end() && pairs_in(joined) <= limit; ++next) {
    const bool continues = pairs_in(**next) > number_at(*next, 1);
    std::move((*next)->begin() + kScanHeaderItems, (*next)->end(), std::back_inserter(joined));
    if (continues) limit = std::min(limit, pairs_in(joined) - 1);
  }
  joined.resize(std::min(joined.size(), kScanHeaderItems + 2 * (limit + 1)));
  joined[1] = data::number(limit);
  return {std::move(joined)};
}

std::span<const DataCommand> scan_commands() {
  using enum DataCommand::Kind;
  using enum Permission::Kind;
  constexpr auto kPlain = DataCommand::Shape::kPlain;
  constexpr auto kSince = ClusterVersion::k5;
  using costs::kAny;
  static constexpr auto kRows = std::to_array<DataCommand>({
      {"scan.elements", -6, kReads, kAny, 1, 1, 1, 0, scan_elements, {kRead}, {}, kPlain, kSince},
      {"scan.keys", -5, kReads, kAny, 0, 0, 0, 0, scan_keys, {kRead}, {}, kPlain, kSince},
  });
  return kRows;
}

}  // namespace capstan
