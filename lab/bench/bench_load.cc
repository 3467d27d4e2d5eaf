#include "lab/bench/bench_load.h"

#include <algorithm>
#include <cstdio>
#include <ctime>
#include <deque>
#include <utility>

#include "lab/bench/bench_app.h"
#include "lab/bench/bench_client.h"
#include "lab/report/formatted.h"
#include "net/io/uv_timer.h"

namespace capstan::lab {
namespace {

constexpr Micros kConnectPatience = 5 * kSecond;
constexpr Micros kReconnectInterval = 100 * kMillisecond;
constexpr std::uint32_t kPreloadInflightMin = 256, kPreloadInflightMax = 1024;
constexpr std::uint32_t kCleanupInflight = 8;  // each request deletes many keys
constexpr std::size_t kErrorMessagesMax = 20;
// At higher rates requests leave in small batches, because each wake-up costs CPU time.
constexpr Micros kSendIntervalMin = 100;
constexpr Micros kGrowthTimeMax = kSecond * 3600 * 24 * 365;

// net::Loop::clock() without its second reading, of the wall clock.
Micros clock_micros(clockid_t clock = CLOCK_BOOTTIME) {
  timespec t;
  clock_gettime(clock, &t);
  return static_cast<Micros>(t.tv_sec) * kSecond + t.tv_nsec / 1000;
}

class Bench final {
 public:
  Bench(BenchLoop& loop, const BenchPlan& plan, BenchRequests& requests)
      : loop_(loop),
        plan_(plan),
        requests_(requests),
        app_(plan.app != nullptr ? plan.app->create(plan) : nullptr),
        connect_timer_(loop.events()) {}
  Result<BenchResult> run();

 private:
  // kStage is unmeasured: the preload, or the verification or cleanup of an app.
  enum class Phase { kConnecting, kStage, kWarmingUp, kMeasuring, kDraining };
  // Room for one open operation. Slot i uses connection i modulo the number of connections.
  struct Slot {
    BenchRequest request = {};
    Micros due = 0, sent = 0, idle_since = 0;
  };

  struct Connection final : BenchClient::Listener {
    Connection(Bench& owner, const NodeAddress& address) : bench(owner), at(address) { dial(); }
    void dial() {
      retry_at = clock_micros() + kConnectPatience;
      client = BenchClient::connect(bench.loop_.events(), bench.plan_, at, *this);
    }
    void on_ready() override { bench.on_ready(*this); }
    void on_closed(const Error& why) override { bench.on_closed(*this, why); }
    void on_reply(std::uint32_t id, const BenchReply& reply) override {
      --open;
      bench.on_reply(id, reply);
    }

    Bench& bench;
    const NodeAddress& at;
    std::unique_ptr<BenchClient> client;
    std::vector<std::uint32_t> parked;  // the slots that found it closed
    std::uint64_t open = 0;             // requests
    Micros retry_at = 0;                // if it is not ready by then
    bool is_lost = false;
  };

  bool connect(std::size_t count);
  bool run_stage(BenchStage stage);
  void measure();
  void verify();
  void clean_up();
  bool wait(const std::function<bool()>& done) {
    return loop_.run_until([&] { return failure_ || done(); }) && !failure_;
  }
  void abort(const Error& why) {
    if (!failure_) failure_ = why;
    loop_.wake();
  }

  void on_ready(Connection& connection);
  void on_closed(Connection& connection, const Error& why);
  void on_reply(std::uint32_t id, const BenchReply& reply);
  void reconnect();
  void unpark(Connection& connection);
  void on_alarm();

  void start_watchers(Connection& connection);
  void on_events(std::size_t watcher, const net::GrpcReply& reply);
  void check_reply(std::uint32_t id, const BenchReply& reply, Micros now);
  void note_wrong(std::string_view request, BenchApp::Fault fault);

  bool send(std::uint32_t id, std::size_t connection_index);
  void send_or_park(std::uint32_t id, Micros now);
  void reuse(std::uint32_t id, Micros now);
  void continue_stage(std::uint32_t id);
  void issue(std::uint32_t id, Micros due, Micros now);
  void issue_due(Micros now);
  void count(const Slot& slot, const BenchReply& reply, Micros now);
  void continue_growth(std::uint32_t id, Micros now);
  void note_error(const std::string& message);
  void add_cpu_times(double sign);
  void end_part(Micros now);
  void end_window();
  bool measured(Micros at) const { return at >= window_begin_ && at < window_end_; }
  Micros next_due() const { return begin_ + static_cast<Micros>(issued_ * 1'000'000 / plan_.rate); }

