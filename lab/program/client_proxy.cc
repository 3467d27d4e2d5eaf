#include "lab/program/client_proxy.h"

#include <algorithm>
#include <deque>
#include <optional>
#include <span>
#include <string>
#include <utility>

#include "core/util/check.h"

namespace capstan::lab {

class ClientProxy::Relay {
 public:
  Relay(ClientProxy& proxy, std::uint64_t id, std::unique_ptr<net::TcpStream> accepted)
      : proxy_(proxy), id_(id), node_(proxy.router_.node_of(id)) {
    client_.stream = std::move(accepted);
    client_.stream->set_events(client_);
  }

  // Passes on the bytes that may move, and reads more only where nothing waits.
  void pump() {
    const Micros now = net::Loop::clock().monotonic;
    if (!is_ending_ && !proxy_.holds_) send_requests(now);
    if (!output_.empty() && now < release_at_) {
      proxy_.delayed_.insert(id_);
    } else if (!output_.empty()) {
      client_.stream->write(std::exchange(output_, {}));
    }
    const bool has_input = !commands_.empty() || (!is_redis_ && !input_.empty());
    if (is_ending_ && output_.empty() && client_.stream->open()) client_.stream->finish();
    const bool client_is_full = client_.is_full() || output_.size() > kQueueBytesMax;
    bool node_is_full = false;
    for (auto& [node, end] : nodes_) {
      if (!end.stream->connected()) {
        node_is_full = true;
      } else if (is_ending_ || (client_.is_closed && !has_input)) {
        end.stream->finish();
      } else {
        node_is_full = end.is_full() || node_is_full;
        end.set_paused(client_is_full);
      }
    }
    client_.set_paused(node_is_full || has_input);
    if (client_.is_closed && nodes_.empty() && (is_ending_ || !has_input))
      proxy_.finished_.push_back(id_);
  }

 private:
  static constexpr std::size_t kQueueBytesMax = 1 << 20;

  struct End final : net::StreamEvents {
    End(Relay& owner, std::optional<std::uint32_t> to) : relay(owner), node(to) {
      ++relay.proxy_.sockets_;
    }
    ~End() override { --relay.proxy_.sockets_; }
    End(const End&) = delete;
    End& operator=(const End&) = delete;

    void on_connect() override { relay.pump(); }
    void on_drained() override { relay.pump(); }
    void on_bytes(ByteView bytes) override {
      node ? relay.receive_replies(*node, bytes) : relay.receive_requests(bytes);
      relay.pump();
    }
    void on_close(net::CloseReason, const std::string&) override {
      CAPSTAN_ASSERT(!is_closed);
      is_closed = true;
      Relay& owner = relay;
      if (node) owner.lose_node(*node);  // destroys this object
      owner.pump();
    }
    bool is_full() const {
      if (!stream->connected() || stream->queued_bytes() <= kQueueBytesMax) return false;
      stream->want_drained(kQueueBytesMax);
      return true;
    }
    void set_paused(bool on) {
      if (!stream->connected() || std::exchange(is_paused, on) == on) return;
      on ? stream->pause_reading() : stream->resume_reading();
    }

    Relay& relay;
    const std::optional<std::uint32_t> node;  // nullopt: the client
    std::unique_ptr<net::TcpStream> stream;
    std::size_t restored = 0;  // how much of the connection's log the node has run
    bool is_closed = false, is_paused = false;
  };

  // A command whose reply is outstanding.
  struct Awaited {
    std::optional<RedisCommand> command = {};  // nullopt: the proxy sent it, and drops the reply
    std::size_t exchange = 0;                  // its index, if it is recorded
    std::size_t node_log_size = 0;             // the reply confirms this much of the nodes' log
  };

  void receive_requests(ByteView bytes) {
    if (!std::exchange(has_spoken_, true)) is_redis_ = bytes.starts_with('*');
    input_ += bytes;
    if (is_redis_) parse_commands();
    message_ = proxy_.traffic_.messages;
    proxy_.on_message_(bytes);
    ++proxy_.traffic_.messages;
  }

