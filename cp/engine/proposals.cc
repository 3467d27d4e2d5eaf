#include "cp/engine/proposals.h"

#include <algorithm>
#include <iterator>
#include <memory>
#include <utility>
#include <variant>

#include "core/util/check.h"
#include "cp/raft/mutants.h"
#include "datatypes/script_call.h"
#include "engine/request_cost.h"
#include "engine/request_traits.h"
#include "engine/write_timeout.h"

namespace capstan::cp {
namespace {

// More writes than complete in a second would only wait. A burst of this size is no overload yet.
constexpr std::size_t kWriteBurst = std::size_t{16} * 1024;

// `reply_for` takes the sequence of a write. Each write of a batch gets a reply of its own.
void answer_failure(std::uint64_t first, Proposals::Write& write, const auto& reply_for) {
  if (!write.batch_answer) return write.answer(reply_for(first));
  std::vector<ProposedResult> results(write.size);
  for (ProposedResult& result : results) {
    result.failure = std::make_unique<Reply>(reply_for(first++));
  }
  write.batch_answer(Reply(*results.back().failure), results);
}

}  // namespace

std::optional<Refusal> Proposals::add(Request& request, const Who& who, const Options& options,
                                      Answer& answer) {
  if (!has_room()) {
    return safe_to_retry(Reason::kOverloaded, std::to_string(size_) + " writes are pending on " +
                                                  ctx_.config.name +
                                                  ", more than it can process in a second.");
  }
  if (tells_life(request.body)) leases_.require_time();
  if (tells_wall(request.body)) leases_.require_stamps();
  const Micros now = ctx_.now.monotonic;
  Write write{{},
              {},
              options,
              worst_case_cost(request.body),
              now,
              ctx_.deadline(request),
              request.timeout > 0 ? now + request.timeout : 0};
  if (auto no = encode(request, who, write)) return no;
  write.answer = std::move(answer);
  write.until_decided =
      request.timeout == kUntilDecided && !Mutants::on(Mutant::kUndecidedTimesOut);
  enqueue(std::move(write));
  return std::nullopt;
}

void Proposals::add_batch(const WriteBatch& batch, const std::optional<Principal>& who,
                          std::uint64_t cost, ProposalAnswer answer) {
  CAPSTAN_ASSERT(ctx_.config.cluster_version() >= ClusterVersion::k5 && cost <= kEntryCostMax);
  const Keyspaces& keyspaces = ctx_.machine.keyspaces();
  const Command command{.id = {ctx_.actor, {last_sequence_ + 1}},
                        .request_id = {},
                        .who = who,
                        .knows = keyspaces.last_epoch(),
                        .limits = client_limits(),
                        .body = batch,
                        .checks_initial_rules = keyspaces.checks_initial_rules()};
  if (tells_life(command.body)) leases_.require_time();
  last_sequence_ += batch.size;
  Options options;
  options.adds_data = batch.adds_data;
  enqueue({.command = encode_batch(command),
           .answer = {},
           .options = options,
           .cost = cost,
           .since = ctx_.now.monotonic,
           .deadline = ctx_.now.monotonic + kRequestTimeout,
           .size = batch.size,
           .batch_answer = std::move(answer)});
}

bool Proposals::has_room() const { return size_ < std::max(kWriteBurst, applied_per_second_); }

// The write has the last sequences that were drawn.
void Proposals::enqueue(Write&& write) {
  const std::uint64_t first = last_sequence_ + 1 - write.size;
  size_ += write.size;
  writes_.emplace_hint(writes_.end(), first, std::move(write));
  queue_.push_back(first);
}

Proposals::Write Proposals::take(Writes::iterator at) {
  size_ -= at->second.size;
  return std::move(writes_.extract(at).mapped());
}

RequestLimits Proposals::client_limits() const {
  RequestLimits limits = ctx_.config.request_limits.at(ctx_.config.cluster_version());
  limits.input = ctx_.config.input_limits.at_least_default();
  return limits;
}

// Draws the next sequence.
std::optional<Refusal> Proposals::encode(Request& request, const Who& who, Write& write) {
  const RequestLimits& configured = ctx_.config.request_limits;
  std::optional<RequestLimits> limits;
  const ClusterVersion version = ctx_.config.cluster_version();
  const bool is_version_2 = version >= ClusterVersion::k2;
  const InputLimits input =
      is_version_2 ? ctx_.config.input_limits.at_least_default() : InputLimits();
  if (write.options.has_budget && is_version_2) {
    limits = request.caller.node_itself ? RequestLimits().at(version) : client_limits();
    // The leader returns pending list elements that another node has accepted.
    if (request.caller.node_itself) limits->input = kInputLimitsMax;
    limits->no_growth = write.options.no_room != nullptr;
  }
  ++last_sequence_;
  std::optional<std::vector<KeyRange>> channels;
  auto* const txn = std::get_if<TxnRequest>(&request.body);
  if (txn != nullptr && version >= ClusterVersion::k4) {
    scripts_.abbreviate(*txn, last_sequence_, ctx_.raft.term());
    if (ctx_.config.users != nullptr && has_script(*txn)) {
      channels = ctx_.config.users->writable_ranges(who.value_or(std::nullopt));
    }
  } else if (txn != nullptr && !embed_scripts(*txn, input.request_bytes)) {
    return Refusal{Reason::kTooLarge,
                   "refused: the request is larger than " + std::to_string(input.request_bytes) +
                       " bytes, because each call counts its script until cluster version 4 is "
                       "active. Not applied."};
  }
  write.command = encode_command(
      {ctx_.actor, {last_sequence_}}, request.request_id, request.body, who.value_or(std::nullopt),
      ctx_.machine.keyspaces().last_epoch(), limits, channels,
      version >= ClusterVersion::k5 && ctx_.machine.keyspaces().checks_initial_rules());
  std::size_t bytes_max = input.request_bytes;
  if (request.caller.node_itself && is_version_2) {
    // A mode switch carries values that another node has accepted.
    bytes_max = kInputLimitsMax.request_bytes + kEntryBytesMax;
  } else if (is_redis_request(request.body)) {
    bytes_max = std::max(bytes_max, ctx_.config.input_limits.ordered_bytes(version));
  }
  if (write.command.size() > bytes_max + kKeyBytesMax) {
    return Refusal{Reason::kTooLarge,
                   "refused: the request is larger than " + std::to_string(bytes_max) + " bytes"};
  }
  if (!write.options.always_decodes && !decode_command(write.command)) {
    return Refusal{Reason::kInvalid,
                   "refused: the request has a field that is out of range, or too many "
                   "operations in a nested transaction. Not applied."};
  }
  // Refused writes must not fill the WAL of a full store, so a short one is tried here first.
  if (limits && limits->no_growth && !ctx_.installing && is_surely_within(write.cost, *limits)) {
    const std::optional<Refusal> why = ctx_.machine.try_within(write.command, *limits);
    if (why && why->reason == Reason::kNoSpace) return *write.options.no_room;
  }
  // No member can refuse a logged command that has no limits, so it runs on the local state first.
  if (limits || request.caller.node_itself || ctx_.installing ||
      is_surely_within(write.cost, configured)) {
    return std::nullopt;
  }
  return ctx_.machine.try_within(write.command, configured);
}

// A TTL that counted from a stale time would end early.
bool Proposals::needs_wall_time(const ForwardInbox& inbox) const {
  const auto needs_time = [](const std::string& bytes) {
    const std::optional<Command> command = decode_command(bytes);
    return command && body_counts_time(command->body);
  };
  return std::ranges::any_of(inbox.accepted(), needs_time, &ForwardInbox::Forwarded::command) ||
         std::ranges::any_of(queue_, [&](std::uint64_t sequence) {
           const auto write = writes_.find(sequence);
           return write != writes_.end() && needs_time(write->second.command);
         });
}

bool Proposals::has_pending_until(std::uint64_t sequence) const {
  const auto first = std::ranges::find_if(writes_, &Write::is_awaited, &Writes::value_type::second);
  return first != writes_.end() && first->first <= sequence;
}

// Whether the link holds offered writes. The leader answers a Forward through the log.
bool Proposals::is_in_transit() const {
  const auto has_entries = [this](MemberId peer) {
    return ctx_.sender.stream(peer, kLogStream).in_transit();
  };
  if (ctx_.raft.is_leader()) return std::ranges::any_of(ctx_.raft.config().voters, has_entries);
  const MemberId leader = ctx_.raft.leader();
  return leader && (has_entries(leader) || ctx_.sender.stream(leader, kForwardStream).in_transit());
}

// The writes that may be offered now.
std::vector<std::uint64_t> Proposals::take_queue() {
  // They could only be applied after the write that has timed out. Their clients are probably
  // retrying it, so sending them would let the link's backlog grow without end.
  if (timed_out_in_transit_ != 0 && !Mutants::on(Mutant::kRetriesFillLink)) return {};
  const Term term = ctx_.raft.term();
  const auto is_undecided = [term](const Writes::value_type& each) {
    return each.second.offered && each.second.offered < term;
  };
  if (ctx_.applied.term < term && !Mutants::on(Mutant::kWritePassesUndecided) &&
      std::any_of(writes_.begin(), writes_.upper_bound(ordered_until_), is_undecided)) {
    return {};
  }
  return std::exchange(queue_, {});
}

bool Proposals::propose(ForwardInbox& inbox) {
  CAPSTAN_ASSERT(ctx_.raft.is_leader());
  std::optional<std::string> wall_time = leases_.wall_time_prefix();
  if (!wall_time && needs_wall_time(inbox)) return false;
  // Every entry of this turn repeats it, because Raft may refuse any of them.
  const std::string prefix = std::move(wall_time).value_or("");
  std::string batch;
  std::vector<std::uint64_t> sequences;
  std::uint64_t batch_cost = 0;
  const auto flush = [&] {
    batch_cost = 0;
    if (batch.empty()) return;
    const bool accepted = ctx_.raft.propose(shared_bytes(std::exchange(batch, {}))).has_value();
    if (accepted && !prefix.empty()) leases_.on_wall_time_proposed();
    for (std::uint64_t sequence : std::exchange(sequences, {})) {
      if (accepted) {
        writes_.at(sequence).offered = ctx_.raft.term();
      } else {
        reject(sequence, safe_to_retry(Reason::kOverloaded,
                                       "this node has too much request data in flight."));
      }
    }
  };
  const auto pack = [&](const std::string& command, std::uint64_t cost) {
    if (batch_cost > 0 && batch_cost + cost > kEntryCostMax) flush();
    if (!batch.empty() && batch.size() + command.size() + 5 > kEntryBytesMax) flush();
    if (batch.empty()) batch = prefix;
    put_bytes(batch, command);
    batch_cost += cost;
  };
  if (const auto time = leases_.take_time_command()) {
    put_bytes(batch, *time);  // first, because ExpiryClock derives its offset from both clocks
    batch += prefix;
  }
  const bool stamps = leases_.take_stamps_required();
  const auto add = [&](const auto& write) {
    stamps ? pack(leases_.stamp(write.command), write.cost) : pack(write.command, write.cost);
  };
  std::ranges::for_each(inbox.accepted(), add);
  inbox.clear();
  for (std::uint64_t sequence : take_queue()) {
    const auto at = writes_.find(sequence);
    if (at == writes_.end()) continue;
    Write& write = at->second;
    if (write.options.member) {
      write.offered = ctx_.raft.term();
      if (auto no = reconfiguration_.enqueue(*decode_command(write.command))) reject(sequence, *no);
      continue;
    }
    add(write);
    sequences.push_back(sequence);
  }
  flush();
  return true;
}

// A full peer queue drops a Forward, and all that follow it must be repeated. Writes that must keep
// their order therefore use only a part of that queue.
std::vector<std::uint64_t> Proposals::take_forwardable() {
  constexpr std::size_t kWindowBytes = kPeerQueueBytesMax / 4;
  std::vector<std::uint64_t> taken = take_queue();
  if (taken.empty() || !has_pending_until(ordered_until_)) return taken;
  std::erase_if(forwards_, [this](const auto& sent) {
    return std::ranges::none_of(sent.second.sequences,
                                [this](std::uint64_t each) { return writes_.contains(each); });
  });
  std::size_t bytes = 0;
  for (const auto& [number, sent] : forwards_) bytes += sent.bytes;
  const auto rest = std::ranges::find_if(taken, [&](std::uint64_t sequence) {
    const auto at = writes_.find(sequence);
    const std::size_t size = at != writes_.end() ? at->second.command.size() : 0;
    return std::exchange(bytes, bytes + size) > 0 && bytes > kWindowBytes;
  });
  queue_.assign(rest, taken.end());
  taken.erase(rest, taken.end());
  return taken;
}

void Proposals::send_forward(std::uint64_t number, InFlight& sent) {
  Forward message{ctx_.actor, number, {}};
  for (const std::uint64_t each : sent.sequences) {
    message.commands.push_back(writes_.at(each).command);
  }
  const auto is_awaited = [this](std::uint64_t sequence) {
    const auto at = writes_.find(sequence);
    return at != writes_.end() && at->second.is_awaited();
  };
  if (sent.ordered) {
    auto first = forwards_.begin();
    while (first->first < number && std::ranges::none_of(first->second.sequences, is_awaited)) {
      ++first;
    }
    message.follows = static_cast<std::uint32_t>(number - first->first);
  }
  sent.timer.restart(ctx_.now.monotonic);
  ctx_.send(ctx_.raft.leader(), std::move(message));
}

void Proposals::forward(bool separate_deletes) {
  if (!ctx_.raft.leader() || queue_.empty()) return;
  const bool ordered = has_pending_until(ordered_until_);
  std::vector<std::uint64_t> sequences;
  std::size_t bytes = 0;
  bool adding = false;
  const auto flush = [&] {
    if (sequences.empty()) return;
    InFlight& sent = forwards_[++last_forward_];
    sent = {std::exchange(sequences, {}), ctx_.raft.term(), bytes, ordered};
    send_forward(last_forward_, sent);
    bytes = 0;
  };
  for (std::uint64_t sequence : take_forwardable()) {
    const auto at = writes_.find(sequence);
    if (at == writes_.end()) continue;
    Write& write = at->second;
    const bool other_kind =
        std::exchange(adding, write.options.adds_data) != write.options.adds_data;
    if (write.options.member || (other_kind && separate_deletes)) flush();
    if (bytes > 0 && bytes + write.command.size() > kEntryBytesMax) flush();
    bytes += write.command.size();
    write.offered = ctx_.raft.term();
    sequences.push_back(sequence);
    if (write.options.member) flush();
  }
  flush();
}

void Proposals::resend(bool all) {
  if (ctx_.raft.is_leader() || !ctx_.raft.leader()) return;
  if (forwards_.empty()) return;
  // The leader answers a Forward through the log.
  const StreamState link = ctx_.sender.stream(ctx_.raft.leader(), kForwardStream)
                               .with(ctx_.sender.stream(ctx_.raft.leader(), kLogStream));
  bool has_repeated = false;
  for (auto at = forwards_.begin(); at != forwards_.end();) {
    auto& [number, sent] = *at++;
    const auto is_pending = [this](std::uint64_t each) { return writes_.contains(each); };
    if (std::ranges::none_of(sent.sequences, is_pending)) {
      forwards_.erase(std::prev(at));
      continue;
    }
    const Micros timeout = resend_timeout(sent.bytes);
    const bool is_late = sent.timer.has_expired(ctx_.now.monotonic, link, timeout);
    // A slow leader gains nothing from copies of a large message.
    if (is_late && timeout > kResendAfter && !Mutants::on(Mutant::kForwardWithoutBackoff)) {
      sent.timer.back_off();
    }
    if (!is_late && !all && !(has_repeated && sent.ordered)) continue;
    std::erase_if(sent.sequences, [this](std::uint64_t s) { return !writes_.contains(s); });
    // A write that was offered in another term may be in that term's log.
    if (sent.term != ctx_.raft.term()) {
      forwards_.erase(std::prev(at));
      continue;
    }
    send_forward(number, sent);
    has_repeated = true;
  }
}

// The caller sorts the queue afterwards.
void Proposals::requeue(Writes::value_type& write) {
  write.second.offered = {};
  if (write.second.overdue) return;  // tick() refuses it
  queue_.push_back(write.first);
  leases_.require_time();  // the write may need either
  leases_.require_stamps();
}

void Proposals::on_forward_refused(const ForwardRefused& refused) {
  if (refused.origin != ctx_.actor) return;
  timed_out_in_transit_ = 0;
  const auto sent = forwards_.extract(refused.number);
  if (!sent) return;
  for (std::uint64_t sequence : sent.mapped().sequences) {
    const auto at = writes_.find(sequence);
    if (at == writes_.end()) continue;
    if (refused.reason == Reason::kNotLeader) {  // it is transferring leadership
      requeue(*at);
    } else {
      refuse(at, {refused.reason, refused.detail});
    }
  }
  std::ranges::sort(queue_);
}

void Proposals::reject(std::uint64_t sequence, const Refusal& why) {
  const auto at = writes_.find(sequence);
  if (at == writes_.end()) return;
  if (why.reason == Reason::kNotLeader) {
    at->second.offered = {};
    queue_.insert(std::ranges::upper_bound(queue_, sequence), sequence);
  } else {
    refuse(at, why);
  }
}

std::optional<Proposals::Write> Proposals::take_applied(std::uint64_t sequence) {
  const auto at = writes_.find(sequence);
  applied_since_scan_ += at != writes_.end() ? at->second.size : 1;
  if (sequence >= timed_out_in_transit_) timed_out_in_transit_ = 0;
  if (at == writes_.end()) return std::nullopt;
  return take(at);
}

std::optional<Proposals::Write> Proposals::take_applied(const Config& config) {
  const auto at = writes_.find(config.asked.sequence.value);
  if (config.asked.actor != ctx_.actor || at == writes_.end() || !at->second.options.member) {
    return std::nullopt;
  }
  if (!config.joint()) return take(at);
  at->second.joint = true;
  return std::nullopt;
}

void Proposals::on_new_term_applied(Term term) {
  timed_out_in_transit_ = 0;
  for (auto& each : writes_) {
    const Write& write = each.second;
    if (write.offered && write.offered < term && !write.joint) requeue(each);
  }
  std::ranges::sort(queue_);
}

void Proposals::extend_deadlines() {
  const Micros now = ctx_.now.monotonic, previous = std::exchange(last_tick_, now);
  // Shorter commands do not count, so that a stream of them cannot keep a lost write waiting.
  if (!std::exchange(was_busy_, false) || now - previous < kSecond) return;
  for (auto& [sequence, write] : writes_) {
    write.deadline += now - std::max(previous, write.since);
    if (write.client_deadline > 0) write.deadline = std::min(write.deadline, write.client_deadline);
  }
}

void Proposals::tick() {
  constexpr std::uint64_t kScanTicks = 10;  // also between scans of more than kWriteBurst writes
  constexpr Micros kGrace = 500 * kMillisecond;  // for a lost quorum to return
  extend_deadlines();
  if (timed_out_in_transit_ != 0 && !is_in_transit()) timed_out_in_transit_ = 0;
  if (ctx_.ticks % kScanTicks == 0) {
    const std::size_t rate = std::exchange(applied_since_scan_, 0) * (kSecond / kTick) / kScanTicks;
    applied_per_second_ = (3 * applied_per_second_ + rate) / 4;
  } else if (writes_.size() > kWriteBurst) {
    return;
  }
  for (auto at = writes_.begin(); at != writes_.end();) {
    Write& write = at->second;
    const bool late = write.overdue || ctx_.now.monotonic >= write.deadline;
    if (write.offered && (late || quorum_.lost_for() >= kGrace)) {
      if (late && !write.overdue && is_in_transit()) {
        timed_out_in_transit_ = std::max(timed_out_in_transit_, at->first);
      }
      write.overdue = true;
      const Reason reason = late ? Reason::kTimeout : Reason::kLeaderLost;
      at = write.until_decided ? std::next(at) : give_up(at, reason);
    } else if (!write.offered &&
               (late || quorum_.lost() || quorum_.gives_up_on_leader(write.since))) {
      const Reason reason = late ? Reason::kTimeout : Reason::kNoLeader;
      at = refuse(at, quorum_.refusal(kNotApplied, reason));
    } else {
      ++at;
    }
  }
  std::erase_if(queue_, [this](std::uint64_t sequence) { return !writes_.contains(sequence); });
}

void Proposals::fail_all(Reason unknown_because, const Refusal& refusal) {
  queue_.clear();
  forwards_.clear();
  size_ = 0;
  for (auto& each : std::exchange(writes_, {})) {
    Write& write = each.second;
    answer_failure(each.first, write, [&](std::uint64_t sequence) {
      return write.offered ? unknown(sequence, write.since, unknown_because)
                           : ctx_.refusal(refusal);
    });
  }
}

void Proposals::on_installed() {
  timed_out_in_transit_ = 0;
  for (auto at = writes_.begin(); at != writes_.end();) {
    at = at->second.offered ? give_up(at, Reason::kLeaderLost) : std::next(at);
  }
}

Proposals::Writes::iterator Proposals::refuse(Writes::iterator at, const Refusal& why) {
  const std::uint64_t first = at->first;
  Write write = take(at++);
  answer_failure(first, write, [&](std::uint64_t) { return ctx_.refusal(why); });
  return at;
}

Proposals::Writes::iterator Proposals::give_up(Writes::iterator at, Reason reason) {
  const std::uint64_t first = at->first;
  Write write = take(at++);
  answer_failure(first, write,
                 [&](std::uint64_t sequence) { return unknown(sequence, write.since, reason); });
  return at;
}

Reply Proposals::unknown(std::uint64_t sequence, Micros since, Reason reason) const {
  Reply out = ctx_.reply();
  out.outcome = Outcome::kUnknown;
  out.reason = reason;
  out.write_id = {ctx_.actor, {sequence}};
  const std::string id = to_text(out.write_id, ctx_.config.name);
  out.detail = "unknown: no majority confirmed " + id + " within " +
               seconds_text(ctx_.since(since)) +
               "; it may still be applied. Check with: capstan outcome " + id;
  return out;
}

}  // namespace capstan::cp
