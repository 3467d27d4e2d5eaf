#include "lab/check/revisions.h"

#include <doctest/doctest.h>

#include "core/util/trace.h"
#include "lab/commands/comparison.h"

namespace capstan::lab {
namespace {

History of_virtual_run(Fault fault, std::uint64_t seed) {
  set_trace_level(Level::kOff);
  const PlanOptions plan{
      .seed = seed, .keys = 20, .writes_per_second = 50, .fault = fault, .net = Network::kVirtual};
  ComparisonResult result = run_comparison({.plan = quick(plan)});
  set_trace_level(Level::kInfo);
  REQUIRE(result.has_value());
  return std::move(result->cp.history);
}

TEST_CASE("revisions: their order explains what clients of a consistent cluster saw") {
  for (const Fault fault : {Fault::kCut, Fault::kFlap, Fault::kKill}) {
    for (std::uint64_t seed = 1; seed <= 5; ++seed) {
      const RevisionsResult result = check_revisions(of_virtual_run(fault, seed));
      INFO(result.why);
      CHECK(result.why.empty());
      CHECK(result.operations > 500);
    }
  }
}

TEST_CASE("revisions: one answer that is wrong is found, with who shows it") {
  const History history = of_virtual_run(Fault::kCut, 1);
  const auto told = [&](auto change) {
    History changed = history;
    change(changed);
    return check_revisions(changed);
  };
  // An acknowledged one from the middle.
  const auto from_middle = [](History& in, OpKind kind) -> Operation& {
    return *std::find_if(in.begin() + static_cast<std::ptrdiff_t>(in.size() / 2), in.end(),
                         [&](const Operation& op) {
                           return op.kind == kind && op.acknowledged() &&
                                  (kind == OpKind::kPut || op.read);
                         });
  };
  const RevisionsResult late =
      told([&](History& in) { from_middle(in, OpKind::kGet).revision -= 50; });
  CHECK(late.why.starts_with("an operation returned revision"));
  CHECK(late.guilty.size() == 2);
  const RevisionsResult other =
      told([&](History& in) { from_middle(in, OpKind::kGet).read = "from nowhere"; });
  CHECK(other.why.starts_with("the observed value does not match revision"));
  CHECK(other.guilty.back().read == "from nowhere");
  const RevisionsResult absent =
      told([&](History& in) { from_middle(in, OpKind::kGet).read.reset(); });
  CHECK(absent.why.starts_with("the observed value does not match revision"));
  const RevisionsResult lost =
      told([&](History& in) { from_middle(in, OpKind::kPut).previous = "from nowhere"; });
  CHECK(lost.why.starts_with("the observed value does not match revision"));
}

TEST_CASE("revisions: an unknown write counts from when it is seen, and does not come back") {
  const auto op = [](OpKind kind, std::uint64_t revision, std::string value) {
    Operation out{.kind = kind, .key = "k", .outcome = Outcome::kOk, .revision = revision};
    out.start = static_cast<Micros>(revision * 10);
    out.end = out.start + 5;
    kind == OpKind::kPut ? void(out.value = std::move(value)) : void(out.read = std::move(value));
    return out;
  };
  Operation unknown = op(OpKind::kPut, 0, "b");
  unknown.outcome = Outcome::kUnknown;
  History history{op(OpKind::kPut, 2, "a"), unknown, op(OpKind::kGet, 2, "a"),
                  op(OpKind::kGet, 3, "b")};
  CHECK(check_revisions(history).why.empty());
  history.push_back(op(OpKind::kGet, 4, "a"));
  CHECK(check_revisions(history).why == "the observed value does not match revision 4");
  history.back() = op(OpKind::kPut, 4, "c");
  history.push_back(op(OpKind::kGet, 5, "b"));
  CHECK(check_revisions(history).why == "the observed value does not match revision 5");
}

TEST_CASE("revisions: of several unknown deletes the first may be the one that is seen") {
  const auto op = [](OpKind kind, Micros start, Outcome outcome, std::uint64_t revision) {
    return Operation{.kind = kind,
                     .key = "k",
                     .start = start,
                     .end = start + 5,
                     .outcome = outcome,
                     .revision = revision};
  };
  Operation put = op(OpKind::kPut, 0, Outcome::kOk, 2);
  put.value = "a";
  History history{put, op(OpKind::kDelete, 10, Outcome::kUnknown, 0),
                  op(OpKind::kGet, 20, Outcome::kOk, 3),
                  op(OpKind::kDelete, 30, Outcome::kUnknown, 0)};
  CHECK(check_revisions(history).why.empty());
  history.erase(history.begin() + 1);
  CHECK(!check_revisions(history).why.empty());
}

}  // namespace
}  // namespace capstan::lab
