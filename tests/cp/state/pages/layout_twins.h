// Sends the same commands to CP stores that differ only in their layout.
//
// The store of cluster version 4 is the model. The others have pages of several sizes, and convert
// their rows at several speeds. Version 5 writes other elements into a HyperLogLog, so those writes
// continue after the upgrade only with every third seed, whose model is upgraded too.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <ranges>
#include <set>
#include <sstream>
#include <string>
#include <vector>

#include "core/util/random.h"
#include "cp/state/live_rows.h"
#include "datatypes/data_command.h"
#include "datatypes/databases.h"
#include "datatypes/legacy/rank_index.h"
#include "datatypes/script_call.h"
#include "tests/cp/state/layout_scenarios.h"

namespace capstan::test {

// Most commands that are drawn from the table alone fail, so most are from these forms, by type. K
// is a key, M a member, N a small number, I an index, V a value, and * repeats the rest.
inline constexpr ByteView kLayoutForms =
    "hset K * M V;hdel K * M;hgetall K;hincrby K M N;hrandfield K N I;part K h  N|"
    "sadd K * M;srem K * M;spop K N N;smove K K M;sinterstore K K K;rw.add K M|"
    "zadd K * I M;zadd K * I M;zrem K * M;zincrby K I M;zrank K M;zrevrank K M;zpopmin K N;"
    "zcount K I I;zrange K I I withscores;zrevrange K I I;zremrangebyrank K I N;"
    "zrangebyscore K I +inf limit N N;zrevrangebyscore K +inf I limit N N|"
    "lpush K * V;rpush K * V;lpop K N;rpop K N;lrange K I I;lindex K I;linsert K before V V;"
    "ltrim K N I;lmove K K left right;redelivery.pop left 1 20 K|"
    "xadd K 0-* M V;xadd K maxlen N 0-* M V;xrange K - +;xrevrange K + - count N;"
    "xgroup create K g 0 mkstream;xreadgroup N g c ack K >;xpending K g now=0|"
    "pfadd K * M;pfcount K|"
    R"(json.set K $ {"a":[1,2],"b":{"c":3}};json.get K;mv.set K V;set K V nx|)"
    "del K;del K;rename K K;copy K K replace;pexpire K 30;persist K;list  z N;list K  N";

inline std::vector<std::string> split_at(char separator, ByteView text) {
  std::vector<std::string> parts;
  for (const auto part : std::views::split(text, separator)) parts.emplace_back(ByteView(part));
  return parts;
}

class LayoutTwins {
 public:
  using Words = LayoutStore::Words;

  // With `from_history`, the first steps run before cluster version 4.
  explicit LayoutTwins(std::uint64_t seed, bool from_history = false)
      : rng_(seed), seed_(seed), from_history_(from_history) {
    if (!from_history) std::ranges::for_each(stores, &LayoutStore::upgrade);
    stores[2].machine.set_page_bytes(std::array{1UZ, 100UZ, 300UZ}[seed % 3]);
  }

