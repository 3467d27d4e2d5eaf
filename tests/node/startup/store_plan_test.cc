// Every combination of files in a store, and every interruption of the resulting plans.
#include "node/startup/store_plan.h"

#include <doctest/doctest.h>

#include <array>
#include <set>
#include <tuple>

#include "ap/replica/log_record.h"
#include "ap/replica/refill.h"
#include "node/startup/data_dir.h"
#include "tests/node/startup/interruptions.h"
#include "tests/support/asked.h"

namespace capstan::node::store_plan_test {

constexpr std::array kFacts{
    "identity",  "wal",     "base.lmdb",  "base.damaged", "base.quarantined", "creating",
    "restoring", "damaged", "replicated", "standalone",   "receipt",          "corrupt",
    "peers",     "ap"};
constexpr NodeId kOldDisk{7};
// A row that the salvage of an AP backend carries over.
const std::string kOldState = ap::encode_refill({.revision = {}, .number = 41, .done = {}});

// A store that has acknowledged one WAL record and one row, and then gained or lost files.
struct Combination {
  bool has(std::string_view fact) const {
    return (bits >> (std::ranges::find(kFacts, fact) - kFacts.begin()) & 1) != 0;
  }
  std::string text() const {
    std::string all;
    for (const char* fact : kFacts) all += has(fact) ? std::string(fact) + " " : "";
    return all;
  }
  DataDirOptions options(NodeId node = {8}) const {
    return {.path = "d/s",
            .want = {has("ap") ? Mode::kAp : Mode::kCp, {4}, "n1", "", {1}},
            .segment_bytes = std::size_t{16} * 1024,
            .refills = has("peers"),
            .serves = true,
            .first_rows = [](Base& base) { return base.commit({{Space::kMeta, "first", "v"}}); },
            .receipt = "d/receipt",
            .draws = StoreDraws{node, node.value, 0, 1000},
            .reserve_bytes = 1};
  }
  FaultFileSystem disk() const {
    FaultFileSystem files;
    {
      const Result<DataDir> data = open_data_dir(options(kOldDisk), files);
      const Record record{RecordType::kMark, ap::mark_of_group({}), nullptr};
      REQUIRE((data && data->log.wal->append(std::span(&record, 1)) && data->log.wal->sync()));
      REQUIRE(data->root->remove("identity.reserve"));
      for (const std::string name : std::span(kFacts).first(10)) {
        if (!has(name)) std::ignore = data->root->remove(name);
        if (has(name) && name != "wal") std::ignore = data->root->create(name);
      }
      REQUIRE(data->root->sync());
    }
    for (const char* path : {"d/s/base.lmdb", "d/s/base.damaged"}) {
      FaultFileSystem::Backend* backend = files.backend_at(path);
      if (backend == nullptr) continue;
      backend->is_corrupt = has("corrupt");
      if (path != original()) continue;
      REQUIRE(backend->base->commit({{Space::kMeta, std::string(ap::kRefillName), kOldState}}));
    }
    if (!has("wal")) REQUIRE(files.remove_tree("d/s/wal"));
    const auto parent = files.disk.directory("d");
    if (!has("receipt")) REQUIRE((parent->remove("receipt") && parent->sync()));
    return files;
  }

  // The rules of docs/formats.md.
  std::string original() const {
    return has("damaged") && has("base.damaged") ? "d/s/base.damaged" : "d/s/base.lmdb";
  }
  bool has_peers() const { return has("replicated") || (has("peers") && !has("standalone")); }
  bool lost_backend() const {
    return !has("base.lmdb") || has("corrupt") ||
           (has("damaged") && (has_peers() || has("base.damaged")));
  }
  bool opens() const {
    if (has("restoring")) return false;
    if (has("identity")) return has_peers() || (has("wal") && !lost_backend());
    if (!has_peers() && (has("receipt") || (has("damaged") && has("base.damaged")))) return false;
    return has("creating") ||
           !(has("wal") || has("base.lmdb") || has("base.damaged") || has("damaged"));
  }

