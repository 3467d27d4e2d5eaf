#include "lab/bench/bench_load.h"

#include <algorithm>
#include <cstdio>
#include <ctime>
#include <deque>
#include <utility>

#include "lab/bench/bench_client.h"
#include "lab/report/formatted.h"
#include "net/io/uv_timer.h"

namespace capstan::lab {
namespace {

constexpr Micros kConnectPatience = 5 * kSecond;
constexpr Micros kReconnectInterval = 100 * kMillisecond;
constexpr std::uint32_t kPreloadInflightMin = 256, kPreloadInflightMax = 1024;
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
      : loop_(loop), plan_(plan), requests_(requests), connect_timer_(loop.events()) {}
  Result<BenchResult> run();

 private:
  enum class Phase { kConnecting, kPreloading, kWarmingUp, kMeasuring, kDraining };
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
  bool preload();
  void measure();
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

  bool send(std::uint32_t id);
  void send_or_park(std::uint32_t id, Micros now);
  void reuse(std::uint32_t id, Micros now);
  void preload_next(std::uint32_t id);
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
  net::Timer connect_timer_;
  PreciseAlarm alarm_;
  std::vector<std::unique_ptr<Connection>> connections_;
  std::vector<Slot> slots_;
  std::deque<std::uint32_t> idle_;  // fixed rate; a queue, so that all connections get load
  Phase phase_ = Phase::kConnecting;
  std::size_t ready_ = 0;
  std::uint64_t open_ = 0;
  Micros begin_ = 0, window_begin_ = 0, window_end_ = 0;
  std::uint64_t issued_ = 0;  // fixed rate and growth
  std::uint64_t growth_parts_ = 0;
  BenchPart part_;
  Micros part_begin_ = 0;
  std::optional<Error> failure_;
  BenchResult result_;
};

Result<BenchResult> Bench::run() {
  if (const Status ok = alarm_.open(loop_.events(), [this] { on_alarm(); }); !ok) {
    return std::unexpected(ok.error());
  }
  // One connection per endpoint logs in first, so that each server hashes the password only once.
  const std::size_t first = std::min<std::size_t>(plan_.endpoints.size(), plan_.clients);
  if (connect(first) && connect(plan_.clients) && preload()) measure();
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
    return unpark(connection);
  }
  ++ready_;
  loop_.wake();
}

void Bench::on_closed(Connection& connection, const Error& why) {
  if (phase_ <= Phase::kPreloading) return abort(why);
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

bool Bench::preload() {
  phase_ = Phase::kPreloading;
  slots_.resize(
      std::clamp(plan_.clients * plan_.inflight, kPreloadInflightMin, kPreloadInflightMax));
  for (std::uint32_t id = 0; id < slots_.size(); ++id) preload_next(id);
  return wait([this] { return open_ == 0; });
}

void Bench::preload_next(std::uint32_t id) {
  if (requests_.next_preload(slots_[id].request) && !send(id)) {
    abort({ErrorCode::kNotFound, "preload: the connection is closed"});
  }
}

void Bench::measure() {
  if (plan_.before_warmup) plan_.before_warmup();
  phase_ = Phase::kWarmingUp;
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

bool Bench::send(std::uint32_t id) {
  Connection& connection = *connections_[id % plan_.clients];
  if (!connection.client->ready()) return false;
  ++open_;
  ++connection.open;
  connection.client->send(id, slots_[id].request);
  return true;
}

void Bench::send_or_park(std::uint32_t id, Micros now) {
  if (send(id)) return;
  count(slots_[id], {Outcome::kFailed, "the connection is closed"}, now);
  connections_[id % plan_.clients]->parked.push_back(id);
}

void Bench::issue(std::uint32_t id, Micros due, Micros now) {
  Slot& slot = slots_[id];
  slot.due = due;
  slot.sent = now;
  requests_.next(slot.request);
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
  const bool ok = reply.outcome == Outcome::kOk || reply.outcome == Outcome::kOkLocal;
  if (open_ == 0 && (phase_ == Phase::kPreloading || phase_ == Phase::kDraining)) loop_.wake();
  if (phase_ == Phase::kPreloading) {
    if (!ok) return abort({ErrorCode::kNotFound, "preload: " + std::string(reply.text)});
    return preload_next(id);
  }
  Slot& slot = slots_[id];
  const Micros now = clock_micros();
  if (ok && std::exchange(slot.request.then_update, false)) {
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
  if (reply.outcome == Outcome::kOk || reply.outcome == Outcome::kOkLocal) {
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
  }
}

}  // namespace capstan::lab
