#include "lab/bench/bench_rounds.h"

#include "lab/bench/bench_load.h"

namespace capstan::lab {

Result<BenchResult> BenchTurn::measure(BenchRequests& requests) {
  Result<BenchResult> result = run_bench(loop, plan, requests);
  if (loop.interrupted()) return fail(ErrorCode::kBusy, "interrupted");
  if (Status ok = servers.check(); !ok) return std::unexpected(ok.error());
  if (result && result->has_no_reply()) return fail(ErrorCode::kBusy, kNoReplyMessage);
  return result;
}

Result<BenchHost> run_bench_rounds(BenchLoop& loop, const BenchSettings& settings,
                                   const std::function<Status(BenchTurn&)>& measure) {
  BenchHost host{.machine = machine_description()};
  for (std::uint32_t round = 0; round < settings.repeat; ++round) {
    for (std::size_t index = 0; index < settings.systems.size(); ++index) {
      const BenchSystem& system = settings.systems[index];
      BenchServers servers(loop, system, settings.topology);
      Status ok = servers.start();
      if (ok) {
        BenchTurn turn{loop, servers, index, settings.plan};
        turn.plan.protocol = system.protocol;
        turn.plan.endpoints = servers.endpoints();
        if (settings.leader) turn.plan.endpoints.resize(1);
        turn.plan.server_cpu_seconds = [&] { return servers.cpu_seconds(); };
        ok = measure(turn);
      }
      if (!ok) return fail(ok.error().code, system.name + ": " + ok.error().context);
      host.data_in_memory = servers.data_in_memory();
    }
  }
  return host;
}

}  // namespace capstan::lab
