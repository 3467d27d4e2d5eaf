// The kinds of request that a Kubernetes API server sends to etcd. A record is an object, and
// consecutive records form a namespace.
#include <algorithm>
#include <deque>
#include <utility>

#include "lab/bench/bench_app.h"

namespace capstan::lab {
namespace {

class KubernetesApp final : public BenchApp {
 public:
  explicit KubernetesApp(const BenchPlan& plan)
      : BenchApp(plan),
        objects_(plan.keys),
        watchers_(kWatchers, {.versions = std::vector<std::uint32_t>(plan.keys, 1)}) {}

  std::size_t watchers() const override { return kWatchers; }

  WatchRequest watch(std::size_t index) override {
    Watcher& watcher = watchers_[index];
    if (watcher.revision == 0) watcher.revision = last_write_;
    return {.range = {key_of(0), key_of(plan_.keys)},
            .start_revision = watcher.revision + 1,
            .prev_kv = true};
  }

  Event observe(std::size_t index, const KeyValue& kv) override {
    Watcher& watcher = watchers_[index];
    if (revision_of(kv) <= watcher.revision) return {"an event is repeated or out of order"};
    watcher.revision = revision_of(kv);
    const std::optional<Value> value = parse_object(kv);
    if (!value) return {"the value is damaged"};
    const auto version = static_cast<std::uint32_t>(kv.version);
    if (std::exchange(watcher.versions[value->record], version) + 1 != version) {
      return {"an event is missing"};
    }
    ++watcher.events;
    return {.written = value->stamp};
  }

  bool watchers_are_current() const override {
    return std::ranges::all_of(watchers_, [this](const Watcher& watcher) {
      return watcher.revision >= last_write_ && watcher.events >= updates_;
    });
  }

 private:
  enum Kind : std::uint8_t { kCreate, kUpdate, kConflict, kGet, kPage };
  static constexpr std::size_t kWatchers = 4;
  static constexpr std::uint64_t kNamespaceObjects = 2000, kPageObjects = 500;
  static constexpr int kListPercent = 1;      // of the reads
  static constexpr int kConflictPercent = 5;  // of the writes

  struct Object {
    std::int64_t revision = 0;
    Micros stamp = 0;
    bool operator==(const Object&) const = default;
  };
  struct Watcher {
    std::int64_t revision = 0;  // of its last event
    std::uint64_t events = 0;
    std::vector<std::uint32_t> versions;  // by record
  };
  struct Page {
    std::uint64_t first = 0;
    std::int64_t revision = 0;  // 0 for the first page of a list
  };

  static std::int64_t revision_of(const KeyValue& kv) {
    return static_cast<std::int64_t>(kv.mod_revision.value);
  }
  std::uint64_t namespace_end(std::uint64_t record) const {
    return std::min(plan_.keys, (record / kNamespaceObjects + 1) * kNamespaceObjects);
  }
  std::optional<Value> parse_object(const KeyValue& kv) {
    const std::optional<Value> value = parse_value(kv.value);
    const bool intact = value && value->record < plan_.keys && kv.key == key_of(value->record);
    return intact ? value : std::nullopt;
  }

  bool make_in(BenchStage stage, std::uint64_t index, BenchRequest& request) override {
    if (stage == BenchStage::kPreload && index < plan_.keys) {
      write(request, kCreate);
      return true;
    }
    const std::uint64_t first = index * kNamespaceObjects;
    if (stage != BenchStage::kCleanup || first >= plan_.keys) return false;
    request.call = DeleteRangeRequest{.range = {key_of(first), key_of(namespace_end(first))}};
    return true;
  }

  void make(BenchRequest& request) override {
    if (!next_pages_.empty()) {
      read_page(request, next_pages_.front());
      return next_pages_.pop_front();
    }
    if (!draws(plan_.get_percent)) {
      reserve_record(request);
      return write(request, draws(kConflictPercent) ? kConflict : kUpdate);
    }
    if (draws(kListPercent)) {
      return read_page(request, {rng_.below(plan_.keys) / kNamespaceObjects * kNamespaceObjects});
    }
    request.action = WorkloadAction::kRead;
    request.step.kind = kGet;
    request.step.name = "get";
    request.call = RangeRequest{.range = {key_of(reserve_record(request)), {}}};
  }

