#include "net/resp/resp_ttl.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <span>
#include <string_view>
#include <utility>
#include <variant>

#include "datatypes/expiry.h"
#include "net/resp/resp_data.h"

namespace capstan::net {
namespace {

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

using Translated = std::expected<void, PlanError>;

// SET key value [option...] and GETEX key [option...]
Translated translate_options(ByteView name, const RespArgs& args, TtlWrite& out) {
  const std::size_t first = name == "set" ? 3 : 2;
  RespArgs& own = out.args;
  own.assign(args.begin(), args.begin() + static_cast<std::ptrdiff_t>(first));
  own[0] = name;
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
  if (unit == nullptr) return {};
  auto ms = to_ms(*unit, amount, name, false);
  if (!ms) return std::unexpected(std::move(ms.error()));
  own.emplace_back(unit->from_now ? "px" : "pxat");
  own.emplace_back(out.ms = *std::move(ms));
  return {};
}

// EXPIRE and its kin: key, when, [NX | XX | GT | LT]
Translated translate_expire(const Unit& unit, ByteView name, const RespArgs& args, TtlWrite& out) {
  auto ms = to_ms(unit, args[2], name, true);
  if (!ms) return std::unexpected(ms.error());
  RespArgs& own = out.args;
  own = {unit.from_now ? "pexpire" : "pexpireat", args[1], out.ms = *std::move(ms)};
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
  return {};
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

Translated translate_ttl_write(ByteView name, const RespArgs& args, TtlWrite& out) {
  if (name == "set" || name == "getex") return translate_options(name, args, out);
  if (name == "setex" || name == "psetex") {
    auto ms = to_ms(kUnits[name == "setex" ? 0 : 1], args[2], name, false);
    if (!ms) return std::unexpected(std::move(ms.error()));
    out.args = {"set", args[1], args[3], "px", out.ms = *std::move(ms)};
    return {};
  }
  const Unit& unit = kUnits[(name.ends_with("at") ? 2 : 0) + (name.starts_with('p') ? 1 : 0)];
  return translate_expire(unit, name, args, out);
}

Planned plan_moment(const RespArgs& args) {
  const ByteView name = find_resp_command(args[0])->name;
  if (name.ends_with("ttl") || name.ends_with("time")) {
    const std::size_t unit = (name.ends_with("time") ? 2 : 0) + (name.starts_with('p') ? 1 : 0);
    return plan_ttl(kUnits[unit], args);
  }
  TtlWrite write;
  if (Translated done = translate_ttl_write(name, args, write); !done) {
    return std::unexpected(std::move(done.error()));
  }
  return data_plan(std::string(write.args[0]), write.args);
}

}  // namespace capstan::net
