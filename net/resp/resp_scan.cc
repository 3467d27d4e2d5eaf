#include "net/resp/resp_scan.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "core/util/ascii.h"
#include "core/util/hash.h"
#include "datatypes/scan_commands.h"

namespace capstan::net {
namespace {

constexpr std::size_t kScanKeys = 10;  // where no COUNT is given, as in Redis
constexpr std::size_t kScanKeysMax = 10'000;

struct ScanOptions {
  std::optional<std::int64_t> cursor;
  std::string pattern = "*";
  std::optional<std::string> type;
  std::size_t count = kScanKeys;
};

std::optional<ScanOptions> scan_options(const RespArgs& args, bool is_of_keys) {
  const std::size_t first = is_of_keys ? 1 : 2;
  ScanOptions options;
  options.cursor = resp_number(args[first]);
  if ((args.size() - first) % 2 == 0) return std::nullopt;
  for (std::size_t i = first + 1; i < args.size(); i += 2) {
    if (is_word(args[i], "match")) {
      options.pattern = args[i + 1];
    } else if (is_word(args[i], "type") && is_of_keys) {
      options.type = args[i + 1];
    } else {
      const std::int64_t count =
          is_word(args[i], "count") ? resp_number(args[i + 1]).value_or(0) : 0;
      if (count < 1) return std::nullopt;
      options.count = static_cast<std::size_t>(std::min<std::int64_t>(count, kScanKeysMax));
    }
  }
  return options;
}

using ScannedNames = std::vector<std::pair<std::string, std::string>>;

// Filters a page and writes it.
struct ScanReply {
  std::shared_ptr<RespPattern> filter;
  std::optional<std::string> type;
  Database database;  // without a number for elements, which have no prefix
  bool has_values;

