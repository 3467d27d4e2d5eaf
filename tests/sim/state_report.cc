#include "tests/sim/state_report.h"

#include <array>
#include <cstddef>
#include <cstdio>
#include <ostream>
#include <sstream>
#include <utility>
#include <vector>

#include "ap/engine/engine.h"
#include "ap/gossip/members.h"
#include "cp/engine/engine.h"
#include "engine/request_keys.h"
#include "engine/request_traits.h"

namespace capstan::sim {
namespace {

class StateReport {
 public:
  explicit StateReport(const Nodes& nodes) : nodes_(nodes) {}

  std::string text() && {
    for (const auto& node : nodes_) {
      out_ << "  " << node->name() << (node->running() ? "" : " is down\n");
      if (node->running()) add(*node->machine());
    }
    return std::move(out_).str();
  }

 private:
  std::string name(MemberId member) const {
    for (const auto& node : nodes_) {
      if (node->id() == member) return node->name();
    }
    return id_text(member).substr(0, 4);
  }

  void add(const char* label, const std::vector<MemberId>& members) {
    if (!members.empty()) out_ << ' ' << label;
    for (const MemberId member : members) out_ << ' ' << name(member);
  }

  void add(const VersionVector& vector) {
    for (const auto& [actor, last] : vector.entries()) {
      out_ << ' ' << actor.node.value % 100 << '.' << actor.incarnation % 100 << ':' << last.value;
    }
  }

  void add(const node::Machine& machine) {
    out_ << ' ' << to_text(machine.lifecycle().state()) << (machine.ready() ? "" : ", unready")
         << (machine.knows_keyspaces() ? "\n" : ", no keyspace list\n");
    for (const node::ReplicationGroup& group : machine.groups().all()) {
      if (group.retired) continue;
      if (group.cp() != nullptr) add(*group.cp());
      if (group.ap() == nullptr) continue;
      const bool open = machine.lifecycle().gate(group.id) == node::Lifecycle::Gate::kOpen;
      out_ << "    AP " << group.id.value << (open ? "" : " unfilled");
      add(*group.ap());
    }
    if (machine.rules().only_own() && !machine.rules().needs_version_3()) return;
    for (const KeyspaceRule& rule : machine.rules().all()) add(rule);
  }

  void add(const cp::Engine& log) {
    constexpr std::array kStandings{"fresh", "normal", "impaired"};
    const cp::Raft& raft = log.raft();
    out_ << "    Raft " << to_text(raft.role()) << ", "
         << kStandings.at(static_cast<std::size_t>(raft.standing())) << ", term "
         << raft.term().value << ", commit " << raft.commit().value << ", applied "
         << log.applied().value << ", config " << raft.config_index().value << ':';
    add("voters", raft.config().voters);
    add("outgoing", raft.config().outgoing);
    add("all", raft.config().everyone());
    add("removed", raft.config().removed);
    out_ << '\n';
  }

  void add(const ap::Engine& replica) {
    constexpr std::array kStandings{"joining", "member", "leaving", "removed"};
    out_ << (replica.filling() ? " rebuilding" : "") << (replica.keeps_back() ? " salvaging" : "")
         << ", " << replica.stored_bytes() << " bytes, ahead "
         << replica.fingerprint().ahead_hash % 1000 << ',';
    for (const ap::GroupMember& each : replica.members().group().all()) {
      out_ << ' ' << name(each.member.id) << '='
           << kStandings.at(static_cast<std::size_t>(each.standing));
    }
    std::vector<MemberId> unsynced;
    for (const ap::Engine::PeerClaim& peer : replica.peer_claims()) {
      if (!peer.synced) unsynced.push_back(peer.member);
    }
    add("unsynced", unsynced);
    out_ << ',';
    add(replica.durable_vector());
    out_ << '\n';
  }

  void add(const KeyspaceRule& rule) {
    out_ << "    \"" << rule.prefix << "\" " << to_text(rule.mode) << ' ' << rule.epoch.value;
    if (rule.leaving) out_ << " to AP " << rule.leaving.value;
    if (rule.returning) out_ << " to CP " << rule.returning.value << (rule.fenced ? " fenced" : "");
    if (rule.within) out_ << " within " << rule.within.value;
    if (rule.handed_over) out_ << " handed over";
    add("founders", rule.founders);
    add("without", rule.without);
    out_ << '\n';
  }

  const Nodes& nodes_;
  std::ostringstream out_;
};

}  // namespace

std::string state_report(const Nodes& nodes) { return StateReport(nodes).text(); }

Answer traced(const World& world, const std::string& node, const Request& request, Answer answer) {
  std::string text = node + (is_write(request.body) ? " write" : " read");
  each_named_range(request.body, [&](const KeyBounds& keys) { text += ' ' + keys.from; });
  if (const auto* change = std::get_if<KeyspaceRequest>(&request.body)) {
    text += " keyspace " + change->rule.prefix + ", action " +
            std::to_string(static_cast<int>(change->action));
  }
  std::puts(to_text(Note{world.now(), Kind::kAsk, 0, 0, 0, text}).c_str());
  return [&world, text, answer = std::move(answer)](Reply&& reply) mutable {
    text += ": " + std::string(to_text(reply.outcome)) + " in epoch " +
            std::to_string(reply.epoch.value) + ' ' + reply.detail;
    std::puts(to_text(Note{world.now(), Kind::kAnswer, 0, 0, 0, text}).c_str());
    answer(std::move(reply));
  };
}

}  // namespace capstan::sim
