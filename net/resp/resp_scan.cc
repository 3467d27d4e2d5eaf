#include "net/resp/resp_scan.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "core/util/ascii.h"

namespace capstan::net {
namespace {

constexpr std::size_t kScanKeys = 10;  // where no COUNT is given, as in Redis
constexpr std::size_t kScanKeysMax = 10'000;

}  // namespace

Planned plan_scan(const RespArgs& args, char within, RespCursors& cursors, Database database) {
  const std::size_t first = within == '\0' ? 1 : 2;
  const std::optional<std::int64_t> cursor = resp_number(args[first]);
  std::string pattern = "*";
  std::optional<std::string> wanted;  // the type
  std::int64_t count = kScanKeys;
  if ((args.size() - first) % 2 == 0) return resp_error("ERR syntax error");
  for (std::size_t i = first + 1; i < args.size(); i += 2) {
    if (is_word(args[i], "match")) {
      pattern = args[i + 1];
    } else if (is_word(args[i], "count")) {
      count = resp_number(args[i + 1]).value_or(0);
    } else if (is_word(args[i], "type") && within == '\0') {
      wanted = args[i + 1];
    } else {
      count = 0;
    }
    if (count < 1) return resp_error("ERR syntax error");
  }
  std::string from;
  if (cursor != 0) {
    const std::string* next =
        cursor && *cursor > 0 ? cursors.use(static_cast<std::uint64_t>(*cursor)) : nullptr;
    if (next == nullptr) {
      return resp_error(
          "ERR invalid cursor: it has expired or was not issued by this node. Restart from 0");
    }
    from = *next;
  }
  const auto most = static_cast<std::size_t>(std::min<std::int64_t>(count, kScanKeysMax));
  const std::string limit = std::to_string(most + 1);
  DataRequest data;
  if (within == '\0') {
    // Only where the pattern can match: it may be a keyspace that answers while others do not.
    KeyRange keys = database.range_of(pattern);
    data = {{"list", std::max(from, keys.key), std::move(keys.end), limit}};
  } else {
    data = {{"part", std::string(args[1]), std::string(1, within), from, limit}};
    if (auto error = database.translate(data.args[1])) return std::unexpected(*std::move(error));
    database = Database();  // elements have no prefix
  }
  TxnRequest txn;
  txn.in_order = true;
  txn.success.push_back({std::move(data)});
  const auto filter = std::make_shared<RespPattern>(RespPattern{pattern, database.prefix()});
  auto say = [=, &cursors](RespWriter& out, TxnResult& page) {
    auto& result = std::get<DataResult>(page.responses.at(0).result);
    if (const auto* problem = std::get_if<DataError>(&result.value)) {
      return out.error(problem->text);
    }
    auto found = listed(result);
    std::uint64_t next = 0;
    if (found.size() > most) {
      next = cursors.add(database.resume_at(std::move(found.back().first)));
      found.pop_back();
    }
    GlobMatcher glob = filter->matcher();
    std::erase_if(found, [&](const auto& one) {
      return (wanted && !std::ranges::equal(*wanted, one.second, {}, lower_letter, lower_letter)) ||
             !database.contains(one.first) || !glob.matches(database.name_of(one.first));
    });
    if (glob.exceeded()) return out.limit_error(GlobMatcher::limit_error());
    const bool values = within == 'h' || within == 'z';
    out.array(2);
    out.bulk(std::to_string(next));
    out.array(found.size() * (values ? 2 : 1));
    for (const auto& [name, value] : found) {
      out.bulk(database.name_of(name));
      if (values) out.bulk(value);
    }
  };
  return RespPlan{.ask = std::move(txn), .say = std::move(say), .pattern = filter};
}

}  // namespace capstan::net
