// The layout of the CP state (notation: core/util/coding.h). history.cc describes the keys, and
// keyspaces_kept.cc the keyspaces.
//
//   "requests": "n", be64 number  Request ID
//   "requests": "i", request ID   v number, write_id, v revision, v kind, v result, [kinds 4,
//                                 6: u64 lease]
//   "lease": be64 ID              u8 1, v TTL in seconds, v expiry on the lease clock, v generation
//   "lease key": be64 ID, key     Empty
//
// The request kinds are 0 put, 1 delete, 2 transaction, 3 compaction, 4 grant, 5 revoke, 6
// keep-alive, 9 alarm, 11 auth, 12 outcome query, 13 keyspace change and 255 cancelled by an
// outcome query. The result is a delete count, a success flag or a TTL.
//
// These `meta` values start with a u8 format, which is 3 for `cp/state` and otherwise 1:
//
//   "cp/state"                        v applied index, v term, v revision, v compacted revision,
//                                     v key count, u64 digest, v first and v next request number,
//                                     b configuration, v lease clock, v last lease generation,
//                                     u64 lease digest
//   "cp/clock"                        i64 ms that convert a stored deadline to Unix time,
//                                     v earliest and v latest Unix microseconds. Without this row,
//                                     deadlines use the lease clock.
//   "cp/layout"                       v revision at the LayoutUpgrade, u64 history digest at that
//                                     or at the compacted revision, whichever is later
//   "cp/alarms"                       list(u64 member, u8 type, u8 self-reported)
//   "cp/auth"                         u8 enabled, v auth revision, b token key, u64 digest
//   "cp/auth/u/", name                b password hash, v auth revision of the password,
//                                     list(b role)
//   "cp/auth/r/", name                list(b key, b end, u8 access)
//   "cp/applied/", be64 node, be64 incarnation
//                                     v last forgotten sequence, then runs of applied writes:
//                                     list(v distance from the previous end, v length - 1)
//   "cp/settled/", be64 number        write_id cancelled by an outcome query
//   "cp/outcomes"                     u64 digest of the two preceding row types
//   "cp/sweep"                        Compaction progress: v completed revision, v target revision,
//                                     position
//   "cp/redis-sweep"                  The same for the history of Redis writes, which
//                                     redis_history.cc describes
//
// `cp/state` commits atomically with its data. Its format 2 has list(u64 voter) instead of the
// configuration, and format 1 ends after that list.
#include "cp/state/state_machine.h"

#include <algorithm>
#include <array>
#include <string>
#include <utility>

#include "core/util/check.h"
#include "core/util/coding.h"
#include "core/util/hash.h"
#include "cp/raft/mutants.h"
#include "cp/state/access.h"
#include "cp/state/keyspace_usage.h"
#include "cp/state/mvcc_data.h"
#include "cp/state/pages/collections.h"
#include "cp/state/txn.h"
#include "engine/request_traits.h"

