// A session cache with sliding expiry. A record is a session.
#include "lab/bench/bench_app.h"

namespace capstan::lab {
namespace {

class SessionsApp final : public BenchApp {
 public:
  explicit SessionsApp(const BenchPlan& plan) : BenchApp(plan), sessions_(plan.keys) {}

 private:
  enum Kind : std::uint8_t { kStore, kRenew, kDelete };
  static constexpr int kDeletePercent = 25;           // of the requests other than GETEX
  static constexpr Micros kClockTolerance = kSecond;  // between the members of a cluster
  static constexpr std::uint64_t kKeysPerCleanup = 16;

  // The server sets the deadline between the request and its reply. Both bounds are 0 for a
  // session that does not exist.
  struct Session {
    Micros stamp = 0, earliest_end = 0, latest_end = 0;
  };

  bool make_in(BenchStage stage, std::uint64_t index, BenchRequest& request) override {
    if (stage == BenchStage::kPreload && index < plan_.keys) {
      // Equal TTLs would make all sessions expire in one burst.
      store(request, rng_.between(1, plan_.ttl / kMillisecond));
      return true;
    }
    if (stage != BenchStage::kCleanup) return false;
    set_command(request, {"DEL"});
    const std::uint64_t end = std::min(plan_.keys, (index + 1) * kKeysPerCleanup);
    for (std::uint64_t record = index * kKeysPerCleanup; record < end; ++record) {
      request.words.push_back(key_of(record));
    }
    return request.words.size() > 1;
  }

  void make(BenchRequest& request) override {
    const std::uint64_t record = reserve_record(request);
    const std::int64_t ttl_ms = plan_.ttl / kMillisecond;
    if (draws(plan_.get_percent)) {
      request.step.kind = kRenew;
      request.step.number = ttl_ms;
      set_command(request, {"GETEX", key_of(record), "PX", std::to_string(ttl_ms)});
    } else if (draws(kDeletePercent)) {
      request.step.kind = kDelete;
      set_command(request, {"DEL", key_of(record)});
    } else {
      store(request, ttl_ms);
    }
  }

  void store(BenchRequest& request, std::int64_t ttl_ms) {
    AppStep& step = request.step;
    step.kind = kStore;
    step.number = ttl_ms;
    set_command(request, {"SET", key_of(step.record), value_of(step.record, step.sent), "PX",
                          std::to_string(ttl_ms)});
  }

  Fault check(const BenchRequest& request, const BenchReply& reply, Micros now) override {
    const AppStep& step = request.step;
    const Session before = sessions_[step.record];
    const Micros ttl = step.number * kMillisecond;
    const bool remains = step.kind != kDelete && !reply.not_found;
    sessions_[step.record] =
        remains ? Session{step.kind == kStore ? step.sent : before.stamp,
                          step.sent + ttl - kClockTolerance, now + ttl + kClockTolerance}
                : Session{};
    if (step.kind == kStore) return reply.scalar == "OK" ? "" : "the reply is not OK";

    const bool found = step.kind == kDelete ? reply.integer == 1 : !reply.not_found;
    const std::optional<Value> value = parse_value(reply.scalar);
    if (remains && (!value || value->record != step.record)) return "the value is damaged";
    if (is_doubtful(step.record)) return {};
    if (!found) return now < before.earliest_end ? "a session ended before its TTL" : "";
    if (step.sent > before.latest_end) return "an expired or deleted session exists";
    return value && value->stamp != before.stamp ? "the value is stale" : "";
  }

  std::vector<Session> sessions_;
};

}  // namespace

const BenchAppType kSessionsApp{
    .name = "sessions",
    .description =
        "GETEX reads a session and renews its TTL. Three quarters of the other "
        "requests are SET with a TTL, and one quarter is DEL.",
    .protocol = BenchProtocol::kResp,
    .get_percent = 80,
    .value_bytes = 256,
    .expires = true,
    .create = create_bench_app<SessionsApp>};

}  // namespace capstan::lab
