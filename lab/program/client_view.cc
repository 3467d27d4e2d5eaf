#include "lab/program/client_view.h"

#include <algorithm>
#include <cstdlib>
#include <map>
#include <optional>
#include <tuple>
#include <utility>

#include "core/util/check.h"
#include "core/util/escape.h"
#include "datatypes/databases.h"
#include "net/resp/resp_commands.h"

namespace capstan::lab {
namespace {

std::string_view name_in(const Exchange& exchange) {
  return std::string_view(exchange.request).substr(0, exchange.request.find(' '));
}

// `candidates` are ordered by start. Several overlap the request if they were pipelined.
const Exchange* closest_exchange(const std::vector<const Exchange*>& candidates,
                                 const Operation& op, const std::string& command) {
  constexpr std::ptrdiff_t kCandidatesMax = 64;
  const auto distance = [&](const Exchange* one) {
    return std::tuple(!net::is_word(name_in(*one), command), one->writes != op.is_write(),
                      std::abs(one->start - op.start));
  };
  const Exchange* best = nullptr;
  const auto end = std::ranges::upper_bound(candidates, op.end, {}, &Exchange::start);
  for (auto at = end - std::min(end - candidates.begin(), kCandidatesMax); at != end; ++at) {
    if ((*at)->end >= op.start && (best == nullptr || distance(*at) < distance(best))) best = *at;
  }
  return best;
}

}  // namespace

std::string_view client_key(std::string_view stored) {
  return stored.substr(database_prefix(database_of(stored)).size());
}

std::string shown_bytes(std::string_view bytes, std::size_t most) {
  return escape_controls(bytes.substr(0, most)) + (bytes.size() > most ? "..." : "");
}

std::string shown_key(const std::string& stored) {
  const std::string_view key = client_key(stored);
  if (key.empty() || key == std::string_view("\0", 1)) return std::string(kNoKey);
  const std::size_t database = database_of(stored);
  return shown_bytes(key, 200) + (database == 0 ? "" : " in database " + std::to_string(database));
}

ClientView::ClientView(const ProgramRun& run) : history_(run.history) {
  CAPSTAN_ASSERT(history_.entries.size() == history_.commands.size());
  // The key nullopt has all exchanges of the node.
  std::map<std::pair<std::uint32_t, std::optional<std::string_view>>, std::vector<const Exchange*>>
      by_key;
  for (const Exchange& one : run.traffic.exchanges) {
    if (one.uses_data) by_key[{one.node, std::nullopt}].push_back(&one);
    for (const std::string& key : one.keys) by_key[{one.node, key}].push_back(&one);
  }
  for (const Operation& op : history_.entries) {
    // A range and a script without keys name none of the client's.
    const std::string_view key = client_key(op.key);
    const auto at = by_key.find(
        {op.node, key.empty() || !op.value.empty() ? std::nullopt : std::optional(key)});
    exchanges_.push_back(
        at == by_key.end() ? nullptr : closest_exchange(at->second, op, recorded_command(op)));
  }
}

bool ClientView::is_reset(const Operation& op) const {
  const Exchange* exchange = exchange_of(op);
  return (op.is_write() && !op.value.empty()) || (exchange != nullptr && exchange->flushes);
}

std::string ClientView::command_of(const Operation& op) const {
  if (const Exchange* exchange = exchange_of(op)) return std::string(name_in(*exchange));
  const std::string& command = recorded_command(op);
  return command == "list" || command == "scan.keys" ? "a key scan" : command;
}

Exchange ClientView::request_of(const Operation& op) const {
  if (const Exchange* exchange = exchange_of(op)) return *exchange;
  return {.connection = kUnknownConnection,
          .node = op.node,
          .start = op.start,
          .end = op.end,
          .request = command_of(op) + (op.key.empty() ? "" : ' ' + shown_key(op.key)),
          .reply = std::string(capstan::to_text(op.outcome))};
}

}  // namespace capstan::lab
