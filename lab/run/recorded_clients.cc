#include "lab/run/recorded_clients.h"

#include <algorithm>
#include <utility>

#include "lab/check/additions.h"
#include "lab/check/elements.h"
#include "net/client/http_client.h"
#include "net/http/json_api.h"
#include "net/io/uv_loop.h"

namespace capstan::lab {

namespace {

// One gRPC connection a node, made anew when it is lost.
class Connections {
 public:
  Connections(net::Loop& loop, std::vector<NodeAddress> nodes)
      : loop_(loop), nodes_(std::move(nodes)), connections_(nodes_.size()) {
    for (std::uint32_t node = 0; node < nodes_.size(); ++node) connection(node);
  }

  void ask(std::uint32_t node, RequestBody body, Micros patience, ClientCallback done) {
    if (std::holds_alternative<TxnRequest>(body)) {
      return ask_over_http(node, std::move(body), patience, std::move(done));
    }
    const net::GrpcCallOptions options{.deadline = patience, .request_id = {}};
    auto told = [done = std::move(done)](net::GrpcReply reply) mutable {
      done({std::move(reply)});
    };
    if (const auto* put = std::get_if<PutRequest>(&body)) {
      connection(node).put(*put, options, std::move(told));
    } else if (const auto* range = std::get_if<RangeRequest>(&body)) {
      connection(node).range(*range, options, std::move(told));
    } else {
      connection(node).delete_range(std::get<DeleteRangeRequest>(body), options, std::move(told));
    }
  }

 private:
  net::GrpcClient& connection(std::uint32_t node);
  void ask_over_http(std::uint32_t node, RequestBody body, Micros patience, ClientCallback done);

  net::Loop& loop_;
  std::vector<NodeAddress> nodes_;
  std::vector<std::unique_ptr<net::GrpcClient>> connections_;
  std::unique_ptr<net::HttpClient> http_;
};

net::GrpcClient& Connections::connection(std::uint32_t node) {
  std::unique_ptr<net::GrpcClient>& held = connections_[node];
  if (!held || held->state() == net::GrpcClient::State::kClosed) {
    // Callbacks of the old one may still be on the stack: it goes at the next turn.
    if (held) loop_.defer([old = std::move(held)] {});
    held = net::GrpcClient::connect(loop_, nodes_[node].host, nodes_[node].port);
  }
  return *held;
}

// What etcd's API does not have: data commands.
void Connections::ask_over_http(std::uint32_t node, RequestBody body, Micros patience,
                                ClientCallback done) {
  if (!http_) http_ = net::HttpClient::create(loop_);
  Request request;
  request.body = std::move(body);
  net::HttpCall call;
  call.host = nodes_[node].host;
  call.port = nodes_[node].port;
  call.method = "POST";
  call.path = "/api/v1/kv";
  call.body = net::encode_api_request(request);
  call.timeout = patience;
  http_->call(
      std::move(call), [done = std::move(done)](Result<net::HttpResponse> response) mutable {
        ClientReply reply;
        if (!response && response.error().code == ErrorCode::kNotFound) {
          reply.outcome = Outcome::kFailed;  // nobody was there to do it
          reply.reason = Reason::kUnreachable;
        }
        if (auto said = response ? net::decode_api_reply(response->body)
                                 : Result<net::ApiReply>(std::unexpected(response.error()))) {
          reply.outcome = said->reply.outcome;
          reply.reason = said->reply.reason;
          reply.write_id = said->write_id;
          reply.revision = static_cast<std::int64_t>(said->reply.header.revision.value);
          reply.data = data_in(std::move(said->reply.body));
        }
        done(std::move(reply));
      });
}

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

std::vector<DataResult> data_in(ReplyBody body) {
  std::vector<DataResult> out;
  if (auto* txn = std::get_if<TxnResult>(&body)) {
    for (ResponseOp& op : txn->responses) {
      if (auto* said = std::get_if<DataResult>(&op.result)) out.push_back(std::move(*said));
    }
  }
  return out;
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

Ask ask_over_network(net::Loop& loop, std::vector<NodeAddress> nodes) {
  return [real = std::make_shared<Connections>(loop, std::move(nodes))](
             std::uint32_t node, RequestBody body, Micros patience, ClientCallback done) {
    real->ask(node, std::move(body), patience, std::move(done));
  };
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
  const std::size_t index = history_.size();
  Operation& op = history_.emplace_back();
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
  ask_(planned.node, std::move(body), kClientPatience,
       [this, index](const ClientReply& reply) { answered(index, reply); });
}

// In place of what its client reads first.
void RecordedClients::insert_beside(std::size_t index) {
  const std::uint32_t node = history_[index].node;
  ask_(node, single_command(read_command(type_, history_[index].key)), kClientPatience,
       [this, index, node](ClientReply seen) {
         if (!seen.acknowledged() || seen.data.empty()) {
           seen.outcome = Outcome::kFailed;  // nothing was written
           return answered(index, seen);
         }
         Operation& op = history_[index];
         std::vector<std::string> args{"mv.set", op.key, op.value};
         op.saw_previous = true;
         op.previous = content_of(type_, seen.data.front());
         if (op.previous) {
           const auto& all = std::get<std::vector<DataResult>>(seen.data.front().value);
           args.push_back(std::get<std::string>(all.front().value));
         }
         ask_(node, single_command(args), kClientPatience,
              [this, index](const ClientReply& reply) { answered(index, reply); });
       });
}

void RecordedClients::answered(std::size_t index, const ClientReply& reply) {
  Operation& op = history_[index];
  --open_;
  op.outcome = reply.outcome;
  op.reason = reply.reason;
  if (op.acknowledged() && error_in(reply) != nullptr) {
    op.outcome = Outcome::kFailed;
    op.reason = Reason::kInvalid;  // not enough is there, or not surely
  }
  op.write_id = reply.write_id;
  op.revision = static_cast<std::uint64_t>(reply.revision);
  op.end = clock_();
  if (op.outcome != Outcome::kUnknown) idle_clients_[op.node].push_back(op.client);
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
  history_.clear();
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