  void write(RespWriter& out, std::uint64_t cursor, ScannedNames found) const {
    GlobMatcher glob = filter->matcher();
    std::erase_if(found, [&](const auto& one) {
      return (type && !std::ranges::equal(*type, one.second, {}, lower_letter, lower_letter)) ||
             !database.contains(one.first) || !glob.matches(database.name_of(one.first));
    });
    if (glob.exceeded()) return out.limit_error(GlobMatcher::limit_error());
    out.array(2);
    out.bulk(std::to_string(cursor));
    out.array(found.size() * (has_values ? 2 : 1));
    for (const auto& [name, value] : found) {
      out.bulk(database.name_of(name));
      if (has_values) out.bulk(value);
    }
  }
};

// What a scan covers: the elements of one stored key, or a range of keys.
struct ScanTarget {
  std::string key;
  char type;  // '\0' for keys
  KeyRange range;
};

// Before cluster version 5, a cursor is a number that only its table knows.
Planned plan_numbered_scan(const ScanOptions& options, const ScanTarget& target,
                           RespCursors& cursors, const ScanReply& reply) {
  std::string from;
  if (options.cursor != 0) {
    const std::string* next = options.cursor > 0
                                  ? cursors.use(static_cast<std::uint64_t>(*options.cursor))
                                  : nullptr;
    if (next == nullptr) {
      return resp_error(
          "ERR invalid cursor: it has expired or was not issued by this node. Restart from 0");
    }
    from = *next;
  }
  const std::string limit = std::to_string(options.count + 1);
  RespPlan plan{.ask = {.compare = {}, .success = {}, .failure = {}, .in_order = true}, .say = {}};
  plan.add<DataRequest>() =
      target.type == '\0'
          ? DataRequest{{"list", std::max(from, target.range.key), target.range.end, limit}}
          : DataRequest{{"part", target.key, std::string(1, target.type), from, limit}};
  plan.say = [reply, count = options.count, &cursors](RespWriter& out, TxnResult& page) {
    auto& result = std::get<DataResult>(page.responses.at(0).result);
    if (const auto* problem = std::get_if<DataError>(&result.value))
      return out.error(problem->text);
    ScannedNames found = listed(result);
    std::uint64_t next = 0;
    if (found.size() > count) {
      next = cursors.add(reply.database.resume_at(std::move(found.back().first)));
      found.pop_back();
    }
    reply.write(out, next, std::move(found));
  };
  return plan;
}

// Ends the page in its second half, where the position is shortest. Many names then begin with the
// position, so it is quick to find and unlikely to vanish.
std::pair<std::size_t, ScanPosition> end_of_page(const ScannedNames& found) {
  std::size_t end = 0, shortest = SIZE_MAX;
  for (std::size_t at = found.size() / 2; at < found.size(); ++at) {
    const std::string& name = found[at].first;
    const auto common = std::ranges::mismatch(found[at - 1].first, name).in2 - name.begin();
    if (std::cmp_less(common, shortest)) {
      shortest = static_cast<std::size_t>(common) + 1;
      end = at;
    }
  }
  return {end, scan_position(found[end].first, shortest)};
}

// `cursors` only saves the search. An entry serves only a scan of the same target, so it tells
// nobody of a name that the caller may not read.
Planned plan_position_scan(const ScanOptions& options, const ScanTarget& target,
                           RespCursors& cursors, const ScanReply& reply) {
  if (options.cursor < 0) return resp_error("ERR invalid cursor");
  const std::uint64_t scope =
      xxh3(target.key,
           xxh3(target.range.end, xxh3(target.range.key, static_cast<unsigned char>(target.type))));
  const auto given = static_cast<std::uint64_t>(options.cursor.value_or(0));
  const std::string* known = given != 0 ? cursors.use(given ^ scope) : nullptr;
  const std::string from = known != nullptr ? *known : "";
  const std::string cursor = std::to_string(known != nullptr ? 0 : given);
  const std::string limit = std::to_string(options.count);
  RespPlan plan{.ask = {.compare = {}, .success = {}, .failure = {}, .in_order = true}, .say = {}};
  if (target.type != '\0') {
    plan.add<DataRequest>().args = {"scan.elements", target.key, std::string(1, target.type),
                                    from,            limit,      cursor};
  } else {
    const KeyRange rest{std::max(from, target.range.key), target.range.end};
    std::vector<KeyRange> ranges = reply.database.parts_of(rest);
    if (ranges.empty()) ranges.push_back({rest.key, rest.key});
    for (const KeyRange& range : ranges) {
      plan.add<DataRequest>().args = {"scan.keys", range.key, range.end, limit, cursor};
    }
  }
  plan.say = [reply, scope, &cursors](RespWriter& out, TxnResult& pages) {
    DataResult page = joined_scan_pages(pages.responses);
    if (const auto* problem = std::get_if<DataError>(&page.value)) return out.error(problem->text);
    auto& items = std::get<std::vector<DataResult>>(page.value);
    const auto most = std::get<std::int64_t>(items.at(1).value);
    items.erase(items.begin(), items.begin() + kScanHeaderItems);
    ScannedNames found = listed(page);
    if (std::ssize(found) <= most) return reply.write(out, 0, std::move(found));
    const auto [end, position] = end_of_page(found);
    cursors.remember(position.cursor ^ scope, std::string(position.name));
    found.resize(end);
    reply.write(out, position.cursor, std::move(found));
  };
  return plan;
}

}  // namespace

Planned plan_scan(const RespArgs& args, char within, RespCursors& cursors, Database database,
                  bool has_positions) {
  const std::optional<ScanOptions> options = scan_options(args, within == '\0');
  if (!options) return resp_error("ERR syntax error");
  ScanTarget target{{}, within, {}};
  if (within == '\0') {
    // Only where the pattern can match: it may be a keyspace that answers while others do not.
    target.range = database.range_of(options->pattern);
  } else {
    if (auto error = database.translate(target.key = args[1])) {
      return std::unexpected(*std::move(error));
    }
    database = Database();
  }
  const ScanReply reply{
      std::make_shared<RespPattern>(RespPattern{options->pattern, database.prefix()}),
      options->type, database, within == 'h' || within == 'z'};
  Planned plan =
      (has_positions ? plan_position_scan : plan_numbered_scan)(*options, target, cursors, reply);
  if (plan) plan->pattern = reply.filter;
  return plan;
}

}  // namespace capstan::net
