#include "cp/engine/lease_clock.h"

#include <algorithm>
#include <cstddef>
#include <variant>

#include "core/util/clock_offsets.h"
#include "cp/engine/due_keys.h"
#include "cp/raft/mutants.h"
#include "cp/state/relative_expiry.h"
#include "cp/state/txn.h"

namespace capstan::cp {

void LeaseClock::count_time() {
  // Bounds the time that a leader change can lose.
  constexpr Micros kLogTimeEvery = kSecond;
  // A stalled process or disk has kept clients from renewing, so that time does not count.
  time_ += std::min(ctx_.since(counted_at_), ctx_.config.election_timeout);
  counted_at_ = ctx_.now.monotonic;
  if (!leads()) return;
  if (term_ != ctx_.raft.term()) {
    term_ = ctx_.raft.term();
    time_ = proposed_time_ = logged_time();
    expiring_.clear();
    require_time();
  }
  if (ctx_.machine.leases().size() == 0 && !ctx_.machine.mvcc().moments().any()) return;
  if (!ctx_.disk.replication_allowed()) return;  // the rest of the WAL is reserved for deletes
  if (time_ - proposed_time_ >= kLogTimeEvery) require_time();
}

std::optional<TxnRequest> LeaseClock::tick() {
  count_time();
  const std::optional<WallTime> wall = wall_time();  // a follower keeps its estimate current, too
  if (!keeps_time() || ctx_.stopping || deleting_keys_) return std::nullopt;
  const ExpiryClock& clock = ctx_.machine.mvcc().clock();
  Micros time = clock.now(time_);
  if (clock.absolute() && wall) time = std::max(time, clock.at(wall->earliest));
  std::optional<TxnRequest> deletion = ctx_.machine.keyspaces().end_of_keys(time);
  deleting_keys_ = deletion.has_value();
  return deletion;
}

void LeaseClock::on_time_applied() {
  if (!leads()) time_ = logged_time();
}

bool LeaseClock::uses_wall_time() const {
  return ctx_.machine.mvcc().clock().absolute() ||
         ctx_.config.cluster_version() >= ClusterVersion::k2;
}

std::optional<WallTime> LeaseClock::wall_time() {
  const auto reading = [this](MemberId voter) -> std::optional<Micros> {
    const ClockOffsets* clocks = ctx_.config.clocks;
    const bool measures = clocks != nullptr && !Mutants::on(Mutant::kLeaderClockTrusted);
    if (voter == ctx_.config.self || !measures) return ctx_.now.wall;
    const auto peer = clocks->estimate(voter, ctx_.now);
    if (!peer) return std::nullopt;
    // An offset within the measurement error is network delay.
    return ctx_.now.wall +
           std::clamp<Micros>(0, peer->offset - peer->error, peer->offset + peer->error);
  };
  return quorum_clock_.read(ctx_.raft.config(), reading, ctx_.now.monotonic);
}

std::optional<std::string> LeaseClock::wall_time_prefix() {
  std::string prefix;
  const bool is_due = time_required_ || wall_time_term_ != ctx_.raft.term() || is_upgrade_due();
  if (!is_due || !uses_wall_time()) return prefix;
  const std::optional<WallTime> wall = wall_time();
  if (!wall) return std::nullopt;
  put_bytes(prefix, encode_command(*wall));
  if (is_upgrade_due()) {
    const bool to_pages = ctx_.config.cluster_version() >= ClusterVersion::k5;
    put_bytes(prefix, encode_command(LayoutUpgrade{to_pages}));
  }
  require_time();
  return prefix;
}

bool LeaseClock::is_upgrade_due() const {
  const Mvcc& mvcc = ctx_.machine.mvcc();
  const ClusterVersion version = ctx_.config.cluster_version();
  const bool lags = version >= ClusterVersion::k5
                        ? !mvcc.uses_pages()
                        : version >= ClusterVersion::k4 && !mvcc.upgraded_at();
  return lags && proposed_upgrade_ != std::pair(ctx_.raft.term(), version);
}

void LeaseClock::on_wall_time_proposed() {
  wall_time_term_ = ctx_.raft.term();
  if (is_upgrade_due()) proposed_upgrade_ = {wall_time_term_, ctx_.config.cluster_version()};
}

std::optional<std::string> LeaseClock::take_time_command() {
  if (!std::exchange(time_required_, false) || !keeps_time()) return std::nullopt;
  proposed_time_ = time_;
  return encode_command(LeaseTime{time_});
}

std::string LeaseClock::stamp(const std::string& command) const {
  std::optional<Command> decoded = decode_command(command);
  if (!decoded || !tells_wall(decoded->body)) return command;
  const auto encoded = [&](auto& body) {
    body.wall = ctx_.now.wall;
    return encode_command(decoded->id, decoded->request_id, body, decoded->who, decoded->knows);
  };
  auto* request = std::get_if<KeyspaceRequest>(&decoded->body);
  return request ? encoded(*request) : encoded(std::get<KeyspaceStep>(decoded->body));
}

std::vector<std::int64_t> LeaseClock::propose_expiries() {
  constexpr std::size_t kPerTurn = 1024;
  std::vector<std::int64_t> revoked;
  if (!keeps_time() || ctx_.stopping) return revoked;
  std::string batch;
  std::size_t count = 0;
  const std::set<std::uint64_t> proposed = std::exchange(expiring_, {});
  ctx_.machine.leases().each_ending(
      time_ - ctx_.config.election_timeout, [&](std::int64_t id, std::uint64_t generation) {
        expiring_.insert(generation);
        if (proposed.contains(generation)) return true;
        if (Mutants::on(Mutant::kExpiryUnstamped)) {
          revoked.push_back(id);
          return true;
        }
        put_bytes(batch, encode_command(LeaseExpiry{term_, id, generation}));
        return ++count < kPerTurn;
      });
  if (!batch.empty() && !ctx_.raft.propose(shared_bytes(std::move(batch)))) expiring_ = proposed;
  return revoked;
}

void LeaseClock::adapt_expiry(TxnRequest& txn, Answer& answer) const {
  if (ctx_.machine.mvcc().clock().absolute()) return;
  // The leader puts the wall time in front of a write, and a linearizable read waits for it.
  if (!uses_wall_time() || is_serializable(txn)) use_relative_expiry(txn, ctx_.now.wall, answer);
}

std::optional<Micros> LeaseClock::local_time() {
  const Mvcc& mvcc = ctx_.machine.mvcc();
  if (!mvcc.moments().any() || !mvcc.clock().absolute()) return std::nullopt;
  if (std::exchange(local_time_at_, ctx_.now.monotonic) != ctx_.now.monotonic) {
    local_time_ = wall_time().transform([](const WallTime& wall) { return wall.earliest; });
  }
  return Mutants::on(Mutant::kDeadlineNotAwaited) ? std::nullopt : local_time_;
}

bool LeaseClock::reads_expired_orphan(const RequestBody& body) const {
  const Keyspaces& keyspaces = ctx_.machine.keyspaces();
  return keyspaces.orphan_expiry().names_expired_key(keyspaces.rules(), body,
                                                     ctx_.now.wall / kMillisecond) &&
         ctx_.config.cluster_version() >= ClusterVersion::k2 &&
         !Mutants::on(Mutant::kExpiredOrphanRead);
}

bool LeaseClock::read_must_wait(const RequestBody& body, Micros since) {
  constexpr Micros kWaitMax = kSecond, kStaleAfter = 1'500 * kMillisecond;
  if (ctx_.since(since) < kWaitMax && reads_expired_orphan(body)) return true;
  const Mvcc& mvcc = ctx_.machine.mvcc();
  if (!mvcc.moments().any() || !uses_wall_time()) return false;
  if (!mvcc.clock().absolute()) return true;
  const bool in_new_term = ctx_.since(term_applied_at_) < kWaitMax;
  const std::optional<Micros> wall = local_time();
  if (!wall) return in_new_term && !Mutants::on(Mutant::kDeadlineNotAwaited);
  const Micros logged = mvcc.clock().now(time_), now = mvcc.clock().at(*wall);
  if (in_new_term && now - logged > kStaleAfter) return true;
  if (!in_new_term && ctx_.since(since) >= kWaitMax) return false;
  const DueKeys due = find_due_keys(ctx_.machine, body, logged / kMillisecond + 1,
                                    (now - ctx_.since(since)) / kMillisecond);
  return !due.keys.empty() || due.incomplete;
}

std::vector<TxnRequest> LeaseClock::deletions_before(const RequestBody& write) {
  constexpr std::size_t kRowsMax = std::size_t{1} << 20;  // more than a request may delete
  constexpr std::size_t kKeysPerEntry = 1024;
  const std::optional<Micros> wall = local_time();
  if (!wall) return {};
  const Micros now = ctx_.machine.mvcc().clock().at(*wall);
  DueKeys due = find_due_keys(ctx_.machine, write, -kNever, now / kMillisecond, kRowsMax);
  std::vector<TxnRequest> deletions;
  for (auto key = due.keys.begin(); key != due.keys.end();) {
    DataRequest end{{"end"}};
    std::size_t bytes = 0;
    for (; key != due.keys.end() && end.args.size() <= kKeysPerEntry && bytes < kEntryBytesMax;
         ++key) {
      bytes += end.args.emplace_back(std::move(*key)).size();
    }
    deletions.push_back({{}, {{std::move(end)}}, {}, true});
  }
  return deletions;
}

LeaseTimeToLiveResult LeaseClock::time_to_live(const LeaseTimeToLiveRequest& request,
                                               RequestBudget& budget) const {
  LeaseTimeToLiveResult out;
  out.id = request.id;
  const std::optional<Leases::Lease> lease = ctx_.machine.leases().find(request.id);
  if (!lease) return out;
  out.ttl = std::max<Micros>(lease->ends - time_, 0) / kSecond;
  out.granted_ttl = lease->ttl;
  if (request.keys) out.keys = ctx_.machine.mvcc().keys_of(request.id, &budget);
  return out;
}

bool LeaseClock::is_expired_locally(ByteView command) const {
  const std::optional<Command> decoded = decode_command(command);
  const auto* expiry = decoded ? std::get_if<LeaseExpiry>(&decoded->body) : nullptr;
  const auto lease = expiry != nullptr ? ctx_.machine.leases().find(expiry->id) : std::nullopt;
  return !lease || lease->ends <= time_;
}

}  // namespace capstan::cp
