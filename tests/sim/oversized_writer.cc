#include "tests/sim/oversized_writer.h"

#include <utility>

namespace capstan::sim {

void OversizedWriter::start() {
  if (rng_.below(4) == 0) step();
}

void OversizedWriter::step() {
  if (cluster_.world.now() >= cluster_.options.chaos) return;
  const int number = cluster_.nodes.pick(rng_);
  if (SimNode& node = cluster_.node(number); node.running()) {
    if (number % 2 == 0 && node.machine()->versions().active >= ClusterVersion::k2) write(node);
    read(node);
  }
  cluster_.world.after(rng_.between(50 * kMillisecond, kSecond), [this] { step(); });
}

void OversizedWriter::write(SimNode& node) {
  TxnRequest txn;
  txn.in_order = true;
  txn.success.push_back({DataRequest{{"zadd", "oversized-set", "1", "a"}}});
  txn.success.push_back({DataRequest{{"setrange", "oversized", "50000", "x"}}});
  const RequestOp repeated = rng_.below(2) == 0
                                 ? RequestOp{DataRequest{{"append", "oversized", "x"}}}
                                 : RequestOp{RangeRequest{.range = {"oversized", ""}}};
  txn.success.insert(txn.success.end(), 6, repeated);
  node.submit(std::move(txn), [this](const Reply& reply) {
    if (reply.reason == Reason::kLimitExceeded) cluster_.counters.add("oversized writes refused");
    if (reply.outcome == Outcome::kOk || reply.outcome == Outcome::kOkLocal) {
      cluster_.world.fail("budget", "a write over the limit was acknowledged");
    }
  });
}

void OversizedWriter::read(SimNode& node) {
  node.submit(RangeRequest{.range = {"oversized", ""}, .serializable = true},
              [this](const Reply& reply) {
                const auto* found = std::get_if<RangeResult>(&reply.body);
                if (found != nullptr && found->count > 0) {
                  cluster_.world.fail("budget", "a write over the limit left a key behind");
                }
              });
}

}  // namespace capstan::sim