  // Returns the first difference, or an empty string.
  std::string run(int steps) {
    for (int step = 0; step < steps; ++step) {
      for (LayoutStore& store : stores) {
        const bool stays_old = &store == stores.data() && seed_ % 3 != 2;
        if (step == steps / 5) stays_old ? store.upgrade() : store.upgrade_to_pages();
        if (from_history_ && step % (steps / 8) == 0 && step > steps / 3) store.compact();
        store.set_time(1'000 + step);
      }
      const Revision before = stores[0].machine.revision();
      const Words words = rng_.chance(0.7) ? from_form() : from_table();
      const bool layouts_differ =
          stores[0].machine.mvcc().uses_pages() != stores[1].machine.mvcc().uses_pages();
      if (layouts_differ && (words[0] == "pfadd" || words[0] == "pfmerge")) continue;
      std::string problem = send(words);
      if (rng_.chance(0.1)) std::ranges::for_each(stores, &LayoutStore::expire);
      convert_some(step);
      if (problem.empty()) problem = compare(before, step % 20 == 0);
      if (!problem.empty())
        return "step " + std::to_string(step) + ", " + words[0] + ": " + problem;
    }
    return {};
  }

  // The model, a store that never converts, one that converts slowly, and one that does so at once.
  std::array<LayoutStore, 4> stores;
  std::size_t refusals = 0;
  std::size_t kept_values = 0;  // that the pages of the last store refer to, summed over the steps
  std::set<std::string> succeeded;  // names of commands

 private:
  static constexpr std::array<ByteView, 7> kKeys{"a", "b", {"a\0", 2}, "ab", {"\0\1", 2}, "c", "d"};

  std::string word(char kind) {
    constexpr std::array kSizes{
        0UZ, 1UZ, 1UZ, 9UZ, cp::kInlineValueBytesMax, cp::kInlineValueBytesMax + 1};
    const std::size_t key = rng_.chance(0.9) ? usual_key_ : rng_.below(kKeys.size());
    if (kind == 'K') return (key == 5 ? database_prefix(1) : "") + std::string(kKeys[key]);
    if (kind == 'M') return std::to_string(rng_.below(is_bulk_ ? 3'000 : 40));
    if (kind == 'N') return std::to_string(1 + rng_.below(4));
    if (kind == 'I') return std::to_string(rng_.between(-20, 20));
    return std::string(kSizes[rng_.below(is_bulk_ ? 4 : kSizes.size())], word('N')[0]);
  }

  Words from_form() {
    static const Words types = split_at('|', kLayoutForms);
    const std::size_t type = rng_.below(types.size());
    const Words forms = split_at(';', types[type]);
    Words form = split_at(' ', forms[rng_.below(forms.size())]), words;
    usual_key_ = type < kKeys.size() ? (type + seed_) % kKeys.size() : rng_.below(kKeys.size());
    is_bulk_ = rng_.chance(0.03);  // enough elements for a new generation
    const auto repeated = std::ranges::find(form, "*");
    const Words group(repeated == form.end() ? repeated : repeated + 1, form.end());
    form.erase(repeated, form.end());
    for (std::size_t left = is_bulk_ ? 700 : 1 + rng_.below(20); left > 0; --left) {
      form.insert(form.end(), group.begin(), group.end());
    }
    for (const std::string& part : form) {
      words.push_back(part.size() == 1 && ByteView("KMNIV").contains(part) ? word(part[0]) : part);
    }
    is_bulk_ = false;
    return words;
  }

  Words from_table() {
    const DataCommand& command = data_commands()[rng_.below(data_commands().size())];
    if (is_script(command) || command.first_key == 0) return from_table();
    Words words{std::string(command.name)};
    while (!command.fits(words.size())) words.push_back(word(rng_.chance(0.5) ? 'N' : 'M'));
    command.each_key(words, [&](std::string& key) { key = word('K'); });
    return words;
  }

  // Tight limits make a command roll back. The stores with pages must agree on that, and must not
  // refuse what the model accepts.
  std::string send(const Words& words) {
    const RequestLimits usual = RequestLimits().at(ClusterVersion::k4);
    RequestLimits limits = usual;
    if (rng_.chance(0.2)) limits.write_bytes = rng_.below(2'000);
    if (rng_.chance(0.1)) limits.read_bytes = rng_.below(3'000);
    const TxnRequest txn{{}, {{DataRequest{words}}}, {}, true};
    const WriteId id{{NodeId{2}, 1}, {++sequence_}};
    const std::string command = cp::encode_command(id, "", txn, {}, {1}, limits);
    const bool model_accepts = !stores[0].machine.try_within(command, limits);
    std::vector<std::string> results;
    bool is_error = false;
    const auto apply = [&](LayoutStore& store, const std::string& bytes) {
      const cp::Applied done = store.machine.apply(bytes, {1});
      const auto* result = std::get_if<TxnResult>(&done.body);
      if (result == nullptr) return results.emplace_back("refused");
      const auto& reply = std::get<DataResult>(result->responses.at(0).result);
      is_error = std::holds_alternative<DataError>(reply.value);
      return results.emplace_back(flattened(reply));
    };
    for (LayoutStore& store : stores | std::views::drop(1)) apply(store, command);
    const bool is_refused = results[0] == "refused";
    if (is_refused && model_accepts) return "only the model accepts it";
    if (!is_refused) apply(stores[0], cp::encode_command(id, "", txn, {}, {1}, usual));
    refusals += is_refused ? 1 : 0;
    if (!is_refused && !is_error) succeeded.insert(words[0]);
    return std::ranges::count(results, results[0]) == std::ssize(results) ? ""
                                                                          : "the replies differ";
  }

  void convert_some(int step) {
    const auto converts = [](const LayoutStore& store) {
      const cp::PagedKeys& pages = store.machine.mvcc().live().pages();
      return pages.is_started() && !pages.is_complete() &&
             cp::conversion_phase(store.table) != cp::ConversionPhase::kCopy;
    };
    for (LayoutStore& store : stores | std::views::drop(2)) {
      if (cp::conversion_phase(store.table) != cp::ConversionPhase::kCopy) continue;
      cp::copy_element_values(store.table, 1 + rng_.below(5));
      const bool copies = cp::conversion_phase(store.table) == cp::ConversionPhase::kCopy;
      if (copies && rng_.chance(0.3)) cp::keep_element_values(store.table);
    }
    if (from_history_ && step % 11 == 0) stores[step % 2 == 0 ? 2 : 3].purge(1 + rng_.below(300));
    while (converts(stores[3])) stores[3].machine.move_rows_to_pages(100);
    if (const cp::LiveRows& live = stores[3].machine.mvcc().live();
        from_history_ && live.pages().is_complete()) {
      live.each(cp::kFirstPagedName, {}, [this](ByteView, const cp::NowRow& row) {
        kept_values += row.has_history ? 1 : 0;
        return true;
      });
    }
    if (converts(stores[2]) && rng_.chance(0.3)) {
      stores[2].machine.move_rows_to_pages(1 + rng_.below(rng_.chance(0.95) ? 3 : 300));
    }
    if (converts(stores[2]) || !stores[2].machine.mvcc().uses_pages()) {
      RankIndexBuilder(stores[2].table, Space::kNow).step(ClusterVersion::k4);
    }
    if (step % 37 == 0) stores[2].restart();
  }

  std::string state_of(LayoutStore& store, Revision before, bool with_elements) {
    const cp::Mvcc& mvcc = store.machine.mvcc();
    std::ostringstream out;
    out << mvcc.facts().digest << ' ' << mvcc.revision().value << ' ' << collections(store.table)
        << ' ' << tally_of(store.table, kStreamIndex) << ' '
        << store.table.get(Space::kTally, "D").value_or("");
    for (const ByteView key : kKeys) out << store.unchanged_since(std::string(key), before);
    if (!with_elements) return out.str();
    mvcc.each(KeyBounds::between(std::string(kElementArea), "\xff\xff\xff"),
              cp::Mvcc::Values::kRead, [&](const KeyValue& kv) {
                out << kv.key << kv.create_revision.value << ' ' << kv.mod_revision.value
                    << kv.value;
                return true;
              });
    return out.str();
  }

  std::string compare(Revision before, bool with_elements) {
    const std::string want = state_of(stores[0], before, with_elements);
    for (std::size_t at = 1; at < stores.size(); ++at) {
      if (state_of(stores[at], before, with_elements) == want) continue;
      return "the state of store " + std::to_string(at) + " differs";
    }
    return {};
  }

  Rng rng_;
  std::uint64_t seed_;
  bool from_history_;
  std::size_t usual_key_ = 0;  // of the last form
  bool is_bulk_ = false;
  std::uint64_t sequence_ = 0;
};

// ---- Scenarios. Each returns whether its rule held.

// The member `a` of the set `k` is in pages, and `b` and `c` are rows.
inline void convert_half(LayoutStore& store) {
  store.upgrade();
  store.call({"sadd", "k", "a", "b", "c"});
  store.upgrade_to_pages();
  store.machine.move_rows_to_pages(1);
}

inline bool conversion_keeps_every_member() {
  LayoutStore store;
  convert_half(store);
  return flattened(store.call({"smembers", "k"})) == "[a,b,c,";
}

// The history must have exactly the rows that the fields of a hash refer to.
inline bool kept_values_follow_their_fields() {
  LayoutStore store;
  const std::string value(cp::kCopiedValueBytes + 1, 'v');
  const auto kept = [&store] {
    std::size_t rows = 0;
    store.machine.mvcc().changes({1}, store.machine.revision(), [&](cp::Place, const auto& change) {
      rows += is_element(change.key) ? 1 : 0;
      return true;
    });
    return rows;
  };
  store.call({"hset", "k", "a", "copied", "b", "old", "c", value, "d", value, "e", value});
  store.call({"hset", "k", "b", value, "f", value, "small", "v"});
  store.upgrade_to_pages();
  cp::copy_element_values(store.table, 1);
  if (!cp::keep_element_values(store.table)) return false;
  store.call({"hset", "k", "c", "a row"});
  store.machine.move_rows_to_pages(100);
  store.call({"hset", "k", "d", "before the purge"});
  store.compact();
  store.purge(100);
  if (kept() != 3 || flattened(store.call({"hget", "k", "b"})) != value) return false;
  store.call({"hset", "k", "e", value});
  store.purge(100);
  if (kept() != 2) return false;
  store.call({"del", "k"});
  store.purge(100);
  return kept() == 0;
}

inline bool watch_sees_the_last_write_to_pages() {
  LayoutStore store;
  convert_half(store);
  const Revision watched = store.machine.revision();
  store.call({"srem", "k", "a"});
  return !store.unchanged_since("k", watched);
}

inline bool half_converted_set_counts_once() {
  LayoutStore store;
  convert_half(store);
  store.call({"srem", "k", "b", "c"});
  return collections(store.table) == 1;
}

inline bool refused_command_leaves_no_member() {
  LayoutStore store;
  store.upgrade_to_pages();
  const TxnRequest add{{}, {{DataRequest{{"sadd", "k", "a", std::string(5'000, 'b')}}}}, {}, true};
  const RequestLimits limits{.write_bytes = 4'000};
  const cp::Applied done =
      store.machine.apply(cp::encode_command({{NodeId{2}, 1}, {1}}, "", add, {}, {1}, limits), {1});
  return done.refusal && flattened(store.call({"scard", "k"})) == "0";
}

}  // namespace capstan::test