  // Stops at the first command that it cannot follow. The rest of the connection is copied.
  void parse_commands() {
    constexpr std::size_t kCommandBytesMax = 64 << 20;
    using Found = net::RespRequest::Found;
    const Micros now = net::Loop::clock().monotonic;
    ByteView rest = input_;
    for (net::RespRequest request; is_redis_;) {
      const Found found = request.read(rest, kCommandBytesMax, kCommandBytesMax);
      if (found == Found::kNothing) break;
      is_redis_ = found == Found::kRequest;
      if (is_redis_ && !request.args().empty()) {
        RedisCommand command = RedisCommand::of(request.args(), rest.substr(0, request.size()));
        command.received = now;
        is_redis_ = command.effect != RedisCommand::Effect::kSubscribes;
        if (is_redis_) commands_.push_back(std::move(command));
      }
      if (is_redis_) rest.remove_prefix(request.size());
    }
    input_.erase(0, input_.size() - rest.size());
    is_unplaced_ = !is_redis_;
  }

  void send_requests(Micros now) {
    const bool copies = !is_redis_ && !input_.empty();
    if (commands_.empty() && !copies) return;
    if (!commands_.empty() || is_unplaced_) {
      if (awaited_.empty() && state_.can_move()) {
        if (!commands_.empty() && now < proxy_.router_.earliest_start(commands_.front())) {
          proxy_.delayed_.insert(id_);
          return;
        }
        move_to(proxy_.router_.route(id_, commands_, node_));
      }
    } else if (nodes_.empty()) {
      node_ = proxy_.router_.node_of(id_);
    }
    net::TcpStream& stream = *connection_to(node_).stream;
    for (; !commands_.empty(); commands_.pop_front()) {
      stream.write(ByteView(commands_.front().bytes));
      const std::size_t exchange = record(commands_.front(), now);
      awaited_.push_back({std::move(commands_.front()), exchange});
    }
    if (copies) stream.write(std::exchange(input_, {}));
    is_unplaced_ = false;
  }

  End& connection_to(std::uint32_t node) {
    End& end = nodes_.try_emplace(node, *this, node).first->second;
    if (!end.stream)
      end.stream = net::TcpStream::connect(proxy_.loop_, "127.0.0.1", proxy_.port_of_(node), end);
    return end;
  }

  void move_to(std::uint32_t node) {
    CAPSTAN_ASSERT(awaited_.empty() && state_.can_move());
    End& end = connection_to(node_ = node);
    for (; end.restored < state_.log().size(); ++end.restored) {
      end.stream->write(ByteView(state_.log()[end.restored]));
      awaited_.emplace_back();
    }
    if (!proxy_.router_.moves_connections()) return;
    const std::span<const std::string> missing = proxy_.node_state_.missing_at(node);
    for (const std::string& command : missing) {
      end.stream->write(ByteView(command));
      awaited_.emplace_back();
    }
    if (!missing.empty()) awaited_.back().node_log_size = proxy_.node_state_.size();
  }

  std::size_t record(const RedisCommand& command, Micros now) {
    std::vector<Exchange>& all = proxy_.traffic_.exchanges;
    if (all.size() == ProxyTraffic::kExchangesMax) return all.size();
    all.push_back({.connection = id_,
                   .node = node_,
                   .message = message_,
                   .received = command.received,
                   .start = now,
                   .request = command.text,
                   .keys = command.keys,
                   .uses_data = command.uses_data,
                   .writes = command.writes,
                   .flushes = command.effect == RedisCommand::Effect::kFlushes});
    return all.size() - 1;
  }

  void receive_replies(std::uint32_t node, ByteView bytes) {
    if (node != node_) return;  // an idle connection only gets the notice of its end
    while (!bytes.empty() && !awaited_.empty()) {
      const ByteView before = bytes;
      const std::optional<RedisReply> reply = reader_.read(bytes);
      if (awaited_.front().command) output_ += before.substr(0, before.size() - bytes.size());
      if (!reply) return;
      const Awaited awaited = std::move(awaited_.front());
      awaited_.pop_front();
      if (awaited.command) {
        complete(*awaited.command, awaited.exchange, *reply);
      } else if (reply->kind != RedisReply::Kind::kError) {
        proxy_.node_state_.confirm(node, awaited.node_log_size);
      }
    }
    output_ += bytes;
  }