  void write(BenchRequest& request, Kind kind) {
    AppStep& step = request.step;
    step.kind = kind;
    step.name = kind == kConflict ? "conflict" : "update";
    const KeyRange key{key_of(step.record), {}};
    TxnRequest& txn = request.call.emplace<TxnRequest>();
    txn.compare.push_back({.target = CompareTarget::kMod,
                           .range = key,
                           .number = objects_[step.record].revision - (kind == kConflict ? 1 : 0),
                           .value = {}});
    txn.success.push_back({PutRequest{.key = key.key, .value = value_of(step.record, step.sent)}});
    txn.failure.push_back({RangeRequest{.range = key}});
  }

  void read_page(BenchRequest& request, Page page) {
    request.action = WorkloadAction::kScan;
    request.step.kind = kPage;
    request.step.name = "list page";
    request.step.record = page.first;
    request.step.number = page.revision;
    request.call = RangeRequest{.range = {key_of(page.first), key_of(namespace_end(page.first))},
                                .limit = kPageObjects,
                                .revision = page.revision};
  }

  Fault check(const BenchRequest& request, const BenchReply& reply, Micros) override {
    const AppStep& step = request.step;
    const net::GrpcReply& result = *reply.grpc;
    if (step.kind == kPage) return check_page({step.record, step.number}, result);
    Object& object = objects_[step.record];
    if (result.succeeded) {
      object = {result.revision, step.sent};
      last_write_ = std::max(last_write_, result.revision);
      if (step.kind != kCreate) ++updates_;
      return step.kind == kConflict ? "a write with an outdated revision succeeded" : "";
    }
    if (result.kvs.size() != 1) return "the object is missing";
    const std::optional<Value> value = parse_object(result.kvs.front());
    if (!value || value->record != step.record) return "the value is damaged";
    const Object expected = std::exchange(object, {revision_of(result.kvs.front()), value->stamp});
    if (is_doubtful(step.record)) return {};
    if (object != expected) return "the object is not the last one written";
    return step.kind == kUpdate ? "a write with the current revision failed" : "";
  }

  Fault check_page(Page page, const net::GrpcReply& result) {
    const std::uint64_t remaining = namespace_end(page.first) - page.first;
    if (std::cmp_not_equal(result.count, remaining)) return "the count is wrong";
    if (result.kvs.size() != std::min(remaining, kPageObjects)) return "objects are missing";
    if (page.revision == 0) page.revision = result.revision;
    for (const KeyValue& kv : result.kvs) {
      const std::optional<Value> value = parse_object(kv);
      if (!value || value->record != page.first++) return "an object is damaged or out of order";
      const std::int64_t known = objects_[value->record].revision;
      if (revision_of(kv) > page.revision || (known <= page.revision && revision_of(kv) < known)) {
        return "an object is not at the revision of its list";
      }
    }
    if (remaining > kPageObjects) next_pages_.push_back(page);
    return {};
  }

  std::vector<Object> objects_;
  std::vector<Watcher> watchers_;
  std::deque<Page> next_pages_;
  std::int64_t last_write_ = 0;  // the highest acknowledged revision
  std::uint64_t updates_ = 0;    // acknowledged since the preload
};

}  // namespace

const BenchAppType kKubernetesApp{
    .name = "kubernetes",
    .description =
        "Writes compare the object's revision, and 5% of them conflict. Four watchers "
        "receive every write. One read in 100 lists 2,000 objects in pages of 500.",
    .protocol = BenchProtocol::kGrpc,
    .get_percent = 30,
    .value_bytes = 2000,
    .requires_cp = true,
    .create = create_bench_app<KubernetesApp>};

}  // namespace capstan::lab
