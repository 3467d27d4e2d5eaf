#include "net/resp/resp_pops.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstddef>
#include <optional>
#include <string_view>
#include <utility>
#include <variant>

#include "datatypes/data_command.h"
#include "datatypes/data_elements.h"
#include "datatypes/element.h"
#include "net/resp/resp_data.h"
#include "net/resp/resp_streams.h"

namespace capstan::net {
namespace {
namespace pops {

using Parsed = std::expected<PopCommand, std::string>;

std::expected<Micros, std::string> parse_timeout(ByteView text) {
  const std::optional<double> seconds = score_of(std::string(text));
  if (!seconds) return resp_error("ERR timeout is not a float or out of range");
  const double ms = std::ceil(*seconds * 1000);
  if (ms < 0) return resp_error("ERR timeout is negative");
  if (ms >= 0x1p63) return resp_error("ERR timeout is out of range");
  constexpr double kCenturyMs = 100.0 * 365 * 86'400'000;
  return static_cast<Micros>(std::min(ms, kCenturyMs)) * kMillisecond;
}

bool is_end(ByteView word) { return is_word(word, "left") || is_word(word, "right"); }

// numkeys key... LEFT|RIGHT|MIN|MAX [COUNT count]
Parsed parse_multi_pop(std::span<const ByteView> args, bool sorted_set) {
  const auto keys = data::integer(std::string(args[0]));
  if (!keys || *keys <= 0) return resp_error("ERR numkeys should be greater than 0");
  if (std::cmp_greater_equal(*keys, args.size() - 1)) return resp_error("ERR syntax error");
  const auto sources = args.subspan(1, static_cast<std::size_t>(*keys));
  const ByteView end = args[1 + sources.size()];
  if (sorted_set ? !is_word(end, "min") && !is_word(end, "max") : !is_end(end)) {
    return resp_error("ERR syntax error");
  }
  auto options = args.subspan(2 + sources.size());
  std::string count = "1";
  if (options.size() >= 2 && is_word(options[0], "count")) {
    count = options[1];
    if (data::integer(count).value_or(0) <= 0) {
      return resp_error("ERR count should be greater than 0");
    }
    options = options.subspan(2);
  }
  if (!options.empty()) return resp_error("ERR syntax error");
  return PopCommand{{sorted_set ? "zmpop" : "lmpop", std::string(end), count},
                    {sources.begin(), sources.end()},
                    {},
                    sorted_set,
                    PopCommand::Format::kNested};
}

// `args` lacks the command's name and its timeout.
Parsed parse_without_timeout(std::string_view name, std::span<const ByteView> args) {
  const bool sorted_set = name.contains('z');
  if (name.ends_with("mpop")) return parse_multi_pop(args, sorted_set);
  if (name == "blmove" || name == "brpoplpush") {
    const ByteView from = name == "blmove" ? args[2] : "right";
    const ByteView to = name == "blmove" ? args[3] : "left";
    if (!is_end(from) || !is_end(to)) return resp_error("ERR syntax error");
    return PopCommand{{"lmove"},
                      {std::string(args[0])},
                      {std::string(args[1]), std::string(from), std::string(to)},
                      false,
                      PopCommand::Format::kElement};
  }
  const std::string end(sorted_set        ? name.substr(name.size() - 3)
                        : name == "blpop" ? "left"
                                          : "right");
  return PopCommand{
      {sorted_set ? "zmpop" : "lmpop", end, "1"}, {args.begin(), args.end()}, {}, sorted_set};
}

Planned plan_pop(const RespArgs& args) {
  Parsed pop = parse_pop(args);
  if (!pop) return std::unexpected(std::move(pop.error()));
  RespPlan plan;
  plan.ask = pop->request();
  pop->keys.clear();
  plan.say = [pop = *std::move(pop)](RespWriter& out, TxnResult& txn) {
    pop.write_reply(out, std::get<DataResult>(txn.responses.at(0).result));
  };
  return plan;
}

// LPOP and RPOP with a count reply to a missing key with a null array.
Planned plan_list_pop(const RespArgs& args) {
  RespPlan plan = data_plan(std::string(find_resp_command(args[0])->name), args);
  if (args.size() == 2) return plan;
  plan.say = [say = std::move(plan.say)](RespWriter& out, TxnResult& txn) mutable {
    const auto& result = std::get<DataResult>(txn.responses.at(0).result);
    std::holds_alternative<std::monostate>(result.value) ? out.null_array() : say(out, txn);
  };
  return plan;
}

// Appends the strings and scores of a result, however they are nested.
void flatten(const DataResult& result, std::vector<const DataResult*>& out) {
  const auto* all = std::get_if<std::vector<DataResult>>(&result.value);
  if (all == nullptr) return out.push_back(&result);
  for (const DataResult& one : *all) flatten(one, out);
}

constexpr auto kWrite = RespCommand::Kind::kWrite;
constexpr std::array kTable = std::to_array<RespCommand>({
    {"blmove", 6, kWrite, 1, 2, 1, plan_pop},
    {"blmpop", -5, kWrite, 0, 0, 0, plan_pop},
    {"blpop", -3, kWrite, 1, -2, 1, plan_pop},
    {"brpop", -3, kWrite, 1, -2, 1, plan_pop},
    {"brpoplpush", 4, kWrite, 1, 2, 1, plan_pop},
    {"bzmpop", -5, kWrite, 0, 0, 0, plan_pop},
    {"bzpopmax", -3, kWrite, 1, -2, 1, plan_pop},
    {"bzpopmin", -3, kWrite, 1, -2, 1, plan_pop},
    {"lmpop", -4, kWrite, 0, 0, 0, plan_pop},
    {"lpop", -2, kWrite, 1, 1, 1, plan_list_pop},
    {"rpop", -2, kWrite, 1, 1, 1, plan_list_pop},
    {"zmpop", -4, kWrite, 0, 0, 0, plan_pop},
});

}  // namespace pops
}  // namespace

RequestOp PopCommand::pop_from(std::span<const std::string> sources) const {
  DataRequest data{before_keys};
  if (format == Format::kStreams) {
    for (std::size_t i = 0; i < keys.size(); ++i) {
      data.args.insert(data.args.end(), {keys[i], after_keys[i]});
    }
    return {std::move(data)};
  }
  data.args.insert(data.args.end(), sources.begin(), sources.end());
  data.args.insert(data.args.end(), after_keys.begin(), after_keys.end());
  return {std::move(data)};
}

RequestOp PopCommand::size_of(const std::string& key) const {
  return {DataRequest{{sorted_set ? "zcard" : "llen", key}}};
}

TxnRequest PopCommand::request() const {
  TxnRequest txn;
  txn.in_order = true;
  txn.success.push_back(pop_from(keys));
  return txn;
}

void PopCommand::enable_redelivery(Micros after) {
  if (before_keys.front() != "lmpop") return;
  before_keys.front() = "redelivery.pop";
  before_keys.push_back(std::to_string(after / kMillisecond));
}

std::optional<DataRequest> PopCommand::undo(const DataResult& result) const {
  if (redelivers()) return std::nullopt;  // the leader returns them
  std::vector<const DataResult*> parts;
  pops::flatten(result, parts);
  if (parts.size() < 2) return std::nullopt;
  const char* const push = is_word(before_keys[1], "left") ? "lpush" : "rpush";
  DataRequest out{{sorted_set ? "zadd" : push, std::get<std::string>(parts[0]->value)}};
  if (sorted_set) out.args.emplace_back("nx");
  // In reverse, each score also precedes its member.
  for (std::size_t i = parts.size() - 1; i > 0; --i) {
    const auto* score = std::get_if<double>(&parts[i]->value);
    out.args.push_back(score != nullptr ? score_text(*score)
                                        : std::get<std::string>(parts[i]->value));
  }
  return out;
}

void PopCommand::write_reply(RespWriter& out, const DataResult& result) const {
  if (format == Format::kStreams) return write_stream_read(out, result);
  if (const auto* error = std::get_if<DataError>(&result.value)) return out.error(error->text);
  if (std::holds_alternative<std::monostate>(result.value)) {
    return format == Format::kElement ? out.null() : out.null_array();
  }
  std::vector<const DataResult*> parts;
  pops::flatten(result, parts);
  const DataCommand& command = *find_data_command(before_keys[0]);
  if (format == Format::kFlat) out.array(parts.size());
  if (format == Format::kNested) out.array(2);
  for (std::size_t i = 0; i < parts.size(); ++i) {
    if (format == Format::kNested && i == 1) out.array((parts.size() - 1) / (sorted_set ? 2 : 1));
    if (format == Format::kNested && sorted_set && i % 2 == 1) out.array(2);
    write_result(out, *parts[i], command);
  }
}

std::span<const RespCommand> pop_commands() { return pops::kTable; }

bool is_blocking(const RespCommand& command) {
  return command.plan == plan_stream_read ||
         (command.plan == pops::plan_pop && command.name.starts_with('b'));
}

std::expected<PopCommand, std::string> parse_pop(const RespArgs& args) {
  const RespCommand& command = *find_resp_command(args[0]);
  if (command.plan == plan_stream_read) return parse_stream_read(args);
  const auto rest = std::span(args).subspan(1);
  if (!is_blocking(command)) return pops::parse_without_timeout(command.name, rest);
  const bool timeout_first = command.name.ends_with("mpop");
  pops::Parsed pop = pops::parse_without_timeout(
      command.name, timeout_first ? rest.subspan(1) : rest.first(rest.size() - 1));
  if (!pop) return pop;
  const auto timeout = pops::parse_timeout(timeout_first ? rest.front() : rest.back());
  if (!timeout) return std::unexpected(timeout.error());
  pop->timeout = *timeout;
  return pop;
}

}  // namespace capstan::net
