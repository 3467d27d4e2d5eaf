// EVAL, EVALSHA and SCRIPT on one Redis connection.
#include <memory>
#include <random>
#include <utility>
#include <variant>

#include "core/util/random.h"
#include "datatypes/script_call.h"
#include "net/io/uv_loop.h"
#include "net/resp/resp_channels.h"
#include "net/resp/resp_flush.h"
#include "net/resp/resp_scripts.h"
#include "net/resp/resp_session.h"

namespace capstan::net {
namespace {

ScriptCache& script_cache(DoorContext& door) {
  if (!door.scripts) door.scripts = std::make_shared<ScriptCache>();
  return *door.scripts;
}

std::expected<ScriptCall, std::string> parse_eval(const RespArgs& args, const std::string* cached,
                                                  bool by_digest) {
  static thread_local Rng seeds{std::uint64_t{std::random_device{}()} << 32 |
                                std::random_device{}()};
  const auto count = resp_number(args[2]);
  if (!count) return not_a_number();
  if (*count < 0) return resp_error("ERR Number of keys can't be negative");
  if (*count > std::ssize(args) - 3) {
    return resp_error("ERR Number of keys can't be greater than number of args");
  }
  if (by_digest && cached == nullptr) {
    return resp_error("NOSCRIPT No matching script. Please use EVAL.");
  }
  const ByteView source = by_digest ? *cached : args[1];
  const auto keys = args.begin() + 3;
  return ScriptCall{.source = source,
                    .keys = {keys, keys + *count},
                    .arguments = {keys + *count, args.end()},
                    .seed = seeds.next(),
                    .received = Loop::clock().wall};
}

}  // namespace

void RespSession::eval(const RespArgs& args, bool by_digest, Kind kind) {
  ScriptCache& cache = script_cache(context());
  const std::string* const cached = by_digest ? cache.find(args[1]) : nullptr;
  if (cached == nullptr) {
    auto refusal = context().handler.denied(caller(token_), StatusRequest{.needs_login = true});
    if (refusal) return refuse(*std::move(refusal));
  }
  auto call = parse_eval(args, cached, by_digest);
  if (!call) return run_local(args, [text = call.error()](RespWriter& out) { out.error(text); });
  if (!by_digest) cache.add(call->source);
  call->read_only = kind == Kind::kRead;
  call->protocol = version_;
  RespPlan plan;
  plan.ask.success.push_back({call->request()});
  plan.say = [this](RespWriter& out, TxnResult& txn) {
    const auto& result = std::get<DataResult>(txn.responses.at(0).result);
    if (const auto* error = std::get_if<DataError>(&result.value)) return out.error(error->text);
    const auto& parts = std::get<std::vector<DataResult>>(result.value);
    const auto part = [&](std::size_t i) -> ByteView {
      return std::get<std::string>(parts.at(i).value);
    };
    out.raw(part(0));
    for (std::size_t i = 1; i < parts.size(); i += 2) {
      if (check_publish(context().handler, caller(token_), part(i))) continue;
      broker().publish(part(i), part(i + 1));
    }
  };
  if (!multi_) return run_plan(std::move(plan), kind);
  if (by_digest) queued_bytes_ += call->source.size();
  queue(std::move(plan), kind, args);
}

void RespSession::script(const RespArgs& args) {
  const bool flushes = is_word(args[1], "flush");
  const RequestBody needed =
      flushes ? RequestBody(HashRequest{}) : StatusRequest{.needs_login = true};
  if (auto refusal = context().handler.denied(caller(token_), needed)) {
    return refuse(*std::move(refusal));
  }
  ScriptCache& cache = script_cache(context());
  std::string reply;
  RespWriter out(reply, version_);
  if (is_word(args[1], "load") && args.size() == 3) {
    const auto check = context().options.check_script;
    const auto error = check != nullptr ? check(args[2]) : std::nullopt;
    error ? out.error(*error) : out.bulk(cache.add(args[2]));
  } else if (is_word(args[1], "exists") && args.size() > 2) {
    out.array(args.size() - 2);
    for (const ByteView each : std::span(args).subspan(2)) out.number(cache.find(each) ? 1 : 0);
  } else if (flushes && is_valid_flush({args.begin() + 1, args.end()})) {
    context().scripts.reset();
    out.simple("OK");
  } else if (is_word(args[1], "kill") && args.size() == 2) {
    out.error("NOTBUSY No scripts in execution right now.");
  } else {
    return reject("ERR SCRIPT supports only LOAD script, EXISTS sha1..., FLUSH and KILL");
  }
  run_local(args, [reply = std::move(reply)](RespWriter& later) { later.raw(reply); });
}

}  // namespace capstan::net
