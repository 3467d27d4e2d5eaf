#include "cli/redis_translation.h"

#include <cstdint>
#include <utility>
#include <variant>

#include "datatypes/element.h"
#include "net/resp/resp_data.h"
#include "net/resp/resp_pops.h"
#include "net/resp/resp_scripts.h"

namespace capstan::node {
namespace {

constexpr int kTypedProtocol = 3;  // RESP3 distinguishes scores from strings

bool is_eval(ByteView name) { return name == "eval" || name == "eval_ro"; }

// Consumes one reply. A map becomes a list of its keys and values.
DataResult take_resp_reply(ByteView& rest) {
  const auto take = [&rest](std::size_t size) {
    std::string text(rest.substr(0, size));
    rest.remove_prefix(std::min(text.size() + 2, rest.size()));
    return text;
  };
  std::string line = take(rest.find('\r'));
  const char type = line[0];
  line.erase(0, 1);
  const std::int64_t number = net::resp_number(line).value_or(0);
  if (type == '_') return {};
  if (type == '+') return {DataWord{std::move(line)}};
  if (type == '-') return {DataError{std::move(line)}};
  if (type == ':') return {number};
  if (type == '#') return {std::int64_t{line == "t" ? 1 : 0}};
  if (type == '$') return {take(static_cast<std::size_t>(number))};
  if (type == ',') {
    const auto score = score_of(line);
    return score ? DataResult{*score} : DataResult{std::move(line)};
  }
  std::vector<DataResult> items;
  for (std::int64_t i = 0; i < number && !rest.empty(); ++i) {
    items.push_back(take_resp_reply(rest));
    if (type == '%') items.push_back(take_resp_reply(rest));
  }
  return {std::move(items)};
}

// JSON omits RangeResult::holds_collection, so a read of one string also asks for the key's type.
void add_type_query(net::RespPlan& plan) {
  const auto* read = std::get_if<RangeRequest>(&plan.ask.success.front().op);
  if (read == nullptr || plan.ask.success.size() > 1) return;
  plan.ask.success.push_back({DataRequest{{"type", read->range.key}}});
  plan.say = [say = std::move(plan.say)](net::RespWriter& out, TxnResult& txn) mutable {
    const std::string type =
        std::get<DataWord>(std::get<DataResult>(txn.responses.at(1).result).value).text;
    txn.responses.pop_back();
    auto& range = std::get<RangeResult>(txn.responses.front().result);
    if (range.kvs.empty() && type != "none") {
      range.holds_collection =
          type == "string" ? CollectionKind::kHyperLogLog : CollectionKind::kOther;
    }
    say(out, txn);
  };
}

net::Planned plan_of_words(const std::vector<std::string>& words,
                           const std::function<void()>& on_publish) {
  const net::RespArgs args(words.begin(), words.end());
  const net::RespCommand* command = net::find_resp_command(args[0]);
  const bool is_known = command != nullptr && command->fits(args.size());
  if (is_known && command->plan != nullptr) return command->plan(args);
  if (!is_known || !is_eval(args[0])) {
    net::RespPlan unchanged;
    unchanged.add<DataRequest>().args = words;
    return unchanged;
  }
  auto call = net::parse_eval(args);
  if (!call) return net::resp_error(call.error());
  call->read_only = command->kind == net::RespCommand::Kind::kRead;
  call->protocol = kTypedProtocol;
  return net::plan_script(*call, [on_publish](ByteView, ByteView) { on_publish(); });
}

}  // namespace

bool needs_redis_connection(const std::vector<std::string>& words) {
  const net::RespCommand* command = net::find_resp_command(words[0]);
  if (command == nullptr || !command->fits(words.size()) || is_eval(command->name)) return false;
  if (!net::is_blocking(*command)) return command->plan == nullptr;
  const auto pop = net::parse_pop({words.begin(), words.end()});
  return pop && pop->waits;
}

std::expected<RedisTranslation, DataError> translate_redis(
    const std::vector<std::string>& words, const std::function<void()>& on_publish) {
  net::Planned plan = plan_of_words(words, on_publish);
  if (!plan) return std::unexpected(DataError{plan.error().message()});
  add_type_query(*plan);
  RedisTranslation out{std::move(plan->ask)};
  out.request.in_order = true;
  const auto* data = std::get_if<DataRequest>(&out.request.success.front().op);
  if (data != nullptr && data->args == words) return out;
  out.result = [say = std::move(plan->say)](TxnResult& txn) mutable {
    std::string reply;
    net::RespWriter writer(reply, kTypedProtocol);
    say(writer, txn);
    ByteView rest = reply;
    return take_resp_reply(rest);
  };
  return out;
}

}  // namespace capstan::node
