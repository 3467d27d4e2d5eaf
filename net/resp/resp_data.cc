#include "net/resp/resp_data.h"

#include <algorithm>
#include <utility>

#include "core/util/overloaded.h"
#include "datatypes/data_command.h"
#include "datatypes/expiry.h"

namespace capstan::net {
namespace {

void say_data(RespWriter& out, const DataResult& result, DataCommand::Shape shape);

// Lists within the list one behind the other, as version 2 has them.
void say_flat(RespWriter& out, const std::vector<DataResult>& all) {
  std::vector<const DataResult*> flat;
  for (const DataResult& one : all) {
    const auto* within = std::get_if<std::vector<DataResult>>(&one.value);
    if (within == nullptr) flat.push_back(&one);
    for (std::size_t i = 0; within != nullptr && i < within->size(); ++i) {
      flat.push_back(&(*within)[i]);
    }
  }
  out.array(flat.size());
  for (const DataResult* one : flat) say_data(out, *one, DataCommand::Shape::kPlain);
}

void say_data(RespWriter& out, const DataResult& result, DataCommand::Shape shape) {
  std::visit(Overloaded{
                 [&](std::monostate) { out.null(); },
                 [&](std::int64_t number) { out.number(number); },
                 [&](double score) { out.real(score); },
                 [&](const std::string& bytes) { out.bulk(bytes); },
                 [&](const DataWord& word) { out.simple(word.text); },
                 [&](const DataError& problem) { out.error(problem.text); },
                 [&](const std::vector<DataResult>& all) {
                   if (shape == DataCommand::Shape::kPairs && out.version() == 2) {
                     return say_flat(out, all);
                   }
                   const bool scored = shape == DataCommand::Shape::kScored && all.size() > 1 &&
                                       std::holds_alternative<double>(all[1].value);
                   begin_array(out, all.size() / (scored && out.version() == 3 ? 2 : 1), shape);
                   for (std::size_t i = 0; i < all.size(); ++i) {
                     if (scored && out.version() == 3 && i % 2 == 0) out.array(2);
                     say_data(out, all[i], DataCommand::Shape::kPlain);
                   }
                 },
             },
             result.value);
}

// ---- Times to live ------------------------------------------------------------------------------

std::unexpected<std::string> syntax_error() { return resp_error("ERR syntax error"); }

// How clients say when: in seconds or in milliseconds, from now or on the wall clock.
struct Unit {
  std::string_view option;
  std::int64_t ms;
  bool from_now;
};
constexpr Unit kUnits[] = {
    {"ex", 1000, true}, {"px", 1, true}, {"exat", 1000, false}, {"pxat", 1, false}};

const Unit* unit_of(ByteView option) {
  const auto at =
      std::ranges::find_if(kUnits, [&](const Unit& unit) { return is_word(option, unit.option); });
  return at == std::end(kUnits) ? nullptr : at;
}

static_assert(2 * kExpiryMsMax <= kNever);

// Milliseconds, as text. `may_be_over`: what lies in the past ends a key at once.
std::expected<std::string, PlanError> to_ms(const Unit& unit, ByteView text, ByteView command,
                                            bool may_be_over) {
  const auto number = resp_number(text);
  if (!number) return not_a_number();
  const auto lies_within = [&](std::int64_t least_ms, std::int64_t most_ms) {
    return *number >= (may_be_over ? least_ms / unit.ms : 1) && *number <= most_ms / unit.ms;
  };
  if (lies_within(-kExpiryMsMax, kExpiryMsMax)) return std::to_string(*number * unit.ms);
  // Redis refuses only a time that overflows. It adds the current time to a TTL.
  const bool suits_redis = lies_within(INT64_MIN, INT64_MAX - (unit.from_now ? kExpiryMsMax : 0));
  return std::unexpected(
      PlanError("ERR invalid expire time in '" + std::string(command) + "' command",
                suits_redis ? ": the limit is 2^51 ms, or about 71,000 years" : ""));
}

// SET key value [option...] and GETEX key [option...]
Planned plan_with_options(ByteView name, const RespArgs& args) {
  const std::size_t first = name == "set" ? 3 : 2;
  RespArgs own = args;
  own.resize(first);
  const std::string_view stay_option = name == "set" ? "keepttl" : "persist";
  bool stays = false, if_absent = false, if_there = false;
  const Unit* unit = nullptr;
  ByteView amount;  // as in Redis, an option may be repeated, and its last amount counts
  for (std::size_t i = first; i < args.size(); ++i) {
    if (const Unit* given = unit_of(args[i])) {
      if ((unit != nullptr && unit != given) || ++i == args.size()) return syntax_error();
      unit = given;
      amount = args[i];
    } else if (is_word(args[i], stay_option)) {
      stays = true;
    } else if (name == "set" && is_word(args[i], "nx")) {
      if_absent = true;
      own.emplace_back("nx");
    } else if (name == "set" && is_word(args[i], "xx")) {
      if_there = true;
      own.emplace_back("xx");
    } else if (name == "set" && is_word(args[i], "get")) {
      own.emplace_back("get");
    } else {
      return syntax_error();
    }
  }
  if ((if_absent && if_there) || (stays && unit != nullptr)) return syntax_error();
  if (stays) own.emplace_back(stay_option);
  if (unit == nullptr) return data_plan(std::string(name), own);
  auto ms = to_ms(*unit, amount, name, false);
  if (!ms) return std::unexpected(std::move(ms.error()));
  own.emplace_back(unit->from_now ? "px" : "pxat");
  own.emplace_back(*ms);
  return data_plan(std::string(name), own);
}

// EXPIRE and its kin: key, when, [NX | XX | GT | LT]
Planned plan_expire(const Unit& unit, ByteView name, const RespArgs& args) {
  const auto ms = to_ms(unit, args[2], name, true);
  if (!ms) return std::unexpected(ms.error());
  RespArgs own{unit.from_now ? "pexpire" : "pexpireat", args[1], *ms};
  bool nx = false, xx = false, gt = false, lt = false;
  for (const ByteView option : std::span(args).subspan(3)) {
    const std::string_view words[] = {"nx", "xx", "gt", "lt"};
    const auto word = std::ranges::find_if(words, [&](auto one) { return is_word(option, one); });
    if (word == std::end(words)) return resp_error("ERR Unsupported option " + std::string(option));
    nx = nx || *word == "nx";
    xx = xx || *word == "xx";
    gt = gt || *word == "gt";
    lt = lt || *word == "lt";
    own.emplace_back(*word);
  }
  if (nx && (xx || gt || lt)) {
    return resp_error("ERR NX and XX, GT or LT options at the same time are not compatible");
  }
  if (gt && lt) return resp_error("ERR GT and LT options at the same time are not compatible");
  return data_plan(std::string(own.front()), own);
}

// TTL and its kin; -1 and -2 say that there is none, and why.
RespPlan plan_ttl(const Unit& unit, const RespArgs& args) {
  RespPlan plan = data_plan(unit.from_now ? "pttl" : "pexpiretime", args);
  plan.say = [unit_ms = unit.ms](RespWriter& out, TxnResult& txn) {
    const std::int64_t ms =
        std::get<std::int64_t>(std::get<DataResult>(txn.responses.at(0).result).value);
    if (ms < 0) return out.number(ms);
    out.number((ms + unit_ms / 2) / unit_ms);
  };
  return plan;
}

}  // namespace

void begin_array(RespWriter& out, std::size_t items, DataCommand::Shape shape) {
  if (shape == DataCommand::Shape::kMap) return out.map(items / 2);
  shape == DataCommand::Shape::kSet ? out.set(items) : out.array(items);
}

void write_result(RespWriter& out, const DataResult& result, const DataCommand& command) {
  say_data(out, result, command.shape);
}

Planned plan_flag(const RespArgs& args) {
  const bool wins = args.size() == 3 && is_word(args[2], "disablewins");
  if (args.size() > 2 && !wins) return syntax_error();
  return data_plan("flag.get", wins ? RespArgs{args[0], args[1], "disablewins"} : args);
}

Planned plan_zpop(const RespArgs& args) {
  RespPlan plan = data_plan(std::string(find_resp_command(args[0])->name), args);
  if (args.size() == 2) return plan;
  // With a count, RESP3 has one pair for each member.
  plan.say = [](RespWriter& out, TxnResult& txn) {
    say_data(out, std::get<DataResult>(txn.responses.at(0).result), DataCommand::Shape::kScored);
  };
  return plan;
}

RespPlan data_plan(std::string name, const RespArgs& args) {
  RespPlan plan;
  auto& data = plan.add<DataRequest>();
  data.args.assign(args.begin(), args.end());
  data.args[0] = std::move(name);
  const DataCommand::Shape shape = command_of(data)->shape;
  plan.say = [shape](RespWriter& out, TxnResult& txn) {
    say_data(out, std::get<DataResult>(txn.responses.at(0).result), shape);
  };
  return plan;
}

Planned plan_moment(const RespArgs& args) {
  const ByteView name = find_resp_command(args[0])->name;
  if (name == "set" || name == "getex") return plan_with_options(name, args);
  if (name == "setex" || name == "psetex") {
    auto ms = to_ms(kUnits[name == "setex" ? 0 : 1], args[2], name, false);
    if (!ms) return std::unexpected(std::move(ms.error()));
    return data_plan("set", {"set", args[1], args[3], "px", *ms});
  }
  const bool in_ms = name.starts_with('p');
  if (name.ends_with("ttl") || name.ends_with("time")) {
    return plan_ttl(kUnits[(name.ends_with("time") ? 2 : 0) + (in_ms ? 1 : 0)], args);
  }
  return plan_expire(kUnits[(name.ends_with("at") ? 2 : 0) + (in_ms ? 1 : 0)], name, args);
}

}  // namespace capstan::net
