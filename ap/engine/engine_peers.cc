// The messages of peers: their admission, their wait for a job, and their dispatch.
#include <cstddef>
#include <optional>
#include <utility>
#include <variant>

#include "ap/engine/engine_state.h"
#include "ap/wire/packed.h"
#include "core/util/overloaded.h"
#include "core/util/trace.h"

namespace capstan::ap {
namespace {

// Whether the message can make the replica read or write many cells.
bool needs_job(const Body& body) {
  return carries_writes(body) ? !std::holds_alternative<Want>(body)
                              : std::holds_alternative<SyncRequest>(body) ||
                                    std::holds_alternative<SyncMore>(body) ||
                                    std::holds_alternative<SketchWanted>(body) ||
                                    std::holds_alternative<Sketch>(body);
}

// The memory of a message, approximately. It can hold its rows both packed and unpacked.
std::size_t message_bytes(const Body& body) {
  constexpr std::size_t kFixedBytes = 4096;
  const auto of_rows = [](const SharedBytes& packed, const auto& rows) {
    return (packed ? 2 * packed->size() : 0) + rows.size() * sizeof(rows[0]);
  };
  const Overloaded variable{
      [&](const Delta& m) { return of_rows(m.packed, m.updates); },
      [&](const Relayed& m) { return of_rows(m.delta.packed, m.delta.updates); },
      [&](const SyncSlice& m) { return of_rows(m.packed, m.cells); },
      [&](const SyncRequest& m) { return of_rows(nullptr, m.digests); },
      [&](const Sketch& m) { return of_rows(nullptr, m.symbols); },
      [](const ConflictPage& m) {
        std::size_t bytes = m.ids.size() * sizeof(LossId);
        for (const Loss& loss : m.entries) bytes += sizeof loss + loss.bytes();
        return bytes;
      },
      [](const auto&) { return std::size_t{0}; }};
  return kFixedBytes + std::visit(variable, body);
}

}  // namespace

void Engine::receive(MemberId from, Message message) {
  State& s = *state_;
  if (message.epoch != s.config.epoch) return;
  if (!s.jobs.idle()) return s.postpone(from, std::move(message.body));
  const JobQueue::Hold hold(s.jobs);
  s.receive(from, std::move(message.body), false);
}

// Failure detection does not wait. A message that finds the queue full counts as lost.
void Engine::State::postpone(MemberId from, Body body) {
  const AuthAdmission& admission = access.admission();
  const bool heard = stop < Stop::kMark && members.is_peer(from) &&
                     (admission.stage() == AuthAdmission::Stage::kAdmitted ||
                      (!admission.quarantined() && admission.exchanges_with(from)));
  if (heard) {
    membership.heard(from);
    if (const auto* ping = std::get_if<Ping>(&body)) return membership.receive(from, *ping);
    if (const auto* pong = std::get_if<Pong>(&body)) return membership.receive(from, *pong);
    if (const auto* ask = std::get_if<PingFor>(&body)) return membership.receive(from, *ask);
  }
  const std::size_t bytes = message_bytes(body);
  if (!jobs.has_room(bytes)) return;
  jobs.postpone([this, from, heard,
                 body = std::move(body)]() mutable { receive(from, std::move(body), heard); },
                bytes);
}

// `heard`: the message has already counted as a sign of life, when it arrived.
void Engine::State::receive(MemberId from, Body&& body, bool heard) {
  if (stop >= Stop::kMark) return;  // nothing may follow the clean mark
  if (const auto* group = std::get_if<Group>(&body)) {
    members.receive(from, *group);
    return follow_members();
  }
  // Nothing counts of who was removed, or is not known yet.
  if (!members.is_peer(from)) return members.met(from);
  if (!auth_admits(from, body)) return;
  if (!heard) membership.heard(from);
  follow_membership();
  if (!clock.admits(body, clock_context()) || !disk_admits(body)) return;
  if (!needs_job(body)) return dispatch(from, body);
  start_job([this, from, body = std::move(body)]() mutable { dispatch(from, body); });
}

void Engine::State::dispatch(MemberId from, Body& body) {
  // Large messages arrive packed (net/peer/codec_ap.h), and so do all in the simulator.
  if (auto* relayed = std::get_if<Relayed>(&body);
      relayed != nullptr && relayed->delta.updates.empty()) {
    Result<Delta> delta = unpack_delta(relayed->delta.packed);
    if (!delta) return;
    relayed->delta = std::move(*delta);
  }
  const auto* delta = std::get_if<Delta>(&body);
  const auto* slice = std::get_if<SyncSlice>(&body);
  const bool only_packed = (delta != nullptr && delta->packed && delta->updates.empty()) ||
                           (slice != nullptr && slice->packed && slice->cells.empty());
  if (only_packed) {
    Result<Body> unpacked = unpack(kind_of(body), delta != nullptr ? delta->packed : slice->packed);
    if (!unpacked) {
      if (bad_messages++ % 1000 != 0) return;
      return trace(Level::kWarn, "bad_message", "cannot decode a peer message",
                   {{"why", unpacked.error().context}});
    }
    body = std::move(*unpacked);
  }

  struct Dispatch {
    State& s;
    MemberId from;
    void operator()(Delta& m) {
      s.heartbeat.pushed_by(from);
      s.replica.receive(from, std::move(m));
    }
    void operator()(Relayed& m) {
      s.heartbeat.pushed_by(from);
      if (!m.first) return s.replica.receive_relayed(from, std::move(m.delta));
      s.pass_on(from, m);
      s.replica.receive(from, std::move(m.delta));
    }
    void operator()(Beat& m) {
      s.beats.heard(from, m);
      s.take_beat(from, m);
    }
    void operator()(Still& m) {
      if (const Beat* beat = s.beats.heard(from, m)) return s.take_beat(from, *beat);
      s.send(from, Ask{true});
    }
    void operator()(Ask& m) {
      if (m.whole) s.beats.forget(from);
      s.send(from, s.beats.say(from, s.beat_to(from)));
    }
    void operator()(Ping& m) { s.membership.receive(from, m); }
    void operator()(Pong& m) { s.membership.receive(from, m); }
    void operator()(PingFor& m) { s.membership.receive(from, m); }
    void operator()(SyncRequest& m) { s.replica.receive(from, m); }
    void operator()(SyncMore& m) { s.replica.receive(from, m); }
    void operator()(SketchWanted& m) { s.replica.receive(from, m); }
    void operator()(Sketch& m) { s.replica.receive(from, std::move(m)); }
    void operator()(SyncSlice& m) { s.replica.receive(from, std::move(m)); }
    void operator()(SyncRefused& m) { s.replica.receive(from, m); }
    void operator()(QuorumProbe& m) { s.quorums.receive(from, std::move(m)); }
    void operator()(QuorumVote& m) { s.quorums.receive(from, std::move(m)); }
    void operator()(ConflictPull& m) {
      ConflictPage page = s.replica.conflicts().serve(m);
      page.actor = s.replica.actor();
      for (Loss& loss : page.entries) s.names.annotate(loss);
      s.send(from, std::move(page));
    }
    void operator()(ConflictPage& m) {
      if (s.takes_replication()) s.replica.conflicts().receive(from, std::move(m));
    }
    void operator()(Group&) {}  // taken by receive()
    void operator()(Want& m) {
      if (s.fenced.empty()) s.shares.receive(from, m);
    }
  };
  std::visit(Dispatch{*this, from}, body);
  finish_merge();
}

bool Engine::State::auth_admits(MemberId from, const Body& body) {
  const AuthAdmission& admission = access.admission();
  if (admission.stage() == AuthAdmission::Stage::kAdmitted) return true;
  if (admission.quarantined()) return false;
  if (const auto* beat = std::get_if<Beat>(&body)) {
    if (const std::optional<Refusal> why = access.heard(from, *beat)) {
      end_watches(*why);
      if (admission.quarantined()) trace(Level::kError, "quarantined", why->detail);
    }
  }
  if (admission.exchanges_with(from)) return true;
  // Either side may have missed the other's first heartbeat.
  if (std::holds_alternative<Ask>(body)) {
    beats.forget(from);
    send(from, beats.say(from, beat_to(from)));
  } else if (!carries_writes(body)) {
    send(from, Ask{true});
  }
  return false;
}

// The quota does not stop replication: the deletes that free space can depend on earlier writes.
bool Engine::State::takes_replication() const {
  return !wal.pressure().congested() && disk.replication_allowed();
}

// A dropped message looks like a lost one, so anti-entropy recovers its contents later.
bool Engine::State::disk_admits(const Body& body) const {
  if (carries_writes(body)) return takes_replication();
  // The chunks of a reply stay in memory until the WAL is durable.
  return !std::holds_alternative<SyncRequest>(body) || !wal.pressure().congested();
}

void Engine::State::take_beat(MemberId from, const Beat& beat) {
  names.learn(beat.actor.node, from);
  members.receive(from, beat);
  membership.receive(from, beat.life, beat.views);
  const Actor actor = replica.actor();
  if (replica.receive(from, beat) || replica.actor() != actor) heartbeat.greet(from);
  episodes.beat(from, replica);
}

// In a large group an origin pushes to some, and these to others. An origin with a zone addresses
// only the zone of its relay.
void Engine::State::pass_on(MemberId from, const Relayed& relayed) {
  const Zones& zones = replica.zones();
  Relayed out;
  out.delta = relayed.delta;
  out.delta.updates.clear();  // what is packed is all that is needed
  for (const MemberId peer : members.peers()) {
    if (peer < relayed.first || relayed.last < peer || peer == from) continue;
    if ((zones.is_local(from) || zones.is_remote(from)) && !zones.is_local(peer)) continue;
    if (membership.direct(peer)) send(peer, out);
  }
}

}  // namespace capstan::ap