  BenchLoop& loop_;
  const BenchPlan& plan_;
  BenchRequests& requests_;
  const std::unique_ptr<BenchApp> app_;  // may be null
  net::Timer connect_timer_;
  PreciseAlarm alarm_;
  std::vector<std::unique_ptr<Connection>> connections_;
  std::vector<Slot> slots_;
  std::deque<std::uint32_t> idle_;  // fixed rate; a queue, so that all connections get load
  Phase phase_ = Phase::kConnecting;
  BenchStage stage_ = BenchStage::kPreload;
  std::uint64_t stage_requests_ = 0;
  std::size_t active_watchers_ = 0;
  std::size_t ready_ = 0;
  std::uint64_t open_ = 0;
  Micros begin_ = 0, window_begin_ = 0, window_end_ = 0;
  std::uint64_t issued_ = 0;  // fixed rate and growth
  std::uint64_t growth_parts_ = 0;
  BenchPart part_;
  Micros part_begin_ = 0;
  bool has_succeeded_ = false, may_have_written_ = false;  // any request of the run
  std::optional<Error> failure_;
  BenchResult result_;
};

Result<BenchResult> Bench::run() {
  if (const Status ok = alarm_.open(loop_.events(), [this] { on_alarm(); }); !ok) {
    return std::unexpected(ok.error());
  }
  // One connection per endpoint logs in first, so that each server hashes the password only once.
  const std::size_t first = std::min<std::size_t>(plan_.endpoints.size(), plan_.clients);
  if (connect(first) && connect(plan_.clients)) {
    if (run_stage(BenchStage::kPreload)) measure();
    if (failure_) failure_->context.insert(0, "preload: ");
    // A Redis error explains itself, but a server of another protocol gives no reason.
    if (failure_ && app_ && !has_succeeded_ &&
        (plan_.protocol == BenchProtocol::kGrpc || failure_->code != ErrorCode::kMismatch)) {
      failure_->context +=
          "\n--app=" + std::string(plan_.app->name) + " requires " +
          (plan_.app->requires_cp ? "Capstan in CP mode, or etcd" : "Capstan, Redis or Valkey");
    }
    if (app_ && !failure_ && !loop_.interrupted()) verify();
    if (plan_.cleans_up) loop_.despite_interruption([this] { clean_up(); });
  }
  if (failure_) return std::unexpected(*failure_);
  result_.latency.all.merge(result_.latency.puts);
  result_.latency.all.merge(result_.latency.gets);
  return std::move(result_);
}

bool Bench::connect(std::size_t count) {
  for (std::size_t i = connections_.size(); i < count; ++i) {
    connections_.push_back(
        std::make_unique<Connection>(*this, plan_.endpoints[i % plan_.endpoints.size()]));
  }
  connect_timer_.start(kConnectPatience, [this] {
    abort({ErrorCode::kNotFound, "could not establish all connections within 5 s"});
  });
  const bool connected = wait([&] { return ready_ == count; });
  connect_timer_.cancel();
  return connected;
}

void Bench::on_ready(Connection& connection) {
  if (std::exchange(connection.is_lost, false)) {
    ++result_.reconnects;
    if (phase_ == Phase::kStage) return;
    start_watchers(connection);
    return unpark(connection);
  }
  ++ready_;
  loop_.wake();
}

void Bench::on_closed(Connection& connection, const Error& why) {
  if (phase_ <= Phase::kStage && stage_ == BenchStage::kPreload) return abort(why);
  connection.retry_at = 0;
  const bool was_lost = std::exchange(connection.is_lost, true);
  note_error((was_lost ? "could not reconnect to " : "lost a connection to ") + why.context);
}

void Bench::reconnect() {
  for (const auto& connection : connections_) {
    if (!connection->is_lost) continue;
    // A client with two protocols can still await replies on one of them.
    if (connection->open == 0 && clock_micros() >= connection->retry_at) connection->dial();
    unpark(*connection);
  }
}

void Bench::unpark(Connection& connection) {
  const Micros now = clock_micros();
  for (const std::uint32_t id : std::exchange(connection.parked, {})) reuse(id, now);
}

// The first error ends the stage.
bool Bench::run_stage(BenchStage stage) {
  CAPSTAN_ASSERT(open_ == 0);
  phase_ = Phase::kStage;
  stage_ = stage;
  stage_requests_ = 0;
  slots_.resize(
      stage == BenchStage::kCleanup
          ? kCleanupInflight
          : std::clamp(plan_.clients * plan_.inflight, kPreloadInflightMin, kPreloadInflightMax));
  for (std::uint32_t id = 0; id < slots_.size(); ++id) continue_stage(id);
  return wait([this] { return open_ == 0; });
}

void Bench::continue_stage(std::uint32_t id) {
  BenchRequest& request = slots_[id].request;
  if (failure_ || !(app_ ? app_->next_in(stage_, stage_requests_++, clock_micros(), request)
                         : requests_.next_preload(request))) {
    return;
  }
  for (std::size_t tried = 0; tried < plan_.clients; ++tried) {
    if (send(id, (id + tried) % plan_.clients)) return;
  }
  abort({ErrorCode::kNotFound, "the connection is closed"});
}

void Bench::verify() {
  // Each event restarts the timer, so a watcher may be slow but not silent.
  connect_timer_.start(plan_.deadline, [this] { loop_.wake(); });
  const auto is_settled = [this] {
    return app_->watchers_are_current() || active_watchers_ < app_->watchers();
  };
  if (!wait([&] { return is_settled() || !connect_timer_.armed(); })) return;
  if (!is_settled()) note_wrong("watch", "an acknowledged write has no event");
  run_stage(BenchStage::kVerify);
  if (const auto failure = std::exchange(failure_, std::nullopt)) {
    note_error("verification: " + failure->context);
  }
}

void Bench::clean_up() {
  // An open write could recreate a deleted key. A failure keeps the stage from sending more.
  std::optional<Error> earlier = std::exchange(failure_, Error{ErrorCode::kBusy, "interrupted"});
  phase_ = Phase::kStage;
  connect_timer_.cancel();
  const bool drained = loop_.run_until([this] { return open_ == 0; });
  failure_.reset();
  if (!drained || (may_have_written_ && !run_stage(BenchStage::kCleanup))) {
    const std::string message = "cleanup: keys with the prefix " + plan_.prefix +
                                " may remain: " + (failure_ ? failure_->context : "interrupted");
    ++result_.errors[message];
    if (earlier) earlier->context += '\n' + message;
  }
  failure_ = std::move(earlier);
}

// Watcher i uses connection i modulo the number of connections.
void Bench::start_watchers(Connection& connection) {
  for (std::size_t watcher = 0; app_ && watcher < app_->watchers(); ++watcher) {
    if (connections_[watcher % plan_.clients].get() != &connection) continue;
    ++active_watchers_;
    connection.client->watch(app_->watch(watcher), [this, watcher](const net::GrpcReply& reply) {
      on_events(watcher, reply);
    });
  }
}

void Bench::on_events(std::size_t watcher, const net::GrpcReply& reply) {
  if (phase_ == Phase::kStage) return;
  if (phase_ == Phase::kDraining) {
    connect_timer_.start(plan_.deadline, [this] { loop_.wake(); });
    loop_.wake();
  }
  if (reply.outcome != Outcome::kOk) {
    --active_watchers_;
    return note_error("a watch ended: " + reply.message);
  }
  const Micros now = clock_micros();
  for (const KeyValue& kv : reply.kvs) {
    const BenchApp::Event event = app_->observe(watcher, kv);
    if (!event.fault.empty()) {
      note_wrong("watch", event.fault);
    } else if (measured(event.written)) {
      result_.latency.by_request["watch"].record(static_cast<std::uint64_t>(now - event.written));
    }
  }
}

void Bench::check_reply(std::uint32_t id, const BenchReply& reply, Micros now) {
  if (!app_) return;
  const BenchRequest& request = slots_[id].request;
  const BenchApp::Fault fault = app_->finish(request, reply, now);
  if (!fault.empty()) note_wrong(request.step.name, fault);
}

// These messages are a small fixed set, so kErrorMessagesMax does not apply.
void Bench::note_wrong(std::string_view request, BenchApp::Fault fault) {
  ++result_.wrong;
  ++result_.errors["wrong reply to " + std::string(request) + ": " + std::string(fault)];
}

void Bench::measure() {
  if (plan_.before_warmup) plan_.before_warmup();
  phase_ = Phase::kWarmingUp;
  for (const auto& connection : connections_) start_watchers(*connection);
  slots_.resize(std::size_t{plan_.clients} * plan_.inflight);
  begin_ = clock_micros();
  part_begin_ = window_begin_ = begin_ + plan_.warmup;
  window_end_ = window_begin_ + (plan_.grow ? kGrowthTimeMax : plan_.duration);
  for (std::uint32_t id = 0; id < slots_.size(); ++id) {
    if (plan_.grow && issued_++ >= plan_.keys) break;
    plan_.rate == 0 ? issue(id, begin_, begin_) : idle_.push_back(id);
  }
  if (!plan_.grow) connect_timer_.every(kReconnectInterval, [this] { reconnect(); });
  on_alarm();
  wait([this] { return phase_ == Phase::kDraining && open_ == 0; });
  if (phase_ == Phase::kMeasuring) {  // interrupted
    window_end_ = std::min(window_end_, clock_micros());
    end_window();
  }
}

void Bench::on_alarm() {
  if (phase_ == Phase::kStage) return;  // the cleanup after an interruption
  const Micros now = clock_micros();
  if (phase_ == Phase::kWarmingUp && now >= window_begin_) {
    phase_ = Phase::kMeasuring;
    add_cpu_times(-1);
  }
  if (plan_.part > 0 && now >= std::min(part_begin_ + plan_.part, window_end_)) end_part(now);
  if (plan_.rate > 0) issue_due(now);
  if (now >= window_end_) return end_window();
  Micros next = phase_ == Phase::kWarmingUp ? window_begin_ : window_end_;
  if (plan_.part > 0) next = std::min(next, part_begin_ + plan_.part);
  if (plan_.rate > 0) next = std::min(next, std::max(next_due(), now + kSendIntervalMin));
  alarm_.set(next);
}

bool Bench::send(std::uint32_t id, std::size_t connection_index) {
  Connection& connection = *connections_[connection_index];
  if (!connection.client->ready()) return false;
  ++open_;
  ++connection.open;
  connection.client->send(id, slots_[id].request);
  return true;
}

void Bench::send_or_park(std::uint32_t id, Micros now) {
  if (send(id, id % plan_.clients)) return;
  const BenchReply unsent{Outcome::kFailed, "the connection is closed"};
  check_reply(id, unsent, now);
  count(slots_[id], unsent, now);
  connections_[id % plan_.clients]->parked.push_back(id);
}

void Bench::issue(std::uint32_t id, Micros due, Micros now) {
  Slot& slot = slots_[id];
  slot.due = due;
  slot.sent = now;
  app_ ? app_->next(now, slot.request) : requests_.next(slot.request);
  send_or_park(id, now);
}

void Bench::issue_due(Micros now) {
  for (; !idle_.empty(); idle_.pop_front(), ++issued_) {
    const Micros due = next_due();
    if (due > now || due >= window_end_) return;
    const Micros lag = now - std::max(due, slots_[idle_.front()].idle_since);
    if (measured(due)) result_.latency.send_lag.record(static_cast<std::uint64_t>(lag));
    issue(idle_.front(), due, now);
  }
}

void Bench::on_reply(std::uint32_t id, const BenchReply& reply) {
  --open_;
  const Micros now = clock_micros();
  check_reply(id, reply, now);
  has_succeeded_ |= reply.is_ok();
  may_have_written_ |= reply.outcome != Outcome::kFailed;
  if (open_ == 0 && (phase_ == Phase::kStage || phase_ == Phase::kDraining)) loop_.wake();
  if (phase_ == Phase::kStage) {
    if (reply.is_ok()) return continue_stage(id);
    const bool is_refused = app_ && reply.outcome == Outcome::kFailed;
    return abort(
        {is_refused ? ErrorCode::kMismatch : ErrorCode::kNotFound, std::string(reply.text)});
  }
  Slot& slot = slots_[id];
  if (reply.is_ok() && std::exchange(slot.request.then_update, false)) {
    slot.request.action = WorkloadAction::kUpdate;
    slot.request.operand = reply.text;
    return send_or_park(id, now);
  }
  count(slot, reply, now);
  if (plan_.grow) return continue_growth(id, now);
  reuse(id, now);
}

void Bench::reuse(std::uint32_t id, Micros now) {
  if (now >= window_end_) return;
  if (plan_.rate == 0) return issue(id, now, now);
  slots_[id].idle_since = now;
  idle_.push_back(id);
  issue_due(now);
}

// The run ends early if every connection is lost.
void Bench::continue_growth(std::uint32_t id, Micros now) {
  if (issued_++ < plan_.keys) issue(id, now, now);
  if (result_.total() * kGrowthParts >= plan_.keys * (growth_parts_ + 1)) {
    ++growth_parts_;
    end_part(now);
  }
  if (open_ > 0) return;
  window_end_ = now;
  end_window();
}

// Throughput counts the replies in the window. At a fixed rate, latency is that of the requests due
// in the window, whenever the reply came. Every error after the warm-up counts.
void Bench::count(const Slot& slot, const BenchReply& reply, Micros now) {
  result_.answered_in_ap_mode |= reply.ap_mode;
  const auto took = static_cast<std::uint64_t>(now - slot.due);
  if (reply.is_ok()) {
    if (measured(now)) {
      ++result_.ok;
      if (reply.declined) ++result_.declined;
      if (reply.not_found) {
        ++result_.not_found;
        ++part_.not_found;
      }
      if (plan_.part > 0 || plan_.grow) part_.latency.record(took);
    }
    if (measured(plan_.rate == 0 ? now : slot.due)) {
      (is_read(slot.request.action) ? result_.latency.gets : result_.latency.puts).record(took);
      if (app_) result_.latency.by_request[slot.request.step.name].record(took);
    }
    return;
  }
  if (now < window_begin_) return;
  if (reply.outcome == Outcome::kFailed) {
    result_.latency.refused.record(static_cast<std::uint64_t>(now - slot.sent));
  }
  ++part_.not_ok;
  result_.add(reply.outcome);
  note_error(std::string(reply.text));
}

void Bench::note_error(const std::string& message) {
  if (result_.errors.size() < kErrorMessagesMax || result_.errors.contains(message)) {
    ++result_.errors[message];
  }
}

void Bench::add_cpu_times(double sign) {
  result_.cpu_seconds += sign * in_seconds(clock_micros(CLOCK_PROCESS_CPUTIME_ID));
  if (plan_.server_cpu_seconds) result_.server_cpu_seconds += sign * plan_.server_cpu_seconds();
  const MachineTimes machine = machine_times();
  result_.machine.in_processes += sign * machine.in_processes;
  result_.machine.total += sign * machine.total;
}

void Bench::end_part(Micros now) {
  part_.from = in_seconds(part_begin_ - window_begin_);
  part_.seconds = in_seconds(std::min(now, window_end_) - part_begin_);
  plan_.on_part(std::exchange(part_, {}));
  part_begin_ = now;
}

void Bench::end_window() {
  phase_ = Phase::kDraining;
  connect_timer_.cancel();
  loop_.wake();
  add_cpu_times(1);
  result_.seconds = in_seconds(window_end_ - window_begin_);
  // A request that was due and never sent has waited until now at least.
  for (; plan_.rate > 0 && next_due() < window_end_; ++issued_) {
    if (!measured(next_due())) continue;
    ++result_.never_sent;
    result_.latency.all.record(static_cast<std::uint64_t>(window_end_ - next_due()));
  }
}

}  // namespace

Result<BenchResult> run_bench(BenchLoop& loop, const BenchPlan& plan, BenchRequests& requests) {
  constexpr Micros kExtendedMax = 10 * kSecond;
  for (BenchPlan extended = plan;; extended.duration *= 4) {
    Result<BenchResult> result = Bench(loop, extended, requests).run();
    if (!result || !result->has_no_reply() || loop.interrupted() ||
        extended.duration >= kExtendedMax)
      return result;
    std::fputs("no reply arrived in the measured time; measuring four times as long\n", stderr);
    extended.prefix += "again/";  // an app needs new keys
  }
}

}  // namespace capstan::lab
