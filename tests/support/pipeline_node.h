// A Redis session on a real machine, with or without batches (core/api/command_batch.h).
#pragma once

#include <doctest/doctest.h>

#include <map>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "tests/net/resp/resp_script.h"
#include "tests/support/memory_node.h"

namespace capstan::node {

struct PipelineNode final : RequestObserver {
  explicit PipelineNode(Mode mode, bool batches = true,
                        ClusterVersion version = ClusterVersion::kNewest)
      : node(mode) {
    node.config.versions = {version, version};
    node.config.engine.checkpoint_interval = kSecond;
    node.start();
    REQUIRE(node.settle());
    client.handler.execute = [this](Request&& request, Answer answer) {
      const Sequencing given = node.machine().submit(std::move(request), std::move(answer), this);
      client.handler.changes_mode = given == Sequencing::kNone;
      client.handler.mode = given == Sequencing::kTotal ? Mode::kAp : Mode::kCp;
    };
    if (!batches) return;
    client.handler.execute_batch = [this](Caller&& caller, Epoch epoch, CommandBatch& batch) {
      node.machine().run_batch(std::move(caller), epoch, batch, this);
    };
  }

  void begin(const RequestSample& /*sample*/) override {}
  void finish(const RequestSample& sample, const Reply& reply, Micros /*now*/,
              const KeyspaceRules& /*rules*/) override {
    counts[{sample.op, sample.writes, reply.outcome, reply.reason, reply.epoch}] += sample.count;
  }

  // Sends the commands in one piece, and returns the replies that arrive within `time`.
  std::string run(const std::string& commands, Micros time = kSecond) {
    node.post([&] { client.session->receive(commands); });
    for (; time > 0; time -= kTick) {
      for (auto& [id, base] : node.bases) base.finish_loads();
      node.post([this] { replies += client.hear(); });
      node.run_until([] { return false; }, kTick);
    }
    return std::exchange(replies, {});
  }
  // Lets CP reads run between writes, as in the server.
  void order_reads() {
    client.handler.can_order = [this](ByteView key) { return node.machine().orders_reads(key); };
  }
  void create(const std::string& prefix, Mode mode, MergeRule merge) {
    const KeyspaceRequest request{KeyspaceRequest::Action::kCreate, {prefix, mode, merge}};
    REQUIRE(node.ask(request).outcome == Outcome::kOk);
    REQUIRE(node.settle());
  }
  // The user "u" can read all keys below "n", and write those in "a/".
  void enable_authentication() {
    using enum AuthRequest::Action;
    for (const AuthRequest& step :
         std::vector<AuthRequest>{{kAddUser, "root", "", "hash"},
                                  {kGrantRole, "root", "root"},
                                  {kAddUser, "u", "", "hash"},
                                  {kAddRole, "", "r"},
                                  {kGrantRole, "u", "r"},
                                  {.action = kGrantPermission,
                                   .role = "r",
                                   .permission = {Permission::Kind::kRead, {"a", "n"}}},
                                  {.action = kGrantPermission,
                                   .role = "r",
                                   .permission = {Permission::Kind::kWrite, {"a/", "a0"}}},
                                  {kEnable, "", "", std::string(kAuthKeyBytes, 'k')}}) {
      REQUIRE(node.ask(step).outcome == Outcome::kOk);
    }
  }

  capstan::test::MemoryNode node;
  net::RespScript client{Mode::kAp};
  std::string replies;
  std::map<std::tuple<traits::Metric, bool, Outcome, Reason, Epoch>, std::size_t> counts;
};

}  // namespace capstan::node
