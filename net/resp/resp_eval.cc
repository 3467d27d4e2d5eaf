// EVAL, EVALSHA and SCRIPT on one Redis connection.
#include <memory>
#include <utility>

#include "datatypes/script_call.h"
#include "net/resp/resp_channel_snapshot.h"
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

}  // namespace

void RespSession::eval(const RespArgs& args, bool by_digest, Kind kind) {
  ScriptCache& cache = script_cache(context());
  const CachedScript cached = by_digest ? cache.find(args[1]) : nullptr;
  std::optional<Refusal> refusal;
  if (cached == nullptr) {
    refusal = context().handler.denied(caller(token_), StatusRequest{.needs_login = true});
  }
  // The engine of a witness refuses a script like any other command, and names the data members.
  if (refusal && refusal->reason != Reason::kWitness) return refuse(*std::move(refusal));
  auto call = parse_eval(args, cached, by_digest && !refusal);
  if (!call) return fail(args, std::string(call.error()));
  if (!by_digest && !refusal) call->shared = cache.add(call->source);
  call->read_only = kind == Kind::kRead;
  call->protocol = version_;
  call->database = database().number();
  std::string subscriptions;
  if (call->database && may_call_pubsub(*call)) {
    subscriptions = ChannelSnapshot::encode(broker(), [this](ByteView channel) {
      return !check_receive(context().handler, caller(token_), channel);
    });
    call->subscriptions = subscriptions;
  }
  RespPlan plan = plan_script(*call, [this](ByteView channel, ByteView payload) {
    if (!check_publish(context().handler, caller(token_), channel))
      broker().publish(channel, payload);
  });
  if (auto error = place_script(plan)) return fail(args, *std::move(error));
  if (!in_multi()) return run_plan(std::move(plan), kind);
  // A transaction counts each script once.
  RespArgs counted = args;
  const bool is_new = !call->shared || transaction_.add_script(*call->shared);
  counted[1] = is_new ? call->source : ByteView(call->shared->digest);
  transaction_.charge(subscriptions.size());
  queue(std::move(plan), kind, counted);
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
    error ? out.error(*error) : out.bulk(cache.add(args[2])->digest);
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
  const std::size_t bytes = reply.size();
  run_local(args, [reply = std::move(reply)](RespWriter& later) { later.raw(reply); }, bytes);
}

}  // namespace capstan::net
