#include "net/resp/resp_flush.h"

#include <string>
#include <utility>
#include <variant>

#include "core/api/keyspace.h"
#include "engine/router.h"

namespace capstan::net {

bool is_valid_flush(const RespArgs& args) {
  return args.size() == 1 ||
         (args.size() == 2 && (is_word(args[1], "sync") || is_word(args[1], "async")));
}

std::optional<RequestBody> FlushSteps::operator()(Reply& reply) {
  if (const auto* keyspaces = std::get_if<KeyspacesResult>(&reply.body)) {
    KeyspaceRules rules;
    for (const KeyspaceRule& rule : keyspaces->rules) rules.set(rule);
    const std::string zero(1, '\0');
    std::vector<RangePart> parts = parts_of(rules, {zero, zero});
    parts.back().range.end.clear();
    for (const RangePart& part : parts) {
      for (KeyRange& range : database_.parts_of(part.range)) remaining_.push_back(std::move(range));
    }
  } else {
    auto& result = std::get<DataResult>(std::get<TxnResult>(reply.body).responses.at(0).result);
    if (auto* next = std::get_if<std::string>(&result.value)) {
      remaining_.front().key = std::move(*next);
    } else {
      remaining_.pop_front();
    }
  }
  if (remaining_.empty()) return std::nullopt;
  TxnRequest step;
  step.in_order = true;
  step.success.push_back({DataRequest{{"flush", remaining_.front().key, remaining_.front().end}}});
  return step;
}

}  // namespace capstan::net
