#include "net/script/redis_calls.h"

#include <algorithm>
#include <variant>

#include "core/util/sliced_task.h"
#include "net/resp/resp_channels.h"
#include "net/resp/resp_data.h"
#include "net/resp/resp_scan.h"
#include "net/resp/resp_sets.h"
#include "net/resp/resp_streams.h"

namespace capstan::net::script {
namespace {

constexpr const char* kNotAllowed = "ERR This Redis command is not allowed from script";

// Redis 7.0 lets BLMPOP and BZMPOP return at once, and refuses the other commands that could block.
std::optional<std::string> blocking_error(const RespCommand& command, const RespArgs& args) {
  if (!is_blocking(command) || command.name.ends_with("mpop")) return std::nullopt;
  if (command.plan != plan_stream_read) return kNotAllowed;
  if (const auto read = parse_stream_read(args); !read || !read->waits) return std::nullopt;
  return "ERR " + std::string(args[0]) + " command is not allowed with BLOCK option from scripts";
}

// The fields of INFO that are equal on all members.
std::string constant_info(const RespArgs& args, const KeyspaceOptions& keyspace) {
  const std::string memory = "# Memory\r\nmaxmemory:" + std::to_string(keyspace.quota_bytes()) +
                             "\r\nmaxmemory_policy:" + std::string(to_text(keyspace.policy())) +
                             "\r\n";
  const std::pair<ByteView, ByteView> sections[] = {
      {"server", "# Server\r\nredis_version:7.0.15\r\nredis_mode:standalone\r\n"},
      {"memory", memory},
      {"persistence", "# Persistence\r\nloading:0\r\naof_enabled:1\r\n"},
      {"replication", "# Replication\r\nrole:master\r\nconnected_slaves:0\r\n"},
      {"cluster", "# Cluster\r\ncluster_enabled:0\r\n"}};
  const auto asks_for = [&](ByteView name) {
    return std::ranges::any_of(args, [&](ByteView word) { return is_word(word, name); });
  };
  const bool all =
      args.size() == 1 || asks_for("all") || asks_for("default") || asks_for("everything");
  std::string text;
  for (const auto& [name, fields] : sections) {
    if (all || asks_for(name)) text.append(text.empty() ? "" : "\r\n").append(fields);
  }
  return text;
}

}  // namespace

ByteView RedisCalls::run(const RespArgs& args) {
  reply_.clear();
  RespWriter out(reply_, protocol);
  dispatch(args, out);
  if (out.over_limit()) {
    const std::size_t begin = reply_.find(' ') + 1;
    host_.refuse(Reason::kLimitExceeded, reply_.substr(begin, reply_.find('\r') - begin));
  }
  return reply_;
}

// The script of an older log entry must not know the commands of a later version.
const RespCommand* RedisCalls::find_command(ByteView name) const {
  const RespCommand* command = database_.find_command(name);
  const bool is_new = command != nullptr && command->same_as != nullptr &&
                      command->same_as->since >= ClusterVersion::k5;
  return is_new && !host_.version_5() ? nullptr : command;
}

std::optional<bool> RedisCalls::is_permitted(const RespArgs& args) const {
  const RespCommand* command = args.empty() ? nullptr : find_command(args[0]);
  if (command == nullptr || !command->fits(args.size())) return std::nullopt;
  if (command->name.ends_with("publish")) return !host_.publish_error(args[1]);
  if (command->plan == nullptr)
    return command->first_key == 0 ? true : is_permitted({"get", args[1]});
  Planned plan = database_.plan(*command, args);
  return plan ? std::optional(!host_.permission_error(std::move(plan->ask))) : std::nullopt;
}

void RedisCalls::dispatch(const RespArgs& args, RespWriter& out) {
  if (args.empty()) {
    return out.error("ERR Please specify at least one argument for this redis lib call");
  }
  const RespCommand* command = find_command(args[0]);
  if (command == nullptr) return out.error("ERR Unknown Redis command called from script");
  if (!command->fits(args.size())) {
    return out.error("ERR Wrong number of args calling Redis command from script");
  }
  if (command->same_as != nullptr && !database_.may_translate(args)) {
    return run_data_command(*command->same_as, args, out);
  }
  if (command->plan != nullptr) return run_plan(*command, args, out);
  const std::string_view name = command->name;
  if (name.ends_with("scan")) return scan(args, name == "scan" ? '\0' : name[0], out);
  if (name.ends_with("publish")) return publish(args, out);
  if (name == "ping" && args.size() == 1) return out.simple("PONG");
  if (name == "ping" || name == "echo") return out.bulk(args[1]);
  if (name == "select" && database_.number()) return database_.select(args[1], out);
  if (name == "select" && args[1] == "0") return out.simple("OK");
  if (name == "dbsize" && host_.version_4()) return count_keys(out);
  if (name == "info" && host_.version_4()) {
    return out.bulk(constant_info(args, host_.keyspace().options));
  }
  if (name == "pubsub" && host_.version_4()) return describe_channels(args, out);
  if (name != "time") return out.error(kNotAllowed);
  out.array(2);
  out.bulk(std::to_string(host_.now() / kSecond));
  out.bulk(std::to_string(host_.now() % kSecond));
}

void RedisCalls::fail(const PlanError& error, RespWriter& out) {
  if (error.names_reserved_key) host_.abort(Reason::kInvalid, Database::kReservedKey);
  // The scripts of older log entries must get the error that they got then.
  if (error.limit.empty() || !host_.version_4()) return out.error(error.text);
  out.limit_error(error.message());
}

// Needs no plan, and reuses the memory of the previous command.
void RedisCalls::run_data_command(const DataCommand& command, const RespArgs& args,
                                  RespWriter& out) {
  TxnRequest& txn = host_.command();
  if (only_data_command(txn) == nullptr) txn = {{}, {{DataRequest()}}, {}};
  std::vector<std::string>& words = std::get<DataRequest>(txn.success.front().op).args;
  words.assign(args.begin(), args.end());
  words.front() = command.name;
  const auto result = host_.call();
  // No budget counts spare capacity, and an AP engine keeps the arguments of each write.
  constexpr std::size_t kReusedBytesMax = 1024;
  if (host_.mode() == Mode::kAp ||
      std::ranges::any_of(args, [](ByteView word) { return word.size() > kReusedBytesMax; })) {
    txn.success.clear();
  }
  if (!result) return out.error(result.error());
  write_result(out, std::get<DataResult>((*result)->responses.at(0).result), command);
}

void RedisCalls::execute(RespPlan& plan, RespWriter& out) {
  host_.command() = std::move(plan.ask);
  const auto result = host_.call();
  result ? plan.say(out, **result) : out.error(result.error());
}

void RedisCalls::run_plan(const RespCommand& command, const RespArgs& args, RespWriter& out) {
  if (const auto error = blocking_error(command, args)) return out.error(*error);
  Planned plan = database_.plan(command, args);
  if (!plan) return fail(plan.error(), out);
  if (database_.number()) skip_other_databases(*plan);
  if (command.plan == plan_random) {
    std::get<DataRequest>(plan->ask.success.front().op).args[2] = std::to_string(seeds_.next() / 2);
  } else if (command.plan == plan_stream_report) {
    std::get<DataRequest>(plan->ask.success.front().op).args.back() = report_time(host_.now());
  }
  execute(*plan, out);
}

void RedisCalls::scan(const RespArgs& args, char type, RespWriter& out) {
  Planned plan = plan_scan(args, type, cursors_, database_, host_.version_5());
  if (!plan) return fail(plan.error(), out);
  execute(*plan, out);
}

// A node's key count includes other groups, so members could disagree on it.
void RedisCalls::count_keys(RespWriter& out) {
  std::string keys;
  RespWriter listing(keys, protocol);
  dispatch({"keys", "*"}, listing);
  if (keys.starts_with('*')) keys.front() = ':';
  out.raw(ByteView(keys).substr(0, keys.find('\n') + 1));
}

void RedisCalls::describe_channels(const RespArgs& args, RespWriter& out) {
  if (!channels_) channels_ = ChannelSnapshot::decode(subscriptions_);
  if (!channels_) {
    return out.limit_error(
        "ERR refused: PUBSUB in a script requires a Redis connection, 'PUBSUB' as a quoted string "
        "or in ARGV, and at most 1 MiB of channel names");
  }
  if (lists_channels(args)) {
    constexpr std::size_t kCostPerByte = 16;
    if (!host_.budget().read(kCostPerByte * subscriptions_.size())) return;
    SlicedTask::count_work(subscriptions_.size() / kElementCost);
  }
  write_pubsub(out, args, *channels_);
}

// The number of receivers differs between members, so the script gets 0.
void RedisCalls::publish(const RespArgs& args, RespWriter& out) {
  constexpr std::size_t kBytesMax = std::size_t{1} << 20;
  const ByteView channel = args[1], payload = args[2];
  if (channel.size() > kChannelNameBytesMax || is_sentinel_channel(channel) ||
      is_notification_channel(channel, database_.number() ? kDatabases : 1)) {
    return out.limit_error("ERR refused: the channel name is reserved or too long");
  }
  if (const auto error = host_.publish_error(channel)) return out.error(*error);
  message_bytes_ += kRowCost + channel.size() + payload.size();
  if (message_bytes_ > kBytesMax) {
    return host_.abort(Reason::kLimitExceeded,
                       "refused: the script publishes more than the limit of 1 MiB. Not applied.");
  }
  messages_.emplace_back().value.emplace<std::string>(channel);
  messages_.emplace_back().value.emplace<std::string>(payload);
  out.number(0);
}

}  // namespace capstan::net::script
