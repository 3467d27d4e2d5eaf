#include "tests/sim/script_users.h"

#include <algorithm>
#include <variant>

#include "core/util/hash.h"
#include "datatypes/script_call.h"

namespace capstan::sim {
namespace {

// Some calls are suspended between their writes, and some exceed the call depth there.
constexpr ByteView kTakeTicket = R"(
  local ticket = redis.call('hincrby', KEYS[1], 'next', 1)
  local function recurse() return 1 + recurse() end
  local luck = math.random(100)
  if luck == 1 then recurse() elseif luck < 6 then for _ = 1, 200000 do end end
  if ARGV[2] == 'cp' then
    if ticket == 1 then redis.call('xgroup', 'create', KEYS[2], 'g', '$', 'mkstream') end
    local id = redis.call('xadd', KEYS[2], 'maxlen', 5, '*', 'ticket', ticket)
    local read = redis.call('xreadgroup', 'group', 'g', 'c', 'streams', KEYS[2], '>')[1][2]
    assert(#read == 1 and read[1][1] == id and redis.call('xack', KEYS[2], 'g', id) == 1)
  end
  redis.call('hset', KEYS[1], ARGV[1], redis.call('time')[2] .. luck .. tostring({}))
  return ticket)";
constexpr ByteView kTicketBalance =
    "return (redis.call('hget', KEYS[1], 'next') or -1) + 1 - redis.call('hlen', KEYS[1])";
constexpr ByteView kEmptyKey = "assert(redis.pcall('get', '') == false) return 0";
constexpr ByteView kTicketOwners =
    "return ' ' .. table.concat(redis.call('hkeys', KEYS[1]), ' ') .. ' '";

}  // namespace

TxnRequest ScriptUsers::request(ByteView source, const std::string& argument, bool read_only) {
  // Variants keep new scripts arriving throughout the faults.
  const std::string variant = std::string(source) + " -- " + std::to_string(calls_.size() / 16);
  const auto shared =
      std::make_shared<const SharedScript>(SharedScript{std::to_string(xxh3(variant)), variant});
  const ScriptCall call{.source = shared->source,
                        .shared = shared,
                        .keys = {"script-tickets", "script-stream"},
                        .arguments = {argument, to_text(cluster_.options.mode)},
                        .read_only = read_only,
                        .seed = rng_.next()};
  TxnRequest txn;
  txn.in_order = true;
  txn.success.push_back({call.request()});
  return txn;
}

// The reply in RESP, if the request has succeeded.
std::optional<std::string> ScriptUsers::result_of(const Reply& reply) {
  const auto* txn = std::get_if<TxnResult>(&reply.body);
  if (txn == nullptr || txn->responses.empty() || reply.outcome > Outcome::kOkLocal) return {};
  const auto& result = std::get<DataResult>(txn->responses.front().result).value;
  const auto* error = std::get_if<DataError>(&result);
  std::string text =
      error != nullptr ? '-' + error->text
                       : std::get<std::string>(std::get<std::vector<DataResult>>(result)[0].value);
  if (!text.starts_with('-')) return text;
  cluster_.world.fail("scripts", text);
  return {};
}

void ScriptUsers::start() {
  if (cluster_.options.scripts) step();
}

void ScriptUsers::step() {
  if (cluster_.world.now() >= cluster_.options.chaos) return;
  cluster_.world.after(rng_.between(0, 50 * kMillisecond), [this] { step(); });
  SimNode& node = cluster_.any_node(rng_);
  if (!node.running()) return;
  if (!is_cp() && !node.machine()->rules().own().scripts && rng_.chance(0.7)) {
    node.submit(KeyspaceRequest{.action = KeyspaceRequest::Action::kConfigure,
                                .rule = {.scripts = ScriptRule::kWrite}},
                [](const Reply&) {});
  } else if (rng_.chance(0.6)) {
    take_ticket(node);
  } else {
    node.submit(request(kTicketBalance, "", true),
                [this](const Reply& reply) { check_balance(reply); });
    if (calls_.size() % 8 == 0 && node.machine()->versions().active >= ClusterVersion::k5) {
      node.submit(request(kEmptyKey, "", true), [this](const Reply& reply) { result_of(reply); });
    }
  }
}

void ScriptUsers::take_ticket(SimNode& node) {
  const TxnRequest take = request(kTakeTicket, std::to_string(calls_.size()), false);
  Call& call = calls_.emplace_back(node.number(), cluster_.world.now());
  node.submit(take, [this, &call, earlier = highest_ticket_](const Reply& reply) {
    call.failed = reply.outcome == Outcome::kFailed;
    const std::optional<std::string> result = result_of(reply);
    if (!result) return;
    call.acknowledged = true;
    cluster_.counters.add("scripts applied");
    const std::int64_t ticket = std::stoll(result->substr(1));
    if (is_cp() && ticket <= earlier) cluster_.world.fail("scripts", "a ticket is out of order");
    highest_ticket_ = std::max(highest_ticket_, ticket);
  });
}

// A salvage restores the rows of a transaction one by one.
void ScriptUsers::check_balance(const Reply& reply) {
  const std::optional<std::string> result = result_of(reply);
  if (!result || *result == ":0\r\n") return;
  const auto is_altered = [this](const Call& call) {
    return !call.failed && cluster_.faults->may_have_altered(call.node, call.start);
  };
  if (!is_cp() && std::ranges::any_of(calls_, is_altered)) return;
  cluster_.world.fail("scripts", "tickets and records differ by " + result->substr(1));
}

void ScriptUsers::verify(const std::vector<int>& members) {
  if (cluster_.world.failed() || std::ranges::none_of(calls_, &Call::acknowledged)) return;
  const auto before_read = calls_;  // a call can still be open
  // A read can wait a second for an expiry, so a retry must not discard the earlier attempts.
  const auto read = std::make_shared<std::optional<std::string>>();
  for (int attempt = 0; attempt < 10 && !*read; ++attempt) {
    if (attempt > 0) cluster_.wait(500 * kMillisecond);
    const auto is_answered = std::make_shared<bool>();
    cluster_.node(members.front())
        .submit(request(kTicketOwners, "", true), [this, read, is_answered](const Reply& reply) {
          *is_answered = true;
          if (!*read) *read = result_of(reply);
        });
    cluster_.within(kSecond, [&] { return *is_answered || read->has_value(); });
  }
  const std::optional<std::string>& owners = *read;
  if (!owners) return cluster_.world.fail("scripts", "the records were not read");
  for (std::size_t i = 0; i < calls_.size(); ++i) {
    const Call& call = calls_[i];
    const bool is_durable = is_cp() || !cluster_.faults->may_have_lost(call.node, call.start);
    const std::string name = ' ' + std::to_string(i) + ' ';
    if (owners->contains(name) ? call.failed : before_read[i].acknowledged && is_durable) {
      return cluster_.world.fail("scripts",
                                 "the record of call" + name + "contradicts its outcome");
    }
  }
}

}  // namespace capstan::sim