  void check_start(FaultFileSystem& files, bool was_unreadable = false) const {
    const Result<DataDir> data = open_data_dir(options({9}), files);
    REQUIRE_MESSAGE(data.has_value(), (data ? "" : data.error().context));
    REQUIRE((files.exists("d/receipt") && !files.exists("d/s/creating") &&
             !files.exists("d/s/base.damaged")));
    REQUIRE(files.exists("d/s/replicated") == has_peers());
    REQUIRE((data->identity.node == kOldDisk) == has("identity"));
    if (!has("identity")) {
      REQUIRE(data->log.records.empty());
      if (has("damaged")) return;  // the peers rebuild it
      REQUIRE(*data->base->get(Space::kMeta, "first") == "v");
      REQUIRE(data->log.impaired.has_value() == (has("ap") && has("receipt")));
      return;
    }
    REQUIRE(data->identity.incarnation > 1);
    REQUIRE(data->log.impaired.has_value() == (!has("wal") || (!has("ap") && lost_backend())));
    REQUIRE(data->log.records.size() + data->log.salvaged.size() == (has("wal") ? 1 : 0));
    const std::optional<std::string> row = *data->base->get(Space::kMeta, ap::kRefillName);
    if (!lost_backend()) {
      REQUIRE(row == kOldState);
    } else if (!has("ap")) {
      REQUIRE(!row);
    } else {
      REQUIRE((row && ap::decode_refill(*row).filling));
      if (!has(original().substr(4))) return;
      // An unreadable backend must not prevent the rebuild. It is reported and kept.
      REQUIRE((was_unreadable ? files.exists("d/s/base.quarantined")
                              : ap::decode_refill(*row).number == 42));
    }
  }

  unsigned bits;
};

TEST_CASE_FIXTURE(CapturedLog,
                  "store plan: each combination of files opens whole or stays unchanged") {
  for (Combination store{0}; store.bits < 1U << kFacts.size(); ++store.bits) {
    INFO(store.text());
    FaultFileSystem files = store.disk();
    if (store.opens()) {
      store.check_start(files);
      continue;
    }
    const auto state = [&] {
      return std::tuple(*files.list("d/s"), *files.list("d/s/wal"), files.disk.counts().writes);
    };
    const auto before = state();
    REQUIRE(!open_data_dir(store.options(), files));
    REQUIRE((state() == before));
  }
}

TEST_CASE_FIXTURE(CapturedLog, "store plan: the next start completes each interrupted plan") {
  std::set<std::string> plans;
  std::size_t starts = 0;
  for (Combination store{0}; store.bits < 1U << kFacts.size(); ++store.bits) {
    if (!store.opens()) continue;
    INFO(store.text());
    const auto start = [&](FaultFileSystem& files) {
      std::ignore = open_data_dir(store.options(), files);
    };
    FaultFileSystem traced = store.disk();
    std::string calls;
    traced.disk.set_hook([&](const capstan::test::FaultFs::Call& call) {
      calls += std::to_string(static_cast<int>(call.op)) + call.path;
      return std::nullopt;
    });
    start(traced);
    if (!plans.insert(calls).second || plans.size() * 37 % 100 >= capstan::test::share_of(100U))
      continue;
    each_interruption(store.disk(), start, [&](FaultFileSystem& files) {
      store.check_start(files, std::exchange(log, "").contains("base_lost  injected"));
      ++starts;
    });
  }
  MESSAGE(plans.size(), " plans, ", starts, " interruptions");
}

TEST_CASE_FIXTURE(CapturedLog, "store plan: no node starts on a part of a restore") {
  DataDirOptions options = Combination{0}.options();
  options.receipt.clear();
  const auto restore = [options](FaultFileSystem& files) mutable {
    options.restores = true;
    Result<DataDir> data = open_data_dir(options, files);
    std::ignore = data && data->base->commit({{Space::kMeta, "k", "v"}}) &&
                  found_restored_cluster(files, options.path, *data, ClusterVersion::k3) &&
                  end_restore(*data);
  };
  each_interruption({}, restore, [&](FaultFileSystem& files) {
    const bool has_begun = files.exists("d/s/base.lmdb");
    const Result<DataDir> data = open_data_dir(options, files);
    if (!data) {
      CHECK(data.error().context.contains("incomplete restore"));
    } else if (has_begun) {
      CHECK(*data->base->get(Space::kMeta, "k") == "v");
      CHECK(data->identity.cluster_version == ClusterVersion::k3);
      CHECK(files.exists("d/s/lifecycle"));
    }
  });
}

}  // namespace capstan::node::store_plan_test
