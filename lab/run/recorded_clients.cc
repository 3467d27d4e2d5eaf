#include "lab/run/recorded_clients.h"

#include <algorithm>
#include <utility>

#include "lab/check/additions.h"
#include "lab/check/elements.h"

namespace capstan::lab {

namespace {

// One after the other. With `stale` the node's own state is read, whatever it may promise.
TxnRequest all_of(const DataCommands& commands, bool stale) {
  TxnRequest txn;
  txn.in_order = true;
  if (stale) {
    RangeRequest own;
    own.range.key = "k";
    own.serializable = own.count_only = true;
    txn.success.push_back({std::move(own)});
  }
  for (const auto& args : commands) txn.success.emplace_back().op = DataRequest{args};
  return txn;
}

bool is_plain(ValueType type) {
  return type == ValueType::kRegister || type == ValueType::kCounter || type == ValueType::kFloat;
}

// A float counter grows by 0.5, and is recorded as a count. Any other text counts as -1, which
// fails the checks.
std::string recorded_value(ValueType type, std::string value) {
  if (type != ValueType::kFloat) return value;
  const std::int64_t whole = number_in(value);
  if (value == std::to_string(whole)) return std::to_string(2 * whole);
  return value == std::to_string(whole) + ".5" ? std::to_string(2 * whole + 1) : "-1";
}

const DataError* error_in(const ClientReply& reply) {
  return reply.data.empty() ? nullptr : std::get_if<DataError>(&reply.data.front().value);
}

}  // namespace

TxnRequest single_command(std::vector<std::string> args) {
  TxnRequest txn;
  txn.in_order = true;
  txn.success.emplace_back().op = DataRequest{std::move(args)};
  return txn;
}

std::vector<std::string> read_command(ValueType type, const std::string& key) {
  if (type == ValueType::kSet) return {"smembers", key};
  if (type == ValueType::kList) return {"lrange", key, "0", "-1"};
  return {type == ValueType::kSiblings ? "mv.get" : "bounded.get", key};
}

std::optional<std::string> content_of(ValueType type, const DataResult& read) {
  const auto* all = std::get_if<std::vector<DataResult>>(&read.value);
  if (all == nullptr || all->empty()) return std::nullopt;
  if (type == ValueType::kBounded) {  // what is there, and what of it can be taken here
    const auto* number = std::get_if<std::int64_t>(&all->front().value);
    return number == nullptr ? std::nullopt : std::optional(std::to_string(*number));
  }
  std::vector<std::string> values;
  for (const DataResult& one : *all) {
    if (const auto* text = std::get_if<std::string>(&one.value)) values.push_back(*text);
  }
  if (type == ValueType::kSiblings) values.erase(values.begin());  // the context
  return content_of(std::move(values));
}

RecordedClients::RecordedClients(std::uint32_t nodes, Ask ask, std::function<Micros()> clock)
    : ask_(std::move(ask)), clock_(std::move(clock)), idle_clients_(nodes) {}

std::uint32_t RecordedClients::take_client(std::uint32_t node) {
  std::vector<std::uint32_t>& idle = idle_clients_[node];
  if (idle.empty()) return ++clients_;
  const std::uint32_t client = idle.back();
  idle.pop_back();
  return client;
}

void RecordedClients::begin(const PlannedOperation& planned) {
  const std::size_t index = recorder_.begin({});
  Operation& op = recorder_[index];
  op.client = take_client(planned.node);
  op.node = planned.node;
  op.kind = planned.kind;
  op.key = planned.key;
  op.value = planned.value;
  op.start = clock_();
  ++open_;
  if (op.is_write()) keys_.insert(op.key);
  if (op.kind == OpKind::kInsert && type_ == ValueType::kSiblings) return insert_beside(index);
  RequestBody body;
  if (op.kind == OpKind::kPut) {
    // The reply names what it replaced: evidence for the accounts.
    body = PutRequest{.key = op.key, .value = op.value, .prev_kv = true};
  } else if (op.kind == OpKind::kAdd && type_ == ValueType::kFloat) {
    body = single_command({"incrbyfloat", op.key, "0.5"});
  } else if (op.kind == OpKind::kAdd) {
    body = single_command({"incrby", op.key, "1"});
  } else if (op.kind == OpKind::kTake) {
    body = single_command({"bounded.take", op.key, "1"});
  } else if (op.kind == OpKind::kInsert) {
    body = single_command({type_ == ValueType::kList ? "rpush" : "sadd", op.key, op.value});
  } else if (op.kind == OpKind::kDelete) {
    body = DeleteRangeRequest{.range = {op.key, ""}, .prev_kv = true};
  } else if (is_plain(type_)) {
    body = RangeRequest{.range = {op.key, ""}};
  } else {
    body = single_command(read_command(type_, op.key));
  }
  send(index, std::move(body));
}

// Registers are checked by their values, and the other types by their positions.
void RecordedClients::send(std::size_t index, RequestBody body) {
  ClientRequest request(std::move(body));
  if (type_ != ValueType::kRegister) request.ask_for_position(mode_);
  ask_(recorder_[index].node, std::move(request), kClientPatience,
       [this, index](const ClientReply& reply) { answered(index, reply); });
}

// In place of what its client reads first.
void RecordedClients::insert_beside(std::size_t index) {
  const std::uint32_t node = recorder_[index].node;
  ask_(node, single_command(read_command(type_, recorder_[index].key)), kClientPatience,
       [this, index](ClientReply seen) {
         if (!seen.acknowledged() || seen.data.empty()) {
           seen.outcome = Outcome::kFailed;  // nothing was written
           return answered(index, seen);
         }
         Operation& op = recorder_[index];
         std::vector<std::string> args{"mv.set", op.key, op.value};
         op.saw_previous = true;
         op.previous = content_of(type_, seen.data.front());
         if (op.previous) {
           const auto& all = std::get<std::vector<DataResult>>(seen.data.front().value);
           args.push_back(std::get<std::string>(all.front().value));
         }
         send(index, single_command(args));
       });
}

void RecordedClients::answered(std::size_t index, const ClientReply& reply) {
  Operation& op = recorder_[index];
  --open_;
  recorder_.end(index, reply, clock_());
  if (op.acknowledged() && error_in(reply) != nullptr) {
    op.outcome = Outcome::kFailed;
    op.reason = Reason::kInvalid;  // not enough is there, or not surely
  }
  if (op.outcome != Outcome::kUnknown) idle_clients_[op.node].push_back(op.client);
  // A session ends with its connection: a crash can lose an unacknowledged write that it has read.
  if (op.reason == Reason::kUnreachable) idle_clients_[op.node].clear();
  if (op.acknowledged()) {
    std::optional<std::string> seen;
    if (!reply.kvs.empty()) seen = recorded_value(type_, reply.kvs.front().value);
    if (op.kind == OpKind::kGet) {
      op.read = reply.data.empty() ? std::move(seen) : content_of(type_, reply.data.front());
    } else if (op.kind == OpKind::kPut || op.kind == OpKind::kDelete) {
      op.saw_previous = true;
      op.previous = std::move(seen);
    }
  }
  if (on_answer) on_answer(op);
}

void RecordedClients::forget() {
  recorder_ = {};
  keys_.clear();
}

void RecordedClients::run(std::uint32_t node, const DataCommands& commands, bool stale,
                          Micros patience,
                          std::function<void(const std::optional<std::vector<DataResult>>&)> done) {
  ask_(node, all_of(commands, stale), patience,
       [done = std::move(done), count = commands.size()](ClientReply reply) {
         done(reply.acknowledged() && reply.data.size() == count
                  ? std::optional(std::move(reply.data))
                  : std::nullopt);
       });
}

void RecordedClients::dump(std::uint32_t node, bool stale,
                           std::function<void(std::unique_ptr<Dump>)> done) {
  if (!is_plain(type_)) {
    DataCommands reads;
    for (const std::string& key : keys_) reads.push_back(read_command(type_, key));
    return run(node, reads, stale, kSecond,
               [keys = keys_, type = type_, done = std::move(done)](const auto& said) {
                 if (!said) return done(nullptr);
                 auto dump = std::make_unique<Dump>();
                 for (std::size_t i = 0; const std::string& key : keys) {
                   if (auto content = content_of(type, (*said)[i++])) {
                     dump->emplace_hint(dump->end(), key, Stored{*std::move(content)});
                   }
                 }
                 done(std::move(dump));
               });
  }
  RangeRequest request;
  request.range = {std::string(1, '\0'), std::string(1, '\0')};  // every key
  request.serializable = stale;
  ask_(node, std::move(request), kSecond,
       [type = type_, done = std::move(done)](ClientReply reply) {
         if (!reply.acknowledged()) return done(nullptr);
         auto dump = std::make_unique<Dump>();
         for (KeyValue& kv : reply.kvs) {
           dump->emplace_hint(
               dump->end(), std::move(kv.key),
               Stored{recorded_value(type, std::move(kv.value)), kv.mod_revision.value});
         }
         done(std::move(dump));
       });
}

}  // namespace capstan::lab
