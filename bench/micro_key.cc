// One command on an AP key and its merge at a peer: on the engine's rows, and on a stored key
// (ap/key/stored_key.h). The argument is the number of fields in the hash.
#include <benchmark/benchmark.h>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "ap/key/stored_key.h"
#include "ap/legacy/replica_data.h"
#include "bench/replica_pair.h"

namespace capstan::ap {
namespace {

enum class Load : std::uint8_t { kSetEx, kExpire, kHset, kCreateAndDelete };
constexpr std::int64_t kTtlMs = 3'600'000;
constexpr std::size_t kFieldsInAll = 20'000;

std::string field_name(std::int64_t number) { return "field" + std::to_string(number); }

class RowPair {
 public:
  void set_ex(const std::string& key) { run({"set", key, value_, "px", std::to_string(kTtlMs)}); }
  void expire(const std::string& key) { run({"pexpire", key, std::to_string(kTtlMs)}); }
  void del(const std::string& key) { run({"del", key}); }
  void hset(const std::string& key, std::int64_t first, std::int64_t count) {
    std::vector<std::string> args{"hset", key};
    for (std::int64_t n = first; n < first + count; ++n) {
      args.push_back(field_name(n));
      args.push_back(value_);
    }
    run(std::move(args));
  }

  std::size_t sent_bytes = 0;

 private:
  void run(std::vector<std::string> args) {
    Executed done;
    legacy::ReplicaData store(*pair_.replicas[0], pair_.tables[0], done);
    run_data(store, {std::move(args)});
    if (done.last.sequence.value < last_sent_ + kBatch) return;
    last_sent_ = done.last.sequence.value;
    pair_.replicas[0]->receive({2}, pair_.replicas[1]->beat({1}));
    std::optional<Delta> delta = pair_.turn(0);
    if (!delta) return;
    sent_bytes += delta->packed->size();
    pair_.deliver(1, *std::move(delta));
  }

  Pair pair_;
  std::uint64_t last_sent_ = 0;
  std::string value_ = std::string(16, 'v');
};

class StoredKeyPair {
 public:
  void set_ex(const std::string& key) {
    run(key, [&](KeyCommand& write) {
      write.clear();
      write.put(kOwnCell, value_);
      write.renew(kClock.now + kTtlMs);
    });
  }
  void expire(const std::string& key) {
    run(key, [](KeyCommand& write) { write.renew(kClock.now + kTtlMs); });
  }
  void del(const std::string& key) {
    run(key, [](KeyCommand& write) { write.clear(); });
  }
  void hset(const std::string& key, std::int64_t first, std::int64_t count) {
    run(key, [&](KeyCommand& write) {
      for (std::int64_t n = first; n < first + count; ++n) write.put(field_name(n), value_);
    });
  }

  std::size_t sent_bytes = 0;

 private:
  static constexpr KeyClock kClock{1'790'000'000'000, 1'790'000'000'000};

  void run(const std::string& name, const auto& command) {
    const Dot dot{writer_, next(seen_.of(writer_))};
    StoredKey ours(tables_[0], Space::kCell, name);
    ours.rules().settle(dot, kClock);
    KeyCommand write(ours.rules(), {{dot.sequence.value * 2}, dot});
    command(write);
    const std::string message = pack_key(write.changes());
    benchmark::DoNotOptimize(ours.digest());
    ours.save();
    sent_bytes += name.size() + message.size();

    const VersionVector before = seen_;
    seen_.raise(writer_, dot.sequence);
    StoredKey theirs(tables_[1], Space::kCell, name);
    theirs.rules().receive({unpack_key(message).value(), seen_, before}, {}, kClock);
    benchmark::DoNotOptimize(theirs.digest());
    theirs.save();
  }

  MemoryBase bases_[2];
  Table tables_[2]{Table(bases_[0]), Table(bases_[1])};
  Actor writer_{{1}, 1};
  VersionVector seen_;
  std::string value_ = std::string(16, 'v');
};

template <class Replicas, Load kLoad>
void key_command(benchmark::State& state) {
  const std::int64_t fields = state.range(0);
  std::vector<std::string> keys(kFieldsInAll / static_cast<std::size_t>(fields));
  Replicas replicas;
  for (std::size_t n = 0; n < keys.size(); ++n) {
    keys[n] = "key-" + std::to_string(n);
    if (kLoad == Load::kExpire || kLoad == Load::kHset) replicas.hset(keys[n], 0, fields);
  }
  replicas.sent_bytes = 0;
  std::size_t turn = 0;
  for ([[maybe_unused]] auto iteration : state) {
    const std::string& key = keys[++turn % keys.size()];
    if (kLoad == Load::kSetEx) replicas.set_ex(key);
    if (kLoad == Load::kExpire) replicas.expire(key);
    if (kLoad == Load::kHset)
      replicas.hset(key, static_cast<std::int64_t>(turn * 7919) % fields, 1);
    if (kLoad != Load::kCreateAndDelete) continue;
    replicas.hset(key, 0, fields);
    replicas.del(key);
  }
  state.counters["sent_bytes"] = {static_cast<double>(replicas.sent_bytes),
                                  benchmark::Counter::kAvgIterations};
}

void small_hashes(benchmark::internal::Benchmark* run) { run->Arg(1)->Arg(8)->Arg(32)->Arg(128); }

BENCHMARK(key_command<RowPair, Load::kSetEx>)->Arg(1);
BENCHMARK(key_command<StoredKeyPair, Load::kSetEx>)->Arg(1);
BENCHMARK(key_command<RowPair, Load::kExpire>)->Apply(small_hashes);
BENCHMARK(key_command<StoredKeyPair, Load::kExpire>)->Apply(small_hashes);
BENCHMARK(key_command<RowPair, Load::kHset>)->Apply(small_hashes)->Arg(kFieldsInAll);
BENCHMARK(key_command<StoredKeyPair, Load::kHset>)->Apply(small_hashes)->Arg(kFieldsInAll);
BENCHMARK(key_command<RowPair, Load::kCreateAndDelete>)->Apply(small_hashes);
BENCHMARK(key_command<StoredKeyPair, Load::kCreateAndDelete>)->Apply(small_hashes);

}  // namespace
}  // namespace capstan::ap
