// Member n1 of three without an engine: a Context, and the lowest components on it.
#pragma once

#include <utility>
#include <variant>
#include <vector>

#include "cp/engine/log_retention.h"
#include "cp/engine/log_writer.h"
#include "cp/engine/quorum_monitor.h"
#include "tests/cp/engine/cp_cluster.h"
#include "tests/cp/raft/raft_builder.h"

namespace capstan::test {

// The member is in term 2. As a follower it knows no leader. As a leader it has applied entry 1,
// and only n3 has acknowledged that.
template <bool kLeads>
struct Rig : cp::Sender {
  Rig() {
    config.self = k1;
    config.name = "n1";
    ctx.now = {kSecond, 1'700'000'000 * kSecond};
    if (kLeads) ctx.applied = {{2}, {1}};
    members.refresh();
  }
  void send(MemberId, cp::Message message) override { sent.push_back(std::move(message.body)); }
  // Returns the messages of one type, and forgets all.
  template <class Body>
  std::vector<Body> take() {
    std::vector<Body> out;
    for (cp::Body& body : std::exchange(sent, {})) {
      if (auto* wanted = std::get_if<Body>(&body)) out.push_back(std::move(*wanted));
    }
    return out;
  }
  Answer& client() {
    return answer = [this](Reply&& reply) { replies.push_back(std::move(reply)); };
  }
  void pass(Micros duration) { ctx.now.monotonic += duration; }
  void follow(std::uint64_t term) { raft.step(k2, heartbeat(term)); }
  void apply(const RequestBody& body) {
    ctx.applied.index = next(ctx.applied.index);
    machine.apply(cp::encode_command({ctx.actor, {ctx.applied.index.value}}, "", body), {2});
  }

  EngineConfig config;
  MemoryBase base;
  CpDisk disk{base};
  Table table{base};
  cp::StateMachine machine{table};
  Rng rng{1};
  cp::Raft raft = (kLeads ? established_leader : member)({.term = 2, .named = true});
  cp::Context ctx{config, base, disk, *this, table, machine, raft, rng};
  cp::Membership members{ctx};
  cp::QuorumMonitor quorum{ctx, members};
  cp::LogWriter log{ctx};
  cp::LogRetention retention{ctx, members, quorum, log};
  std::vector<cp::Body> sent;
  Answer answer;
  std::vector<Reply> replies;
};
using LeaderRig = Rig<true>;
using FollowerRig = Rig<false>;

inline Request request_of(RequestBody body) {
  Request request;
  request.body = std::move(body);
  return request;
}

}  // namespace capstan::test