  void complete(const RedisCommand& command, std::size_t exchange, const RedisReply& reply) {
    const Micros now = net::Loop::clock().monotonic;
    const Micros release = proxy_.router_.answered(node_, command, reply, now);
    if (awaited_.empty()) release_at_ = release;
    state_.answered(command, reply);
    nodes_.at(node_).restored = state_.log().size();
    if (proxy_.router_.moves_connections()) proxy_.node_state_.answered(node_, command, reply);
    std::vector<Exchange>& all = proxy_.traffic_.exchanges;
    if (exchange >= all.size()) return;
    all[exchange].reply = reply.text();
    // The commands of a transaction end together.
    unfinished_.push_back(exchange);
    for (const std::size_t one :
         state_.in_transaction() ? std::span(unfinished_).last(1) : std::span(unfinished_))
      all[one].end = std::max(now, release_at_);
    if (!state_.in_transaction()) unfinished_.clear();
  }

  // A load balancer hides a node's crash only from the connections that can move.
  void lose_node(std::uint32_t node) {
    const bool is_in_use = node == node_ && (!is_redis_ || !awaited_.empty() || !state_.can_move());
    const bool has_crashed = proxy_.router_.is_down(node);
    if (has_crashed && is_in_use && !client_.is_closed) ++proxy_.traffic_.broken_connections;
    if (!has_crashed || is_in_use) is_ending_ = true;
    nodes_.erase(node);
  }

  ClientProxy& proxy_;
  const std::uint64_t id_;
  End client_{*this, std::nullopt};
  std::map<std::uint32_t, End> nodes_;
  std::uint32_t node_;  // of the last request
  bool has_spoken_ = false, is_redis_ = false;
  bool is_unplaced_ = false;  // a Redis connection whose copied bytes still need a node
  bool is_ending_ = false;    // a node has closed the connection

  std::string input_;                  // not yet a command, or to be copied
  std::deque<RedisCommand> commands_;  // not yet sent
  std::uint64_t message_ = 0;          // the number of the client's last read
  std::deque<Awaited> awaited_;        // all from `node_`
  std::vector<std::size_t> unfinished_;
  RedisConnectionState state_;
  RedisReplyReader reader_;
  std::string output_;
  Micros release_at_ = 0;  // of `output_`
};

ClientProxy::ClientProxy(net::Loop& loop, RequestRouter& router, PortOf port_of,
                         std::function<void(ByteView)> on_message)
    : loop_(loop),
      router_(router),
      port_of_(std::move(port_of)),
      on_message_(std::move(on_message)) {}

ClientProxy::~ClientProxy() = default;

Status ClientProxy::listen(std::uint16_t port) {
  CAPSTAN_ASSERT(listeners_.empty());
  for (const char* host : {"127.0.0.1", "::1"}) {
    auto listener =
        net::TcpListener::listen(loop_, host, port, [this](std::unique_ptr<net::TcpStream> stream) {
          const std::uint64_t id = traffic_.connections++;
          relays_[id] = std::make_unique<Relay>(*this, id, std::move(stream));
        });
    if (listener) {
      listeners_.push_back(*std::move(listener));
    } else if (listeners_.empty() || listener.error().code == ErrorCode::kExists) {
      return std::unexpected(listener.error());  // a machine without IPv6 is no error
    }
    if (port == 0) break;
  }
  return {};
}

void ClientProxy::advance() {
  for (const std::uint64_t id : std::exchange(finished_, {})) relays_.erase(id);
  for (const std::uint64_t id : std::exchange(delayed_, {})) {
    if (const auto at = relays_.find(id); at != relays_.end()) at->second->pump();
  }
}

void ClientProxy::hold(bool on) {
  if (std::exchange(holds_, on) == on) return;
  for (const auto& [id, relay] : relays_) relay->pump();
}

void ClientProxy::close() {
  listeners_.clear();
  relays_.clear();
}

}  // namespace capstan::lab
