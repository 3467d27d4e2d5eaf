#include "net/door/door.h"

#include <algorithm>
#include <optional>
#include <unordered_map>
#include <utility>

#include "core/util/check.h"
#include "core/util/trace.h"
#include "net/door/probe_handler.h"
#include "net/door/surplus_client.h"
#include "net/grpc/grpc_server.h"
#include "net/http/http_server.h"
#include "net/io/tls_refusal.h"
#include "net/io/uv_loop.h"
#include "net/io/uv_tcp.h"
#include "net/io/uv_timer.h"
#include "net/pubsub/broker.h"
#include "net/resp/resp_pop_returns.h"
#include "net/resp/resp_commands.h"
#include "net/resp/resp_server.h"

namespace capstan::net {

namespace {

constexpr std::string_view kHttp2Preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
constexpr std::size_t kStreamRefused = 7, kHttp11Required = 13;  // RFC 9113 7
constexpr std::string_view kOnlyHttpText =
    "this listener serves only HTTP/1; use an address in --listen-client-urls";
// A session is asked for more once this much or less waits in the socket's queue.
constexpr std::size_t kQueueTargetBytes = 256 * 1024;
// One iteration of the event loop can produce more watch events than a queue holds. A queue that
// the socket has emptied is therefore refilled, so that the watcher can keep up.
constexpr int kRefillsPerConnection = 3, kRefillsPerTurn = 32;
constexpr Micros kTickInterval = 100 * kMillisecond;
// A client that takes nothing for this long while something waits for it is gone.
constexpr Micros kStuckWriteTimeout = 60 * kSecond;
constexpr Micros kWarningInterval = 5 * kSecond;
constexpr Micros kSurplusTimeout = 1 * kSecond;
// A shorter queue is not charged, because learning that it has drained costs a loop iteration.
constexpr std::size_t kQueueUnchargedBytes = 8 * 1024;

// A crowd of events, such as probes of a load balancer, is one line every few seconds.
class WarningThrottle {
 public:
  // The number of events to report now; 0: stay silent.
  std::uint64_t count(Micros now) {
    ++unreported_;
    if (now - reported_at_ < kWarningInterval) return 0;
    reported_at_ = now;
    return std::exchange(unreported_, 0);
  }