namespace capstan::cp {
namespace {

constexpr std::uint8_t kStateFormat = 3;
constexpr std::uint8_t kFormatWithoutLeases = 1;
constexpr std::uint8_t kFormatOfVoters = 2;  // alone, where the whole configuration stands now
constexpr std::size_t kSettledKind = 255;    // of a request's row, in place of a command's kind

std::string id_key(ByteView request_id) { return "i" + std::string(request_id); }
std::string number_key(std::uint64_t number) {
  std::string out = "n";
  put_u64_be(out, number);
  return out;
}

Refusal settled_refusal() {
  return {Reason::kSettled,
          "refused: an outcome query canceled this write. Not applied; retry with a new ID."};
}

// What every row of a request begins with.
std::string request_row(std::uint64_t number, const WriteId& id, Revision revision,
                        std::size_t kind) {
  std::string row;
  put_varint(row, number);
  put_u64(row, id.actor.node.value);
  put_varint(row, id.actor.incarnation);
  put_varint(row, id.sequence.value);
  put_varint(row, revision.value);
  put_varint(row, kind);
  return row;
}

// A command on data has been refused, in its own words.
bool has_error(const ReplyBody& body) {
  const auto* txn = std::get_if<TxnResult>(&body);
  return txn != nullptr && std::ranges::any_of(txn->responses, [](const ResponseOp& each) {
           const auto* result = std::get_if<DataResult>(&each.result);
           return result != nullptr && std::holds_alternative<DataError>(result->value);
         });
}

// Other commands touch a fixed number of rows, or cannot be refused.
bool has_budget(const Command& command) {
  return std::holds_alternative<TxnRequest>(command.body) ||
         std::holds_alternative<DeleteRangeRequest>(command.body);
}

// A script asks for its permission to publish with a put of the channel.
std::optional<Refusal> channel_refusal(const Command& command, const RequestBody& asked) {
  const auto* put = std::get_if<PutRequest>(&asked);
  if (put == nullptr || !command.channels) return std::nullopt;
  const auto after = std::ranges::upper_bound(*command.channels, put->key, {}, &KeyRange::key);
  if (after != command.channels->begin() && KeyBounds(after[-1]).contains(put->key)) {
    return std::nullopt;
  }
  return Refusal{Reason::kPermissionDenied,
                 "the user does not have permission to publish to this channel"};
}

struct Row {
  StateMachine::Position position;
  Mvcc::Facts facts;
  Leases::Facts leases;
  std::uint64_t requests_first = 0, requests_next = 0;
};

std::string row_of(const Row& row) {
  std::string out;
  put_u8(out, kStateFormat);
  put_varint(out, row.position.applied.index.value);
  put_varint(out, row.position.applied.term.value);
  put_varint(out, row.facts.revision.value);
  put_varint(out, row.facts.compacted.value);
  put_varint(out, row.facts.keys);
  put_u64(out, row.facts.digest);
  put_varint(out, row.requests_first);
  put_varint(out, row.requests_next);
  put_bytes(out, encode_config(row.position.config));
  put_varint(out, static_cast<std::uint64_t>(row.leases.time));
  put_varint(out, row.leases.generation);
  put_u64(out, row.leases.digest);
  return out;
}

Row parse_row(ByteView bytes) {
  Reader in(bytes);
  const std::uint8_t format = in.u8();
  CAPSTAN_ASSERT(format >= kFormatWithoutLeases && format <= kStateFormat);
  Row row;
  row.position.applied.index = {in.varint()};
  row.position.applied.term = {in.varint()};
  row.position.revision = row.facts.revision = {in.varint()};
  row.facts.compacted = {in.varint()};
  row.facts.keys = in.varint();
  row.facts.digest = in.u64();
  row.requests_first = in.varint();
  row.requests_next = in.varint();
  if (format <= kFormatOfVoters) {
    const std::uint64_t voters = in.varint();
    CAPSTAN_ASSERT(in.plausible(voters, 8));
    for (std::uint64_t i = 0; i < voters; ++i) row.position.config.voters.push_back({in.u64()});
  } else {
    std::optional<Config> config = decode_config(in.bytes());
    CAPSTAN_ASSERT(config.has_value());
    row.position.config = *std::move(config);
  }
  if (format != kFormatWithoutLeases) {
    row.leases.time = static_cast<Micros>(in.varint());
    row.leases.generation = in.varint();
    row.leases.digest = in.u64();
  }
  CAPSTAN_ASSERT(in.done());  // the base checks its records; what it returns is what we wrote
  return row;
}

}  // namespace

StateMachine::Position StateMachine::load() {
  mvcc_.load_sweep();
  const auto bytes = table_.get(Space::kMeta, kStateKey);
  Row row = bytes ? parse_row(*bytes) : Row{};
  mvcc_.set_facts(row.facts);
  mvcc_.load_layout();
  mvcc_.redis_history().load(table_);
  mvcc_.lose_changes();
  mvcc_.moments().load();
  mvcc_.clock().load(table_);
  leases_.load(row.leases);
  alarms_.load();
  auth_.load();
  keyspaces_.load();
  mvcc_.usage().follow(keyspaces_.rules(), true);
  outcomes_.load();
  scripts_.load();
  requests_first_ = row.requests_first;
  requests_next_ = row.requests_next;
  removed_ = row.position.config.removed;
  return std::move(row.position);
}

std::uint64_t StateMachine::fingerprint() const {
  const Mvcc::Facts& facts = mvcc_.facts();
  const std::array<std::uint64_t, 7> others{
      facts.revision.value, facts.compacted.value, facts.keys,        leases_.facts().digest,
      alarms_.digest(),     auth_.digest(),        outcomes_.digest()};
  // Where there are no keyspaces it is what builds before them say.
  return xxh3({reinterpret_cast<const char*>(others.data()), sizeof others}, facts.digest) ^
         keyspaces_.digest() ^ scripts_.end() ^ mvcc_.redis_history().released().value << 32;
}

void StateMachine::move_rows_to_pages(std::size_t rows_max) {
  mvcc_.collections().move_rows_to_pages(rows_max);
}

bool StateMachine::count_usage(std::size_t rows_max) { return mvcc_.usage().count_some(rows_max); }

void StateMachine::apply(const Config& config) {
  removed_ = config.removed;
  for (const MemberAlarm& alarm : alarms_.list({}, AlarmType::kNone).alarms) {
    if (config.was_removed(alarm.member)) clear(alarm);
  }
}

void StateMachine::clear(const MemberAlarm& alarm) {
  alarms_.apply({AlarmRequest::Action::kClear, alarm.member, alarm.type});
}

StateMachine::Position StateMachine::parse(ByteView row) { return parse_row(row).position; }

void StateMachine::save(const Position& position) {
  outcomes_.save();
  mvcc_.clock().save(table_);
  mvcc_.redis_history().save(table_);
  table_.put(Space::kMeta, kStateKey,
             row_of({position, mvcc_.facts(), leases_.facts(), requests_first_, requests_next_}));
}

Change StateMachine::nothing_at(const Position& position) {
  return {Space::kMeta, std::string(kStateKey), row_of({position, {}, {}, 0, 0})};
}

Change StateMachine::imported_at(EntryId applied, const Mvcc::Facts& keys,
                                 const Leases::Facts& leases) {
  return {Space::kMeta, std::string(kStateKey), row_of({{applied, {}}, keys, leases, 0, 0})};
}

Applied StateMachine::apply(ByteView bytes, Term term, const Answerer* answerer) {
  std::optional<Command> command = decode_command(bytes);
  if (!command) {
    Applied out;
    out.refusal = Refusal{Reason::kInvalid, "the Raft log entry is not a valid command"};
    // A leader of release 0.1.0 logged some invalid client requests, and every member skipped
    // them. No such leader exists after the first WallTime command.
    out.undecodable = mvcc_.clock().absolute() || !is_version_1_kind(bytes);
    out.revision = revision();
    return out;
  }
  if (std::holds_alternative<WriteBatch>(command->body)) {
    return apply_batch(*command, term, answerer);
  }
  auto* const txn = std::get_if<TxnRequest>(&command->body);
  return apply_command(*command, txn == nullptr || scripts_.resolve(*txn), term, answerer);
}

Applied StateMachine::apply_batch(const Command& batch, Term term, const Answerer* answerer) {
  const auto& writes = std::get<WriteBatch>(batch.body);
  std::array<ByteView, Memtable::kExpectedMax> keys;
  mvcc_.expect(std::span(keys).first(keys_of_writes(writes.writes, keys)));
  const bool answers = answerer == nullptr || answerer->actor == batch.id.actor;
  Applied out;
  out.id = batch.id;
  if (answers) out.writes.reserve(writes.size);
  batch_.begin(batch);
  while (const Command* write = batch_.next()) {
    Applied one = apply_command(*write, true, term, answerer);
    if (!answers) continue;
    auto* const txn = std::get_if<TxnResult>(&one.body);
    DataResult value;
    if (txn != nullptr) value = std::get<DataResult>(std::move(txn->responses.at(0).result));
    out.writes.push_back({std::move(value), one.revision, std::move(one.refusal)});
  }
  out.revision = revision();
  return out;
}

Applied StateMachine::apply_command(const Command& command, bool has_scripts, Term term,
                                    const Answerer* answerer) {
  if (!command.request_id.empty()) {
    if (auto before = recall(command)) {
      if (!before->refusal) outcomes_.applied(command.id);
      return *std::move(before);
    }
  }
  const Revision before = revision();
  Applied out;
  out.id = command.id;
  if (outcomes_.settled(command.id) && !Mutants::on(Mutant::kSettledStillApplied)) {
    out.refusal = settled_refusal();
  } else if (!has_scripts) {
    out.refusal =
        Refusal{Reason::kOverloaded,
                "refused: the call was logged without its script. Not applied; safe to retry."};
  } else {
    apply_body(command, term, answerer, out);
  }
  out.revision = revision();
  if (out.refusal) return out;
  const bool refused = out.revision == before && has_error(out.body);
  // The fingerprint covers the outcomes, and a member of cluster version 4 counts an error as one.
  if (!refused || !mvcc_.uses_pages()) outcomes_.applied(command.id);
  // Who repeats what was refused must not hear that it was done.
  if (!refused && !command.request_id.empty()) remember(command, out);
  return out;
}

ScriptEnvironment StateMachine::script_environment(ScriptAccess denied) const {
  const auto rules = [this]() -> const KeyspaceRules& { return keyspaces_.rules(); };
  return {interpret_, rules, std::move(denied)};
}

void StateMachine::run_undoable(const Command& command, CommandBudget& budget, bool no_growth,
                                Applied& out) {
  const auto* txn = std::get_if<TxnRequest>(&command.body);
  mvcc_.begin_undoable(txn != nullptr && txn->in_order);
  if (no_growth) mvcc_.usage().measure_growth();
  if (txn == nullptr) {
    out.body = erase_keys(mvcc_, leases_, std::get<DeleteRangeRequest>(command.body), budget);
  } else {
    const ScriptEnvironment scripts = script_environment([&](const RequestBody& body) {
      std::optional<Refusal> why = channel_refusal(command, body);
      return why ? why : access_refusal(auth_, mvcc_, command.who, body);
    });
    TxnRun run(mvcc_, leases_, *txn, budget, TxnRun::Source::kLog, &scripts);
    if (!command.request_id.empty()) run.report_all_errors();
    if (!(out.refusal = run.check())) {
      const TxnResult& results = out.body.emplace<TxnResult>(run.run());
      if (has_several_commands(*txn)) budget.effects().check_results(results);
    }
  }
  if (no_growth && mvcc_.usage().growth() > 0 && !Mutants::on(Mutant::kFullStoreGrows)) {
    budget.effects().abort(Reason::kNoSpace, "the store is full");
  }
  if (budget.effects().exceeded()) {
    out.refusal = budget.effects().refusal();
    out.body = {};
  } else {
    out.reply_too_large = budget.reply().exceeded();
  }
}

std::optional<Refusal> StateMachine::try_within(ByteView bytes, const RequestLimits& limits) {
  const std::optional<Command> command = decode_command(bytes);
  if (!command || !has_budget(*command) || access_refusal(auth_, mvcc_, *command)) {
    return std::nullopt;
  }
  if (!command->request_id.empty() && recall(*command)) return std::nullopt;
  CommandBudget budget(limits, false);
  Applied trial;
  run_undoable(*command, budget, limits.no_growth, trial);
  mvcc_.roll_back();
  return budget.effects().exceeded() ? trial.refusal : std::nullopt;
}

void StateMachine::apply_body(const Command& command, Term term, const Answerer* answerer,
                              Applied& out) {
  const bool answers = answerer == nullptr || answerer->actor == command.id.actor;
  if (std::holds_alternative<MemberChangeRequest>(command.body)) return;  // no leader logs one
  if (!Mutants::on(Mutant::kAccessCheckedWhenTaken) &&
      (out.refusal = access_refusal(auth_, mvcc_, command))) {
    return;
  }
  if (!Mutants::on(Mutant::kKeyspaceCheckedWhenTaken) &&
      (out.refusal = keyspace_refusal(keyspaces_.rules(), command.body, command.knows,
                                      command.checks_initial_rules))) {
    return;
  }
  if ((out.refusal = alarms_.refusal(command))) return;
  bool no_growth = command.limits && command.limits->no_growth;
  if (alarms_.denies_space(keyspaces_.rules(), command.body)) {
    const auto* txn = std::get_if<TxnRequest>(&command.body);
    no_growth = txn != nullptr && txn->in_order && command.limits && command.limits->version_5;
    if (!no_growth) {
      out.refusal = Refusal{Reason::kNoSpace, "the NOSPACE alarm is active"};
      return;
    }
  }
  const auto budgeted = [&] {
    CommandBudget budget(command.limits, answers,
                         answerer != nullptr ? answerer->limits : RequestLimits());
    run_undoable(command, budget, no_growth, out);
    out.refusal ? mvcc_.roll_back() : mvcc_.commit();
  };
  // No default case: a command type without a handler does not compile.
  const Overloaded handlers{
      [&](PutView put) {
        if ((out.refusal = check_put(mvcc_, leases_, put))) return;
        mvcc_.begin();
        put.prev_kv = put.prev_kv && answers;
        out.body = put_key(mvcc_, leases_, put);
        mvcc_.end();
      },
      [&](const DeleteRangeRequest&) { budgeted(); },
      [&](const TxnRequest&) { budgeted(); },
      [&](const CompactRequest& compact) {
        if (compact.redis_bytes) {
          out.body = CompactResult{};
          return mvcc_.release_redis_history({static_cast<std::uint64_t>(compact.revision)},
                                             *compact.redis_bytes);
        }
        if (!Mutants::on(Mutant::kOrphanTtlReturns)) keyspaces_.orphan_expiry().before_compaction();
        if (!(out.refusal = mvcc_.compact(compact.revision))) out.body = CompactResult{};
      },
      [&](const AlarmRequest& alarm) {
        // One that is gone could never take back what it raised.
        const bool gone = std::ranges::find(removed_, alarm.member) != removed_.end();
        out.body = gone ? AlarmResult{} : alarms_.apply(alarm);
      },
      [&](const MemberChangeRequest&) {},
      [&](const WriteBatch&) { CAPSTAN_ASSERT(false); },
      [&](const AuthRequest& auth) {
        if (!(out.refusal = auth_.apply(auth))) out.body = AuthResult{};
      },
      [&](const OutcomeRequest& outcome) { out.body = decide(command, outcome); },
      [&](const KeyspaceRequest& keyspace) {
        if (!(out.refusal = keyspaces_.apply(keyspace))) out.body = keyspaces_.answer(keyspace);
      },
      [&](const KeyspaceStep& step) { out.refusal = keyspaces_.apply(step, command.id.actor); },
      [&](const LeaseTime& time) { leases_.tell_time(time.time); },
      [&](const WallTime& wall) {
        mvcc_.clock().apply(wall, leases_.facts().time, mvcc_.moments().any());
      },
      [&](const LayoutUpgrade& upgrade) {
        upgrade.to_pages ? mvcc_.upgrade_to_pages() : mvcc_.upgrade();
      },
      [&](const LeaseGrantRequest& grant) {
        if (!(out.refusal = leases_.grant(grant))) out.body = LeaseGrantResult{grant.id, grant.ttl};
      },
      [&](const LeaseKeepAliveRequest& keep) {
        out.body = LeaseKeepAliveResult{keep.id, leases_.renew(keep.id)};
      },
      [&](const LeaseRevokeRequest& revoke) {
        if (!leases_.holds(revoke.id)) {
          out.refusal = no_lease(revoke.id);
          return;
        }
        end_lease(revoke.id);
        out.body = LeaseRevokeResult{};
      },
      [&](const LeaseExpiry& expiry) {
        const std::optional<Leases::Lease> lease = leases_.find(expiry.id);
        if (expiry.term == term && lease && lease->generation == expiry.generation) {
          end_lease(expiry.id);
        }
      }};
  std::visit(handlers, command.body);
}

void StateMachine::end_lease(std::int64_t id) {
  mvcc_.begin();
  erase_keys_of(mvcc_, leases_, id);
  mvcc_.end();
  leases_.remove(id);
}

std::optional<Refusal> StateMachine::read(const RangeRequest& request, RangeResult& out,
                                          const RequestLimits& limits) {
  if (auto refusal = mvcc_.check_revision(request)) return refusal;
  RequestBudget budget(limits);
  out = read_range(mvcc_, leases_, request, budget, true);
  if (budget.exceeded()) return budget.refusal();
  return std::nullopt;
}

std::optional<Refusal> StateMachine::read(const TxnRequest& request, TxnResult& out,
                                          const RequestLimits& limits, ScriptAccess denied) {
  CAPSTAN_ASSERT(!is_write(request));
  CommandBudget budget(limits, true);
  budget.effects().observe(table_);
  const ScriptEnvironment scripts = script_environment(std::move(denied));
  TxnRun run(mvcc_, leases_, request, budget, TxnRun::Source::kRead, &scripts);
  if (auto refusal = run.check()) return refusal;
  out = run.run();
  if (budget.effects().exceeded()) return budget.effects().refusal();
  return std::nullopt;
}

MvccData StateMachine::data_for_read(const RequestLimits& limits) {
  return {mvcc_, leases_, true, limits.version_4, limits.version_5};
}

std::optional<Refusal> StateMachine::read(const HashRequest& request, HashResult& out) const {
  if (auto refusal = mvcc_.check_revision(request.revision)) return refusal;
  out.compacted = facts().compacted;
  const Revision at = request.revision > 0 ? Revision{static_cast<std::uint64_t>(request.revision)}
                                           : facts().revision;
  if (request.revision > 0 && at == out.compacted) {
    return Refusal{Reason::kCompacted, "history begins at revision " + std::to_string(at.value) +
                                           "; only later revisions can be hashed"};
  }
  if (const Revision released = mvcc_.redis_history().released(); at < released) {
    return Refusal{Reason::kCompacted, "the history of Redis writes begins at revision " +
                                           std::to_string(released.value) +
                                           "; no earlier revision can be hashed"};
  }
  const std::optional<std::uint64_t> digest = mvcc_.digest_at(at);
  if (!digest) {
    return Refusal{Reason::kNotSupported,
                   "revision " + std::to_string(at.value) +
                       " was written by a version that did not store digests"};
  }
  out.hash = static_cast<std::uint32_t>(*digest ^ *digest >> 32);
  out.revision = at;
  return std::nullopt;
}

// ---- What became of writes ----------------------------------------------------------------------

OutcomeResult StateMachine::outcome(const OutcomeRequest& request) const {
  if (request.of_request.empty()) return {outcomes_.fate(request.id), {}};
  const auto row = table_.get(Space::kRequests, id_key(request.of_request));
  if (!row) return {Fate::kOpen, {}};
  Reader in(*row);
  in.varint();
  in.u64();
  in.varint();
  in.varint();
  const Revision revision{in.varint()};
  if (in.varint() == kSettledKind) return {Fate::kNotApplied, {}};
  return {Fate::kApplied, revision};
}

OutcomeResult StateMachine::decide(const Command& command, const OutcomeRequest& request) {
  OutcomeResult known = outcome(request);
  if (known.fate != Fate::kOpen) return known;
  if (request.of_request.empty()) {
    outcomes_.settle(request.id);
  } else {
    std::string row = request_row(requests_next_, command.id, revision(), kSettledKind);
    put_varint(row, 0);
    remember(request.of_request, std::move(row));
  }
  return {Fate::kNotApplied, {}};
}

// ---- Requests with an id of their own -----------------------------------------------------------

// A row: number, write id, revision, then what the reply cannot do without.
std::optional<Applied> StateMachine::recall(const Command& command) const {
  const auto row = table_.get(Space::kRequests, id_key(command.request_id));
  if (!row) return std::nullopt;
  Reader in(*row);
  in.varint();
  Applied out;
  out.id = command.id;
  out.first.actor.node = {in.u64()};
  out.first.actor.incarnation = static_cast<Incarnation>(in.varint());
  out.first.sequence = {in.varint()};
  out.revision = {in.varint()};
  const std::size_t kind = in.varint();
  const std::uint64_t detail = in.varint();
  const std::uint64_t lease = in.done() ? 0 : in.u64();
  CAPSTAN_ASSERT(in.done());
  const auto lease_id = static_cast<std::int64_t>(lease);
  const auto ttl = static_cast<std::int64_t>(detail);
  if (kind == kSettledKind && Mutants::on(Mutant::kSettledStillApplied)) return std::nullopt;
  if (kind == kSettledKind) {
    out.refusal = settled_refusal();
  } else if (kind != command.body.index()) {
    out.refusal =
        Refusal{Reason::kInvalid, "this request ID was already used for a different request"};
  } else {
    const auto deleted = static_cast<std::int64_t>(detail);
    // An alarm is not remembered, only that it was done.
    const Overloaded repeat{
        [&](const PutView&) { out.body = PutResult{}; },
        [&](const DeleteRangeRequest&) { out.body = DeleteRangeResult{deleted, {}}; },
        [&](const TxnRequest&) { out.body = TxnResult{detail != 0, {}}; },
        [&](const CompactRequest&) { out.body = CompactResult{}; },
        [&](const LeaseGrantRequest&) { out.body = LeaseGrantResult{lease_id, ttl}; },
        [&](const LeaseRevokeRequest&) { out.body = LeaseRevokeResult{}; },
        [&](const LeaseKeepAliveRequest&) { out.body = LeaseKeepAliveResult{lease_id, ttl}; },
        [&](const AuthRequest&) { out.body = AuthResult{}; },
        [&](const OutcomeRequest& request) { out.body = outcome(request); },
        [&](const KeyspaceRequest& request) { out.body = keyspaces_.answer(request); },
        [&]<OneOf<AlarmRequest, MemberChangeRequest, KeyspaceStep, LeaseTime, LeaseExpiry, WallTime,
                  LayoutUpgrade, WriteBatch>
                T>(const T&) { out.body = AlarmResult{}; }};
    std::visit(repeat, command.body);
  }
  return out;
}

void StateMachine::remember(const Command& command, const Applied& applied) {
  std::uint64_t detail = 0;
  std::int64_t lease = 0;
  if (const auto* erased = std::get_if<DeleteRangeResult>(&applied.body)) {
    detail = static_cast<std::uint64_t>(erased->deleted);
  } else if (const auto* txn = std::get_if<TxnResult>(&applied.body)) {
    detail = txn->succeeded;
  } else if (const auto* granted = std::get_if<LeaseGrantResult>(&applied.body)) {
    detail = static_cast<std::uint64_t>(granted->ttl);
    lease = granted->id;
  } else if (const auto* kept = std::get_if<LeaseKeepAliveResult>(&applied.body)) {
    detail = static_cast<std::uint64_t>(kept->ttl);
    lease = kept->id;
  }
  std::string row = request_row(requests_next_, applied.id, applied.revision, command.body.index());
  put_varint(row, detail);
  if (lease != 0) put_u64(row, static_cast<std::uint64_t>(lease));
  remember(command.request_id, std::move(row));
}

void StateMachine::remember(ByteView request_id, std::string row) {
  table_.put(Space::kRequests, number_key(requests_next_++), std::string(request_id));
  table_.put(Space::kRequests, id_key(request_id), std::move(row));
  while (requests_next_ - requests_first_ > kRequestWindow) {
    const std::string oldest = number_key(requests_first_++);
    if (const auto id = table_.get(Space::kRequests, oldest)) {
      table_.erase(Space::kRequests, id_key(*id));
    }
    table_.erase(Space::kRequests, oldest);
  }
}

}  // namespace capstan::cp
