// The sustained loads of `capstan bench --app`. Each one generates the requests of an application
// and checks the replies against a model of its data. It does no I/O and reads no clock.
//
//   preload ─► measured requests ─► verification ─► cleanup
//
// The caller passes the reply to every request to finish(), and ends one stage before it begins the
// next. All requests go to one node, so a reply must reflect every earlier acknowledged write.
//
// Invariants:
//   - Every key begins with the plan's prefix.
//   - A record has at most one open request, so the model knows the correct reply.
//   - A write with an unknown outcome can take effect at any later time. Replies about its record
//     are from then on checked only for intact values.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/api/watch.h"
#include "core/util/random.h"
#include "lab/bench/bench_client.h"

namespace capstan::lab {

inline constexpr std::uint32_t kAppValueBytesMin = 32;  // a record number and a stamp
inline constexpr std::int64_t kAppKeysMax = 100'000'000;

enum class BenchStage : std::uint8_t { kPreload, kVerify, kCleanup };

class BenchApp {
 public:
  // What is wrong with a reply, as a string literal. Empty for a correct reply.
  using Fault = std::string_view;

  explicit BenchApp(const BenchPlan& plan);  // the plan must outlive the load
  virtual ~BenchApp() = default;

  // Makes request `index` of an unmeasured stage. False if the stage has fewer requests.
  bool next_in(BenchStage stage, std::uint64_t index, Micros now, BenchRequest& request);
  void next(Micros now, BenchRequest& request);
  Fault finish(const BenchRequest& request, const BenchReply& reply, Micros now);

  virtual std::size_t watchers() const { return 0; }
  // The request that starts a watcher after the preload, or resumes it.
  virtual WatchRequest watch(std::size_t /*watcher*/) { return {}; }
  struct Event {
    Fault fault = {};
    Micros written = 0;  // when its write was sent
  };
  virtual Event observe(std::size_t /*watcher*/, const KeyValue& /*kv*/) { return {}; }
  // Whether every watcher has received every acknowledged write.
  virtual bool watchers_are_current() const { return true; }

 protected:
  virtual bool make_in(BenchStage stage, std::uint64_t index, BenchRequest& request) = 0;
  virtual void make(BenchRequest& request) = 0;
  // Updates the model with a successful reply.
  virtual Fault check(const BenchRequest& request, const BenchReply& reply, Micros now) = 0;
  virtual void on_error(const BenchRequest& /*request*/, Outcome /*outcome*/) {}

  // Gives the request a random record without an open request. Requires that one exists.
  std::uint64_t reserve_record(BenchRequest& request);
  bool is_doubtful(std::uint64_t record) const { return doubtful_[record]; }
  bool draws(int percent) { return rng_.between(0, 99) < percent; }

  // Both results are valid until the next call of the same function.
  const std::string& key_of(std::uint64_t record);
  const std::string& value_of(std::uint64_t record, Micros stamp);
  struct Value {
    std::uint64_t record = 0;
    Micros stamp = 0;
  };
  std::optional<Value> parse_value(std::string_view value) const;  // empty if it is damaged

  // Makes the request a Redis command. The first word must be a string literal.
  static void set_command(BenchRequest& request, std::initializer_list<std::string_view> words);

  const BenchPlan& plan_;
  Rng rng_;

 private:
  std::vector<bool> reserved_, doubtful_;  // by record
  std::string key_, value_;
};

struct BenchAppType {
  std::string_view name;
  std::string_view description;  // for reports
  BenchProtocol protocol;
  std::optional<int> get_percent;            // the default; empty if the mix is fixed
  std::optional<std::uint32_t> value_bytes;  // the default; empty if the load has no values
  bool reserves_records = true;              // it needs as many keys as open requests
  bool expires = false;
  bool requires_cp = false;
  std::unique_ptr<BenchApp> (*create)(const BenchPlan& plan);
};

template <class App>
std::unique_ptr<BenchApp> create_bench_app(const BenchPlan& plan) {
  return std::make_unique<App>(plan);
}

extern const BenchAppType kSessionsApp, kQueueApp, kLeaderboardApp, kKubernetesApp;
inline constexpr const BenchAppType* kBenchApps[] = {&kSessionsApp, &kQueueApp, &kLeaderboardApp,
                                                     &kKubernetesApp};

}  // namespace capstan::lab
