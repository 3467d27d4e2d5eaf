// What the front door asks of the node: requests, health, what others see.
#include <algorithm>
#include <charconv>
#include <iterator>
#include <utility>

#include "core/util/trace.h"
#include "cp/engine/engine.h"
#include "net/service/reasons.h"
#include "node/config/terminal.h"
#include "node/server/node_parts.h"
#include "node/server/process_memory.h"

namespace capstan::node {
namespace {

constexpr Micros kReminderInterval = 30 * kSecond;

}  // namespace

void Node::Parts::handle(Request&& request, Answer answer) {
  if (hashes_first(request, answer)) return;
  if (!names_a_write(request, answer)) return;
  if (auto* login = std::get_if<AuthenticateRequest>(&request.body)) {
    // A waiting login must stay small, because any client can send one.
    if (login->user.size() > kAuthNameMax || login->password.size() > kPasswordBytesMax) {
      return answer(refused(Reason::kAuthFailed, "refused: invalid user name or password"));
    }
    std::string().swap(request.after);
    std::string().swap(request.request_id);
    answer = if_password_is_right(std::exchange(login->password, {}), std::move(answer));
  }
  ask(std::move(request), std::move(answer));
}

// NAME:INCARNATION:SEQUENCE, or the 16 hex digits of a disk in place of its node's name. A name may
// have had several disks; the present ones are known, of this node and of those it has links with.
bool Node::Parts::names_a_write(Request& request, Answer& answer) const {
  auto* outcome = std::get_if<OutcomeRequest>(&request.body);
  if (outcome == nullptr || outcome->write.empty()) return true;
  const std::string& text = outcome->write;
  const std::size_t last = text.rfind(':');
  const std::size_t first =
      last == std::string::npos || last == 0 ? last : text.rfind(':', last - 1);
  const auto number = [&](std::size_t begin, std::size_t end) {
    std::uint64_t value = 0;
    const auto got = std::from_chars(text.data() + begin, text.data() + end, value);
    return got.ec == std::errc{} && got.ptr == text.data() + end ? value : 0;
  };
  std::uint64_t incarnation = 0, sequence = 0;
  if (first != std::string::npos && first < last) {
    incarnation = number(first + 1, last);
    sequence = number(last + 1, text.size());
  }
  if (incarnation == 0 || incarnation > UINT32_MAX || sequence == 0) {
    answer(refused(
        Reason::kInvalid,
        "refused: \"" + text +
            "\" is not a write ID; expected NODE:INCARNATION:SEQUENCE, such as n1:3:1204."));
    return false;
  }
  const std::string name = text.substr(0, first);
  NodeId node = name == config.name ? machine->log_disk() : NodeId{};
  // The log of an AP cluster's keyspaces has disks of its own, of which links do not tell.
  const bool links_tell = config.mode == Mode::kCp || machine->log() == nullptr;
  for (const auto& [disk, called] : names) {
    if (!node && links_tell && called == name) node = disk;
  }
  if (!node && name.size() == 16) {
    node = {static_cast<std::uint64_t>(id_of_text(name).value_or(0))};
  }
  if (!node) {
    const std::string why = links_tell
                                ? " does not know the node " + name +
                                      "; use --node to query a member that has connected to it."
                                : " can look up only its own write IDs; use --node=" + name +
                                      ", or --of-request on any node.";
    answer(refused(Reason::kInvalid, "refused: " + config.name + why));
    return false;
  }
  outcome->id = {{node, static_cast<Incarnation>(incarnation)}, {sequence}};
  return true;
}

// The answer, and a note of it for capstan replay.
Answer Node::Parts::recorded(const RequestBody& body, Answer answer) {
  std::vector<IncidentLog::Asked> asked = IncidentLog::asked_in(body);
  if (asked.empty()) return answer;
  return [this, asked = std::move(asked), came = loop.now(),
          answer = std::move(answer)](Reply reply) mutable {
    incidents->answered(asked, reply, came.wall, loop.now().monotonic - came.monotonic);
    answer(std::move(reply));
  };
}

void Node::Parts::ask(Request&& request, Answer answer) {
  if (incidents) answer = recorded(request.body, std::move(answer));
  const RequestFigures::Op op = RequestFigures::op_of(request.body);
  const bool about_members = std::holds_alternative<StatusRequest>(request.body) ||
                             std::holds_alternative<MembersRequest>(request.body);
  const Epoch keyspace = request.epoch;
  const Micros begin = loop.now().monotonic;
  // A call that goes step by step asks for the next while the door writes. That must not wait for a
  // tick: the next turn begins at once.
  if (std::exchange(turn_over, false)) loop.defer([] {});
  const bool writes = is_write(request.body);
  const bool grants = std::holds_alternative<LeaseGrantRequest>(request.body);
  if (writes) ++figures.proposals.pending;
  machine->submit(std::move(request), [this, op, about_members, keyspace, begin, writes, grants,
                                       answer = std::move(answer)](Reply&& reply) mutable {
    if (about_members) {
      if (auto* status = status_in(reply.body)) {
        add_links(*status);
        if (!keyspace) {
          std::ranges::move(monitor.problems(*machine, stores.statuses()),
                            std::back_inserter(status->errors));
        }
        data_figures.tell(*status, keyspace, loop.now().monotonic);
        status->uptime = loop.now().monotonic - started.monotonic;
        status->resident_bytes = process_memory().resident_bytes;
      }
      if (auto* members = std::get_if<MembersResult>(&reply.body)) {
        add_links(members->members);
        members->peer_tls = config.peer_tls != nullptr;
      }
    }
    if (auto* after = std::get_if<MemberChangeResult>(&reply.body)) {
      after->peer_tls = config.peer_tls != nullptr;
    }
    if (writes) {
      --figures.proposals.pending;
      // What is wrong with the request itself is no failure of the cluster's.
      const net::GrpcCode code = net::grpc_status_of(reply.outcome, reply.reason).code;
      if (code == net::GrpcCode::kUnavailable) ++figures.proposals.failed;
    }
    if (grants && reply.outcome == Outcome::kOk) ++figures.proposals.leases_granted;
    const Micros now = loop.now().monotonic;
    figures.record(op, reply, now - begin);
    if (RequestFigures::is_of_data(op)) {
      data_figures.record(writes, reply, now - begin, now, machine->rules());
    }
    if (not_ready_since >= 0 && reply.outcome == Outcome::kFailed) ++refused_while_not_ready;
    answer(std::move(reply));
  });
}

void Node::Parts::add_links(std::vector<PeerStatus>& list) const {
  const Micros now = loop.now().monotonic;
  for (PeerStatus& peer : list) {
    if (peer.self || !peers) continue;
    const net::PeerState link = peers->state(peer.id);
    if (link.round_trip >= 0) peer.round_trip = link.round_trip;
    if (peer.last_heard_ago < 0 && link.last_heard >= 0) {
      peer.last_heard_ago = now - link.last_heard;
    }
  }
}

void Node::Parts::add_links(StatusResult& status) const {
  add_links(status.peers);
  if (!peers) return;
  for (const PeerStatus& peer : status.peers) {
    if (peer.self) continue;
    const net::PeerState link = peers->state(peer.id);
    if (!link.mismatch.empty()) status.errors.push_back(link.mismatch);
  }
  for (const net::LabFault& fault : faults_now()) {
    status.errors.push_back("lab: " + config.name + ' ' + fault_text(fault) + " for " +
                            seconds_text(fault.remaining) + " more");
  }
}

net::Health Node::Parts::health() { return monitor.assess(*machine, stores.statuses()); }

std::string_view Node::Parts::name_of(NodeId node) const {
  const auto it = names.find(node);
  return it == names.end() ? std::string_view{} : std::string_view{it->second};
}

std::unique_ptr<net::PictureStream> Node::Parts::pictures(std::function<void()> ready) {
  return overview.look(std::move(ready));
}

void Node::Parts::ask_other(net::OtherCall call, net::OtherAnswer answer) {
  overview.ask(std::move(call), std::move(answer));
}

void Node::Parts::heal_report(std::string token, Epoch keyspace, net::OtherAnswer answer) {
  std::vector<Epoch> asked;
  for (const KeyspaceRule& rule : machine->rules().all()) {
    const bool wanted = !keyspace || rule.epoch == keyspace;
    if (rule.mode == Mode::kAp && wanted) asked.push_back(rule.epoch);
  }
  overview.heal_report(std::move(token), machine->describe().peers, std::move(asked),
                       std::move(answer));
}

// ---- Three lines about a partition, not three hundred -------------------------------------------

void Node::Parts::watch_quorum() {
  const Micros now = loop.now().monotonic;
  const bool ready = machine->ready();
  if (ready && not_ready_since >= 0) {
    const Micros lasted = now - not_ready_since;
    not_ready_since = -1;
    not_ready_total += lasted;
    trace(Level::kInfo, was_ready ? "quorum_regained" : "serving",
          config.name + (was_ready ? " can commit writes again" : " can commit writes"),
          {{"after", seconds_text(lasted)}, {"refused", std::to_string(refused_while_not_ready)}});
  }
  was_ready = was_ready || ready;
  if (ready) return;
  if (not_ready_since < 0) {
    // the engine has said why; from here on it is a matter of not being forgotten
    not_ready_since = reminded_at = now;
    refused_while_not_ready = 0;
    return;
  }
  if (now - reminded_at < kReminderInterval) return;
  reminded_at = now;
  std::string missing;
  const StatusResult status = machine->describe();
  for (const PeerStatus& peer : status.peers) {
    if (!peer.self && !peer.reachable) missing += (missing.empty() ? "" : ",") + peer.name;
  }
  trace(Level::kWarn, "still_minority", config.name + " still cannot commit writes",
        {{"since", seconds_text(now - not_ready_since)},
         {"missing", missing.empty() ? "nobody" : missing},
         {"refused", std::to_string(refused_while_not_ready)}});
}

void Node::Parts::watch_leader() {
  const cp::Engine* consistent = machine->cp_engine();
  if (consistent == nullptr) return;
  const MemberId leader = consistent->raft().leader();
  if (leader && leader != leader_seen) ++leader_changes;
  leader_seen = leader;
}

void Node::Parts::watch_space() {
  const std::vector<StoreStatus> all = stores.statuses();
  const auto full = std::ranges::find_if(
      all, [](const StoreStatus& store) { return !store.space_problem.empty(); });
  if ((full == all.end()) == had_space) return;
  had_space = !had_space;
  if (had_space) {
    trace(Level::kInfo, "space_regained", "disk space is available again; accepting writes");
  } else {
    trace(Level::kWarn, "no_space",
          "the disk is nearly full; refusing writes until space is freed, still serving reads",
          {{"data", full->path}, {"why", full->space_problem}});
  }
}

}  // namespace capstan::node
