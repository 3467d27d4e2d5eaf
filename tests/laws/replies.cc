#include "tests/laws/replies.h"

#include <algorithm>
#include <cstdlib>
#include <variant>

#include "core/util/overloaded.h"

namespace capstan::laws {
namespace {

struct Describer {
  void add(const std::string& line) const { lines.push_back(line); }
  void number(std::int64_t value) const { add(":" + std::to_string(value)); }
  std::string lease_name(std::int64_t id) const {
    return id == 0 ? "none" : id == lease ? "own" : "new";
  }

  void operator()(const KeyValue& kv) const {
    add(kv.key + "=" + kv.value + ", lease " + lease_name(kv.lease));
  }
  void operator()(const RangeResult& range) const {
    number(range.count);
    std::ranges::for_each(range.kvs, *this);
  }
  void operator()(const PutResult& put) const {
    if (put.prev) (*this)(*put.prev);
  }
  void operator()(const DeleteRangeResult& erased) const {
    number(erased.deleted);
    std::ranges::for_each(erased.prevs, *this);
  }
  void operator()(const TxnResult& txn) const {
    for (const ResponseOp& op : txn.responses) std::visit(*this, op.result);
  }
  void operator()(const DataResult& data) const {
    std::visit(
        Overloaded{[&](std::monostate) { add("nil"); }, [&](std::int64_t value) { number(value); },
                   [&](double value) { add(std::to_string(value)); },
                   [&](const std::string& text) { add("$" + text); },
                   [&](const DataWord& word) { add("+" + word.text); },
                   [&](const DataError& error) { add("-" + error.text); },
                   [&](const std::vector<DataResult>& all) {
                     add("*");
                     std::ranges::for_each(all, *this);
                   }},
        data.value);
  }
  void operator()(const LeaseGrantResult& grant) const {
    add(lease_name(grant.id));
    number(grant.ttl);
  }
  void operator()(const LeaseKeepAliveResult& renewal) const { number(renewal.ttl); }
  void operator()(const LeaseTimeToLiveResult& left) const {
    number(left.ttl);
    add("granted " + std::to_string(left.granted_ttl));
    for (const std::string& key : left.keys) add(key);
  }
  void operator()(const LeasesResult& all) const { number(std::ranges::count(all.ids, lease)); }
  void operator()(const auto& /*empty*/) const {}

  std::vector<std::string>& lines;
  std::int64_t lease;
};

}  // namespace

bool Response::is_refusal() const {
  return !lines.empty() && lines.front().starts_with('-') && !lines.front().starts_with("-UNKNOWN");
}

bool Response::matches(const Response& other) const {
  constexpr std::int64_t kSlackSeconds = 10;
  if (!command.ends_with("ttl") && !command.ends_with("expiretime")) return lines == other.lines;
  const std::int64_t slack = kSlackSeconds * (command.starts_with('p') ? 1000 : 1);
  return std::ranges::equal(lines, other.lines, [&](const std::string& a, const std::string& b) {
    if (a == b || !a.starts_with(':') || !b.starts_with(':')) return a == b;
    const std::int64_t first = std::stoll(a.substr(1)), second = std::stoll(b.substr(1));
    return first >= 0 && second >= 0 && std::abs(first - second) <= slack;
  });
}

std::string Response::text() const {
  std::string out = command + " ->";
  for (const std::string& line : lines) out += " " + line;
  return lines.empty() ? out + " no reply" : out;
}

Response redis_response(const Command& command, const std::string& bytes) {
  Response response{command.name};
  std::vector<std::string>& lines = response.lines;
  for (std::size_t at = 0, end = 0; (end = bytes.find("\r\n", at)) != std::string::npos;
       at = end + 2) {
    lines.push_back(bytes.substr(at, end - at));
  }
  // The token of MV.GET names writes, and a cursor belongs to its node. Each is the first string.
  const auto first_string = std::ranges::find_if(
      lines, [](const std::string& line) { return line.starts_with('$') && line != "$-1"; });
  if ((command.name == "mv.get" || command.name.ends_with("scan")) && first_string != lines.end()) {
    lines.erase(first_string, first_string + 2);
  }
  if (command.name == "mv.get" && !response.is_refusal())
    std::ranges::sort(lines);  // siblings have no order
  // The last number is the node's own share, or includes the sizes of write IDs.
  if ((command.name == "bounded.get" || command.name == "memory") && !lines.empty() &&
      lines.back().starts_with(':')) {
    lines.back() = "a number";
  }
  return response;
}

Response etcd_response(const Command& command, const Reply& reply, std::int64_t lease) {
  Response response{command.name};
  if (reply.outcome == Outcome::kUnknown) {
    response.lines.emplace_back("-UNKNOWN");
  } else if (reply.outcome == Outcome::kFailed) {
    response.lines.push_back("-" + std::string(to_text(reply.reason)));
  } else {
    std::visit(Describer{response.lines, lease}, reply.body);
    if (command.name == "memory.usage" && response.lines.back() != "nil") response.lines.clear();
    response.lines.emplace_back(to_text(Outcome::kOk));
  }
  return response;
}

std::string difference(const Responses& expected, const Responses& actual) {
  if (expected.size() != actual.size()) return "the number of replies differs";
  for (std::size_t i = 0; i < expected.size(); ++i) {
    if (expected[i].lines.empty() || !expected[i].matches(actual[i])) {
      return "expected " + expected[i].text() + ", got " + actual[i].text();
    }
  }
  return "";
}

}  // namespace capstan::laws
