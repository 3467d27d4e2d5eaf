// The faults that a correct server cannot be made to show. tests/operations/lab/bench_app_test.py
// covers the others.
#include "lab/bench/bench_app.h"

#include <doctest/doctest.h>

namespace capstan::lab {
namespace {

struct AppUnderTest {
  AppUnderTest(const BenchAppType& type, std::uint64_t keys, int get_percent)
      : plan{.get_percent = get_percent, .keys = keys, .prefix = "p/", .ttl = 10 * kSecond},
        app(type.create(plan)) {}

  // Refuses requests until one has this name.
  void skip_to(std::string_view name, Micros now = 0) {
    for (app->next(now, request); request.step.name != name; app->next(now, request)) {
      app->finish(request, {.outcome = Outcome::kFailed}, now);
    }
  }
  std::string answer(const BenchReply& reply) {
    return std::string(app->finish(request, reply, request.step.sent));
  }
  // Lets the open transaction succeed, and returns the object that it wrote.
  KeyValue commit(std::uint64_t revision, std::uint64_t version, const std::string& fault = "") {
    net::GrpcReply reply;
    reply.succeeded = true;
    reply.revision = static_cast<std::int64_t>(revision);
    CHECK(answer({.grpc = &reply}) == fault);
    const auto& put = std::get<PutRequest>(std::get<TxnRequest>(request.call).success[0].op);
    return {put.key, put.value, {}, {revision}, version};
  }

  BenchPlan plan;
  std::unique_ptr<BenchApp> app;
  BenchRequest request;
};

TEST_CASE("bench apps: a session outlives its TTL only after a write with an unknown outcome") {
  for (const Outcome renewal : {Outcome::kFailed, Outcome::kUnknown}) {
    AppUnderTest load(kSessionsApp, 1, 50);
    load.skip_to("SET");
    const std::string value = load.request.words[2];
    CHECK(load.answer({.scalar = "OK"}) == "");
    for (const Micros now : {9 * kSecond, 18 * kSecond}) {
      load.skip_to("GETEX", now);
      CHECK(load.answer({.scalar = value}) == "");
    }
    load.skip_to("GETEX", 27 * kSecond);
    load.answer({.outcome = renewal});
    load.skip_to("GETEX", 30 * kSecond);
    CHECK(load.answer({.scalar = value}) ==
          (renewal == Outcome::kUnknown ? "" : "an expired or deleted session exists"));
  }
}

TEST_CASE("bench apps: the verification finds a job that was lost from the backlog") {
  AppUnderTest load(kQueueApp, 48, 0);
  for (std::uint64_t i = 0; load.app->next_in(BenchStage::kPreload, i, 0, load.request); ++i) {
    load.answer({.integer = 1});
  }
  REQUIRE(load.app->next_in(BenchStage::kVerify, 0, 0, load.request));
  CHECK(load.answer({.integer = 3}) == "");
  CHECK(load.answer({.integer = 2}) == "jobs were lost or duplicated");
}

TEST_CASE("bench apps: the Kubernetes load checks compares, watches and lists") {
  AppUnderTest load(kKubernetesApp, 1, 50);
  BenchApp& app = *load.app;
  REQUIRE(app.next_in(BenchStage::kPreload, 0, 0, load.request));
  load.commit(5, 1);
  CHECK(app.watch(0).start_revision == 6);
  load.skip_to("update");
  const KeyValue second = load.commit(6, 2);
  load.skip_to("update");
  const KeyValue third = load.commit(7, 3);

  SUBCASE("every watcher needs every event once") {
    for (std::size_t watcher = 0; watcher < app.watchers(); ++watcher) {
      CHECK(app.observe(watcher, second).fault.empty());
      CHECK(app.watch(watcher).start_revision == 7);
      CHECK(!app.watchers_are_current());
      CHECK(app.observe(watcher, third).fault.empty());
    }
    CHECK(app.watchers_are_current());
    CHECK(app.observe(0, third).fault.contains("repeated"));
  }
  SUBCASE("a skipped event") { CHECK(app.observe(0, third).fault.contains("missing")); }
  SUBCASE("an ignored compare") {
    load.skip_to("conflict");
    load.commit(8, 4, "a write with an outdated revision succeeded");
  }
  SUBCASE("a list is a snapshot") {
    const auto list = [&](std::int64_t revision, const KeyValue& kv, std::int64_t count = 1) {
      net::GrpcReply page;
      page.revision = revision;
      page.kvs = {kv};
      page.count = count;
      load.skip_to("list page");
      return load.answer({.grpc = &page});
    };
    CHECK(list(7, third) == "");
    CHECK(list(7, second).contains("not at the revision"));
    CHECK(list(6, third).contains("not at the revision"));
    CHECK(list(7, third, 2) == "the count is wrong");
  }
}

}  // namespace
}  // namespace capstan::lab
