// Runs the enumeration on generated scripts and the real engines, with and without its reduction.
#include "lab/search/orders.h"

#include <doctest/doctest.h>

#include <set>
#include <string>

#include "core/util/trace.h"
#include "lab/search/collider.h"
#include "lab/search/trial_executor.h"
#include "tests/support/asked.h"

namespace capstan::lab {
namespace {

// Its invariant reports every run, with all replies and the final state. Each different report
// stands for the violations of all invariants that could tell it from the others.
std::string generated_script(Rng& rng) {
  std::string script;
  for (const char* name : {"a", "b"}) {
    script += std::string("operation('") + name + "', 1, function(op) op.saw = ''\n";
    for (std::int64_t i = rng.between(2, 3); i > 0; --i) {
      const std::string key = pick_from(std::array{"'x'", "'y'", "'z'"}, rng);
      script += pick_from(std::array{"op.saw = op.saw .. tostring(db.call('GET', " + key + "))",
                                     "op.saw = op.saw .. db.call('INCR', " + key + ')',
                                     "db.call('SET', " + key + ", 10 * op.id)",
                                     "if db.call('GET', " + key + ") then return false end"},
                          rng) +
                '\n';
    }
    script += "end)\n";
  }
  return script + R"(invariant('report', function(ops)
    local parts = {}
    for _, op in ipairs(ops) do table.insert(parts, op.name .. op.outcome .. op.saw) end
    for _, value in ipairs(db.call('MGET', 'x', 'y', 'z')) do table.insert(parts, tostring(value)) end
    violation(table.concat(parts, ' '))
  end))";
}

TEST_CASE("orders: the reduced enumeration finds every violation of the unreduced one") {
  set_trace_level(Level::kOff);
  std::uint64_t skipped = 0;
  for (std::uint64_t seed = 0; seed < test::share_of(std::uint64_t{10}); ++seed) {
    Rng rng(seed);
    const Workload workload{.rate = 1, .script = generated_script(rng), .script_path = "w.lua"};
    const Deployment deployment =
        deployments_of(workload, std::array{"ap-local", "cp-local", "ap-write-quorum", "ap-session",
                                            "ap-quorum"}[seed % 5])
            ->front();
    PlanOptions plan;
    plan.links.rtt = 40 * kMillisecond;
    CAPTURE(workload.script);
    CAPTURE(deployment.name());
    TrialExecutor executor(workload, plan, deployment);
    std::map<std::string, TrialRecord> records;  // by trial; both enumerations share most of them
    std::array<std::map<std::string, std::string>, 2> violations;
    for (const Reduction reduction : {Reduction::kPartialOrder, Reduction::kNone}) {
      const OrderCoverage coverage = enumerate_orders(
          workload, plan, deployment.mode(), executor.space(), {UINT64_MAX, reduction},
          [&](const SearchTrial& trial) {
            const auto [entry, is_new] = records.try_emplace(trial_text(trial));
            if (is_new) entry->second = executor.run(trial);
            REQUIRE(entry->second.kind == TrialRecord::Kind::kViolated);
            violations[std::to_underlying(reduction)].emplace(entry->second.message, entry->first);
            return std::optional(entry->second);
          });
      REQUIRE(coverage.completed == OrderCoverage::Bound::kOneFault);
      skipped += coverage.skipped;
    }
    for (const auto& [report, trial] : violations[1])
      CHECK_MESSAGE(violations[0].contains(report), report, " in ", trial);
  }
  CHECK(skipped > 0);
  set_trace_level(Level::kInfo);
}

}  // namespace
}  // namespace capstan::lab