 private:
  Micros reported_at_ = -kWarningInterval;
  std::uint64_t unreported_ = 0;
};

enum class Protocol { kUnknown, kGrpc, kHttp, kResp };

// A line that begins with a word: HTTP names a path next, people who type Redis's commands do not.
// Nullopt: too few bytes to tell.
std::optional<Protocol> protocol_of_word(ByteView bytes) {
  const std::size_t end = bytes.find_first_of(" \r\n");
  if (end == ByteView::npos) {
    if (bytes.size() < kHttp2Preface.size()) return std::nullopt;
    return Protocol::kHttp;  // which knows what to say to such a line
  }
  if (find_resp_command(bytes.substr(0, end)) == nullptr) return Protocol::kHttp;
  if (bytes[end] != ' ') return Protocol::kResp;
  if (end + 1 == bytes.size()) return std::nullopt;
  if (bytes[end + 1] == '/') return Protocol::kHttp;
  // A URL can be a Redis key or an HTTP request target, so the end of the line decides.
  const ByteView line = bytes.substr(0, bytes.find('\n'));
  if (line.size() == bytes.size() && line.size() <= kHttpTargetBytesMax) return std::nullopt;
  const bool is_http =
      line.starts_with("GET ") && (line.ends_with(" HTTP/1.1\r") || line.ends_with(" HTTP/1.0\r"));
  return is_http ? Protocol::kHttp : Protocol::kResp;
}

bool is_letter(char c) { return (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z'); }

class DoorImpl;

class Connection final : public StreamEvents {
 public:
  Connection(DoorImpl& door, std::unique_ptr<TcpStream> stream, Service service, Micros now,
             bool surplus)
      : door_(door), stream_(std::move(stream)), service_(service), since_(now), surplus_(surplus) {
    stream_->allow_half_close();
    stream_->set_events(*this);
  }

  void on_bytes(ByteView bytes) override;
  void on_close(CloseReason why, const std::string& text) override;
  void on_drained() override;
  void on_input_end() override;
  std::size_t read_limit() const override;
  void on_plaintext(ByteView bytes) override;

  void flush();
  void tick();
  void shut();
  void drop_surplus();

  Protocol protocol() const { return protocol_; }
  std::size_t requests_in_flight() const { return session_ ? session_->requests_in_flight() : 0; }
  bool removable() const { return closed_ && !wants_flush_; }
  bool surplus() const { return surplus_; }

 private:
  void choose_session(ByteView bytes);
  void refuse_protocol(std::string reply);
  void receive(ByteView bytes);
  void answer_surplus();
  void send_output();
  void update_reading();
  bool evicted() const { return session_ && session_->account().closed(); }
  void close() {
    closed_ = true;
    note_flush();
  }
  void note_flush();

  DoorImpl& door_;
  std::unique_ptr<TcpStream> stream_;
  Service service_;
  std::shared_ptr<Session> session_;
  Protocol protocol_ = Protocol::kUnknown;
  std::string first_bytes_;  // until the protocol is known
  Micros since_;             // accepted
  bool surplus_;             // beyond the limit of connections
  std::size_t queue_charge_ = 0;
  std::size_t unacknowledged_ = 0;
  unsigned ticks_ = 0;
  std::uint64_t bytes_out_seen_ = 0;
  Micros stuck_since_ = -1;  // something waits and nothing was taken; -1: not so
  bool input_ended_ = false;
  bool wants_flush_ = false;  // it is in the door's list
  bool finishing_ = false;    // everything was said; the stream closes when it is written
  bool closed_ = false;       // to be removed by the door
  bool paused_ = false;       // the session is full, or waits for the memory budget
};

class DoorImpl final : public Door, public TurnUser {
 public:
  DoorImpl(Loop& loop, Handler& handler, AdminHandler& admin, DoorOptions options)
      : loop_(loop),
        options_(std::move(options)),
        context_{handler, admin, options_, {}, 0, {}},
        timer_(loop) {
    context_.now = loop_.now().monotonic;
    context_.later = [this](auto task) { loop_.defer(std::move(task)); };
  }
  DoorImpl(Loop& loop, const std::shared_ptr<ProbeHandler>& probes, DoorOptions options)
      : DoorImpl(loop, *probes, *probes, std::move(options)) {
    probes_ = probes;
    context_.unavailable = [this] { return probes_->cause(); };
  }
  ~DoorImpl() override { loop_.remove_turn_user(*this); }

  Status listen(const DoorImpl* blocked = nullptr);

  std::vector<std::uint16_t> ports() const override;
  DoorCounts counts() const override;
  void set_connections_max(std::size_t count) override { options_.connections_max = count; }
  void flush() override;
  void close(Micros grace, std::move_only_function<void()> done) override;

  void begin_turn(Now now) override {
    context_.now = now.monotonic;
    refills_ = 0;
  }
  bool take_refill() { return ++refills_ <= kRefillsPerTurn; }
  void end_turn() override { flush(); }

  DoorContext& context() { return context_; }
  void refused_tls(const std::string& from, const std::string& why);
  void count_refused(const std::string& from);
  void count_evicted(const std::string& from, std::size_t bytes);
  void note_flush(Connection& connection) { to_flush_.push_back(&connection); }

 private:
  void accept(std::unique_ptr<TcpStream> stream, Service service);
  void tick();
  void remove(Connection* connection);
  void finish_close();

  Loop& loop_;
  std::shared_ptr<ProbeHandler> probes_;  // null unless the door serves only probes
  DoorOptions options_;
  DoorContext context_;
  std::vector<std::unique_ptr<TcpListener>> listeners_;
  std::unordered_map<Connection*, std::unique_ptr<Connection>> connections_;
  std::vector<Connection*> to_flush_;
  int refills_ = 0;
  Timer timer_;
  std::vector<Connection*> surplus_;  // that have a descriptor, oldest first
  std::size_t admitted_ = 0;
  WarningThrottle tls_warnings_, surplus_warnings_, eviction_warnings_;
  bool closing_ = false;
  Micros close_by_ = 0;
  std::move_only_function<void()> closed_;  // of close(); called once
};

// ---- One connection -----------------------------------------------------------------------------

void Connection::note_flush() {
  if (wants_flush_) return;
  wants_flush_ = true;
  door_.note_flush(*this);
}

void Connection::on_bytes(ByteView bytes) {
  if (closed_ || finishing_ || input_ended_ || evicted()) return;
  door_.context().counts.bytes_in += bytes.size();
  if (session_) return receive(bytes);
  first_bytes_.append(bytes);
  choose_session(first_bytes_);
  if (session_) session_->set_arrival({service_, stream_->encrypted()});
  if (session_) session_->set_address(stream_->remote());
  if (session_ && door_.context().options.users_by_certificate) {
    session_->known_as(stream_->certificate_name());
  }
  if (session_ && surplus_) return answer_surplus();
  if (session_) receive(std::exchange(first_bytes_, {}));
}

void Connection::receive(ByteView bytes) {
  if (protocol_ == Protocol::kGrpc) door_.context().counts.grpc_bytes_in += bytes.size();
  session_->receive(bytes);
  session_->account().transferred(bytes.size());
  update_reading();
}

void Connection::update_reading() {
  if (input_ended_ || finishing_) return;
  const bool pause = session_->full() || !session_->account().admit_input();
  if (pause == std::exchange(paused_, pause)) return;
  pause ? stream_->pause_reading() : stream_->resume_reading();
}

std::size_t Connection::read_limit() const {
  return session_ ? session_->account().read_limit() : door_.context().budget.read_limit();
}

void Connection::on_input_end() {
  if (std::exchange(input_ended_, true)) return;
  if (!session_ || !session_->end_input()) return close();
  note_flush();
}

void Connection::answer_surplus() {
  if (is_monitoring_request(first_bytes_)) {
    // Otherwise a client would try to reuse the connection.
    first_bytes_.insert(first_bytes_.size() - 2, "Connection: close\r\n");
    receive(first_bytes_);
    input_ended_ = true;
    return;
  }
  door_.count_refused(stream_->remote());
  const std::size_t limit = door_.context().options.connections_max;
  session_.reset();
  finishing_ = true;
  stream_->write(protocol_ == Protocol::kGrpc   ? surplus_grpc_reply(limit)
                 : protocol_ == Protocol::kHttp ? surplus_http_reply(limit)
                                                : surplus_resp_reply());
  stream_->finish();
}

// A client that has sent nothing yet is most likely in a Redis connection pool.
void Connection::drop_surplus() {
  if (!closed_ && !finishing_) door_.count_refused(stream_->remote());
  stream_->close_with(session_ ? "" : surplus_resp_reply());
  close();
}

// The first bytes tell. Fewer than would decide leave it open; tick() does not wait for ever.
void Connection::choose_session(ByteView bytes) {
  const auto wake = [this] { note_flush(); };
  const auto& unavailable = door_.context().unavailable;
  const ByteView shared = bytes.substr(0, kHttp2Preface.size());
  if (shared == kHttp2Preface.substr(0, shared.size())) {
    if (shared.size() < kHttp2Preface.size()) return;
    if (serves_only_http(service_)) {
      return refuse_protocol(http2_refusal(kHttp11Required, kOnlyHttpText));
    }
    if (unavailable) return refuse_protocol(http2_refusal(kStreamRefused, unavailable()));
    protocol_ = Protocol::kGrpc;
    session_ = make_grpc_session(door_.context(), wake);
  } else if (bytes[0] == '*' || is_letter(bytes[0])) {
    const auto protocol = bytes[0] == '*' ? Protocol::kResp : protocol_of_word(bytes);
    if (!protocol) return;
    if (*protocol == Protocol::kResp && serves_only_http(service_)) {
      return refuse_protocol("-ERR " + std::string(kOnlyHttpText) + "\r\n");
    }
    if (*protocol == Protocol::kResp && unavailable) {
      return refuse_protocol("-LOADING " + unavailable() + "\r\n");
    }
    protocol_ = *protocol;
    session_ = protocol_ == Protocol::kHttp ? make_http_session(door_.context(), wake)
                                            : make_resp_session(door_.context(), wake);
  } else if (is_tls_hello(bytes)) {
    door_.refused_tls(stream_->remote(), stream_->remote() +
                                             " used TLS on a plaintext port: use http://, or start "
                                             "the node with --cert-file and --key-file");
    finishing_ = true;
    stream_->write(tls_refusal_alert());
    stream_->finish();
  } else {
    ++door_.context().counts.protocol_errors;
    close();
  }
}

void Connection::refuse_protocol(std::string reply) {
  ++door_.context().counts.protocol_errors;
  finishing_ = true;
  stream_->write(std::move(reply));
  stream_->finish();
}

void Connection::on_plaintext(ByteView bytes) {
  door_.refused_tls(stream_->remote(),
                    stream_->remote() + " sent plaintext to a TLS port: use https://");
  finishing_ = true;
  stream_->write(plaintext_answer(bytes));
}

void Connection::on_close(CloseReason why, const std::string& text) {
  if (why == CloseReason::kNoTls) door_.refused_tls(stream_->remote(), text);
  close();
}

void Connection::on_drained() { note_flush(); }

void Connection::flush() {
  wants_flush_ = false;
  if (closed_ || !session_) return;
  if (!evicted() && !finishing_) send_output();
  if (!evicted()) return;
  door_.count_evicted(stream_->remote(), session_->account().usage().total());
  stream_->reset();  // also frees the kernel's buffers
  closed_ = true;
}

// Hands what the session has to the socket, as far as the socket keeps up.
void Connection::send_output() {
  ClientAccount& account = session_->account();
  const auto charge_queue = [&] {
    const std::size_t queued = stream_->queued_bytes();
    const std::size_t charge = queued < kQueueUnchargedBytes ? 0 : queued;
    account.add(MemoryUse::kOutput, static_cast<std::ptrdiff_t>(charge - queue_charge_));
    queue_charge_ = charge;
  };
  charge_queue();
  bool filled = true;  // the session may have more
  for (int refills = 0; stream_->queued_bytes() < kQueueTargetBytes; ++refills) {
    std::string out;
    session_->produce(out, kQueueTargetBytes - stream_->queued_bytes());
    if (evicted()) return;  // `out` may lack a reply
    account.transferred(out.size());
    door_.context().counts.bytes_out += out.size();
    if (protocol_ == Protocol::kGrpc) door_.context().counts.grpc_bytes_out += out.size();
    if (!out.empty()) stream_->write(std::move(out));
    filled = stream_->queued_bytes() >= kQueueTargetBytes;
    stream_->flush();  // this client need not wait until the others have their replies
    charge_queue();
    const bool keeps_up = filled && stream_->queued_bytes() == 0 && !closed_;
    if (!keeps_up || refills == kRefillsPerConnection || !door_.take_refill()) break;
  }
  // A connection that is being read asks the budget again when it has received more.
  if (paused_) update_reading();
  if (filled) {
    stream_->want_drained(kQueueTargetBytes);
  } else if (session_->finished()) {
    finishing_ = true;
    stream_->finish();
  } else if (queue_charge_ > 0) {
    stream_->want_drained(2 * kQueueUnchargedBytes);
  }
}

void Connection::tick() {
  const DoorContext& context = door_.context();
  if (!session_) {
    if (surplus_ && context.now - since_ > kSurplusTimeout) return drop_surplus();
    if (context.now - since_ > context.options.first_word_timeout) close();
    return;
  }
  session_->tick();
  if (++ticks_ % 5 == 0) {
    if ((paused_ || input_ended_) && !finishing_ && stream_->broken()) return close();
    // The kernel asks for more only when much of its buffer is free, which hides a slow reader.
    const std::size_t left = queue_charge_ > 0 ? stream_->unacknowledged_bytes() : 0;
    if (left < unacknowledged_) {
      session_->account().transferred(unacknowledged_ - left);
      stuck_since_ = -1;
    }
    unacknowledged_ = left;
  }
  const std::uint64_t out = stream_->counts().bytes_out;
  if (stream_->queued_bytes() == 0 || out != bytes_out_seen_) {
    stuck_since_ = -1;
    bytes_out_seen_ = out;
  } else if (stuck_since_ < 0) {
    stuck_since_ = context.now;
  } else if (context.now - stuck_since_ > kStuckWriteTimeout) {
    close();
  }
}

void Connection::shut() {
  if (session_) {
    session_->shut();
    note_flush();
  } else {
    close();
  }
}

// ---- The door -----------------------------------------------------------------------------------

Status DoorImpl::listen(const DoorImpl* blocked) {
  if (blocked != nullptr) {
    if (blocked->closing_) return fail(ErrorCode::kNotFound, "the listeners are closed");
    CAPSTAN_ASSERT(blocked->listeners_.size() == options_.listen.size());
    options_.connections_max = blocked->options_.connections_max;
    admitted_ = blocked->admitted_;
  }
  for (const DoorAddress& address : options_.listen) {
    const auto on_accept = [this, service = address.service](std::unique_ptr<TcpStream> stream) {
      accept(std::move(stream), service);
    };
    const auto tls = address.tls == TlsUse::kOff ? nullptr : options_.tls;
    const bool optional = address.tls == TlsUse::kOptional;
    const int shared = blocked ? blocked->listeners_[listeners_.size()]->descriptor() : -1;
    auto listener =
        blocked ? TcpListener::share(loop_, address.host, shared, on_accept, tls, optional)
                : TcpListener::listen(loop_, address.host, address.port, on_accept, tls, optional);
    if (!listener) return std::unexpected(listener.error());
    listeners_.push_back(std::move(*listener));
  }
  if (!listeners_.empty()) context_.tcp_port = ports().front();
  loop_.add_turn_user(*this);
  timer_.every(kTickInterval, [this] { tick(); });
  return {};
}

void DoorImpl::accept(std::unique_ptr<TcpStream> stream, Service service) {
  const bool surplus = admitted_ >= options_.connections_max;
  if (!surplus) {
    ++admitted_;
    ++context_.counts.accepted;
  } else if (surplus_.size() >= kSurplusConnectionsMax) {
    surplus_.front()->drop_surplus();
    surplus_.erase(surplus_.begin());
  }
  stream->be_modest();  // members are heard in time, however many clients talk
  auto connection =
      std::make_unique<Connection>(*this, std::move(stream), service, context_.now, surplus);
  Connection* const key = connection.get();
  connections_.emplace(key, std::move(connection));
  if (surplus) surplus_.push_back(key);
}

void DoorImpl::remove(Connection* connection) {
  if (connection->surplus()) {
    std::erase(surplus_, connection);
  } else {
    --admitted_;
  }
  connections_.erase(connection);
}

void DoorImpl::refused_tls(const std::string& from, const std::string& why) {
  ++context_.counts.protocol_errors;
  ++context_.counts.tls_refused;
  if (const std::uint64_t count = tls_warnings_.count(context_.now)) {
    trace(Level::kWarn, "tls_refused", why, {{"from", from}, {"refused", std::to_string(count)}});
  }
}

void DoorImpl::count_refused(const std::string& from) {
  ++context_.counts.turned_away;
  if (const std::uint64_t count = surplus_warnings_.count(context_.now)) {
    trace(Level::kWarn, "client_refused",
          "all " + std::to_string(options_.connections_max) +
              " client connections are in use; see --max-clients and the open file limit",
          {{"from", from}, {"refused", std::to_string(count)}});
  }
}

void DoorImpl::count_evicted(const std::string& from, std::size_t bytes) {
  ++context_.counts.evicted;
  if (const std::uint64_t count = eviction_warnings_.count(context_.now)) {
    trace(Level::kWarn, "client_evicted", "closed a connection to stay within --max-client-memory",
          {{"from", from}, {"bytes", std::to_string(bytes)}, {"closed", std::to_string(count)}});
  }
}

std::vector<std::uint16_t> DoorImpl::ports() const {
  std::vector<std::uint16_t> ports;
  for (const auto& listener : listeners_) ports.push_back(listener->port());
  return ports;
}

DoorCounts DoorImpl::counts() const {
  DoorCounts counts = context_.counts;
  counts.memory = context_.budget.usage();
  if (context_.broker) {
    counts.published = context_.broker->published();
    counts.publish_dropped = context_.broker->dropped();
  }
  for (const auto& [key, connection] : connections_) {
    const Protocol protocol = connection->protocol();
    if (protocol == Protocol::kResp) continue;  // these sessions count themselves, for INFO
    ++(protocol == Protocol::kGrpc   ? counts.open_grpc
       : protocol == Protocol::kHttp ? counts.open_http
                                     : counts.open_unknown);
  }
  return counts;
}

void DoorImpl::flush() {
  // A flush may wake others (never itself without end: produce() makes progress).
  bool woke = false;
  do {
    std::vector<Connection*> due = std::exchange(to_flush_, {});
    for (Connection* connection : due) {
      connection->flush();
      if (connection->removable()) remove(connection);
    }
    due.clear();
    if (to_flush_.empty()) to_flush_.swap(due);  // keeps the capacity
    if (to_flush_.empty() && context_.budget.settle()) woke = true;
  } while (!to_flush_.empty());
  if (woke) loop_.defer([] {});  // the engines serve the reads that they have held back
  if (closing_ && connections_.empty()) finish_close();
}

void DoorImpl::tick() {
  for (auto& [key, connection] : connections_) connection->tick();
  context_.budget.tick();
  context_.leader_waits->tick(context_.now);
  if (context_.pop_returns) context_.pop_returns->tick();
  if (!closing_) return;
  if (context_.now >= close_by_) connections_.clear();
  if (connections_.empty()) finish_close();
}

void DoorImpl::close(Micros grace, std::move_only_function<void()> done) {
  CAPSTAN_ASSERT(!closing_);
  closing_ = true;
  listeners_.clear();
  closed_ = std::move(done);
  close_by_ = context_.now + grace;
  for (auto& [key, connection] : connections_) connection->shut();
  if (connections_.empty()) finish_close();
}

void DoorImpl::finish_close() {
  if (!closed_) return;
  to_flush_.clear();
  timer_.cancel();
  loop_.defer([done = std::move(closed_)]() mutable { done(); });
  closed_ = nullptr;
}

}  // namespace

Result<std::unique_ptr<Door>> Door::open(Loop& loop, Handler& handler, AdminHandler& admin,
                                         DoorOptions options) {
  auto door = std::make_unique<DoorImpl>(loop, handler, admin, std::move(options));
  if (Status status = door->listen(); !status) return std::unexpected(status.error());
  return door;
}

Result<std::unique_ptr<Door>> Door::open_for_probes(Loop& loop, std::function<Health()> health,
                                                    DoorOptions options, const Door* blocked) {
  auto door = std::make_unique<DoorImpl>(loop, std::make_shared<ProbeHandler>(std::move(health)),
                                         std::move(options));
  const Status status = door->listen(static_cast<const DoorImpl*>(blocked));
  if (!status) return std::unexpected(status.error());
  return door;
}

}  // namespace capstan::net
