// The replicated state: committed commands applied in order to core/storage/table.h.
//
// What it knows of itself (position in the log, revision, digest, configuration, window of request
// ids) lies in one row of Space::kMeta, written into the table just before it is frozen: so a
// checkpoint holds the data and the position they belong to in one transaction, or neither.
//
// Request ids: a client's retry under the id of an applied write changes nothing and is answered
// with what was done then (revision, counts, branch; not the previous values). The window holds the
// last kRequestWindow ids. Whoever asks what became of one that is not there settles it: it is
// refused from then on.
#pragma once

#include <optional>

#include "cp/raft/message.h"
#include "cp/state/alarm.h"
#include "cp/state/auth.h"
#include "cp/state/command_budget.h"
#include "cp/state/keyspaces.h"
#include "cp/state/lease.h"
#include "cp/state/mvcc.h"
#include "cp/state/outcomes.h"
#include "cp/state/script_store.h"
#include "cp/state/write_batch.h"
#include "engine/script_environment.h"

namespace capstan::cp {

class MvccData;  // cp/state/mvcc_data.h

inline constexpr std::uint64_t kRequestWindow = 65'536;

// What one write of a batch did.
struct AppliedWrite {
  DataResult value;  // empty for a put
  Revision revision;
  std::optional<Refusal> refusal;
};

// What one command did.
struct Applied {
  WriteId id;                      // of the command
  WriteId first;                   // the id it was first applied under, if a request was repeated
  std::optional<Refusal> refusal;  // nothing was changed
  Revision revision;               // of the store after it
  ReplyBody body;
  bool undecodable = false;      // other members may have applied it, so the caller must stop
  bool reply_too_large = false;  // the command had no limits and was applied; `body` is incomplete
  std::vector<AppliedWrite> writes = {};  // of a batch whose replies are built
};

// The node that applies a command. It builds replies only for its own commands.
struct Answerer {
  Actor actor;
  RequestLimits limits = {};  // of a reply to a command without limits
};

class StateMachine {
 public:
  explicit StateMachine(Table& table, Mode own = Mode::kCp, ScriptInterpreter interpret = nullptr)
      : table_(table),
        mvcc_(table),
        leases_(table),
        alarms_(table),
        auth_(table),
        keyspaces_(table, mvcc_, leases_, own),
        outcomes_(table),
        scripts_(table),
        interpret_(interpret) {
    load();
  }

  // Where the table stands; what is read at start and after a snapshot was installed.
  struct Position {
    EntryId applied;
    Config config;           // empty: nothing was ever saved
    Revision revision = {};  // read only: save() writes what the store is at
  };
  Position load();
  static Position parse(ByteView row);
  static constexpr ByteView kStateKey = "cp/state";
  // Puts the position into the table; the next freeze() carries it.
  void save(const Position& position);

  // The row of a state that ends there and holds nothing: that of a witness.
  static Change nothing_at(const Position& position);
  // The row of a state whose keys and leases were imported.
  static Change imported_at(EntryId applied, const Mvcc::Facts& keys, const Leases::Facts& leases);

  // Bytes that are no command change nothing; see Applied::undecodable.
  // `term` is that of its entry. Without `answerer`, every reply is built.
  Applied apply(ByteView command, Term term, const Answerer* answerer = nullptr);
  // Runs a command within `limits` and rolls it back. Returns only a refusal for its budget.
  std::optional<Refusal> try_within(ByteView command, const RequestLimits& limits);

  // A configuration: the alarms of those that were removed go with them, and none comes later.
  void apply(const Config& config);
  // Of a cluster that is no more.
  void clear(const MemberAlarm& alarm);
  void begin_keyspaces_anew(const std::vector<MemberId>& founders,
                            const std::vector<Epoch>& restored = {}) {
    keyspaces_.begin_anew(founders, restored);
  }
  // Advances the revision of a restored store and marks all earlier revisions as compacted.
  void bump_revision(std::uint64_t amount) {
    Mvcc::Facts facts = mvcc_.facts();
    facts.revision.value += amount;
    mvcc_.set_facts(facts);
    mvcc_.compact(static_cast<std::int64_t>(facts.revision.value));
  }

  // Reads of the present state. A txn must be read-only.
  std::optional<Refusal> read(const RangeRequest& request, RangeResult& out,
                              const RequestLimits& limits = {});
  std::optional<Refusal> read(const TxnRequest& request, TxnResult& out,
                              const RequestLimits& limits = {}, ScriptAccess denied = {});

  // What is compacted is removed by whoever drives this, a slice at a time (Mvcc::sweep_slice).
  void begin_sweep(Revision target, bool is_of_redis = false) {
    mvcc_.begin_sweep(target, is_of_redis);
  }
  void swept(const Mvcc::Sweep& after) { mvcc_.swept(after); }

  void set_local_time(std::optional<Micros> wall) { mvcc_.clock().set_local_time(wall); }
  void keep_cut_links(bool on) { mvcc_.keep_cut_links(on); }

  // Refused at what is compacted, too, as etcd does.
  std::optional<Refusal> read(const HashRequest& request, HashResult& out) const;

  // What is known of it already; Fate::kOpen: not applied so far.
  OutcomeResult outcome(const OutcomeRequest& request) const;

  Revision revision() const { return mvcc_.facts().revision; }
  // One number of all that members must agree on: every change since revision 1, in order, what is
  // compacted, everything done to leases and to users and roles, the
  // alarms and the keyspaces; and of which writes that was.
  std::uint64_t fingerprint() const;
  const Mvcc::Facts& facts() const { return mvcc_.facts(); }
  MvccData data_for_read(const RequestLimits& limits);
  const Mvcc& mvcc() const { return mvcc_; }
  void set_page_bytes(std::size_t bytes) { mvcc_.set_page_bytes(bytes); }
  // One step of the conversion (cp/state/pages/collections.h).
  void move_rows_to_pages(std::size_t rows_max);
  // One step of cp/state/keyspace_usage.h. Returns false if no work is left.
  bool count_usage(std::size_t rows_max);
  std::shared_ptr<Mvcc::Changed> note_changes() { return mvcc_.note_changes(); }
  KeyEvents& key_events() { return mvcc_.events(); }
  const Leases& leases() const { return leases_; }
  const Alarms& alarms() const { return alarms_; }
  const Auth& auth() const { return auth_; }
  const Keyspaces& keyspaces() const { return keyspaces_; }
  const ScriptStore& scripts() const { return scripts_; }

 private:
  Applied apply_batch(const Command& batch, Term term, const Answerer* answerer);
  Applied apply_command(const Command& command, bool has_scripts, Term term,
                        const Answerer* answerer);
  void apply_body(const Command& command, Term term, const Answerer* answerer, Applied& out);
  // Runs a transaction or a delete. The caller commits or rolls back.
  void run_undoable(const Command& command, CommandBudget& budget, bool no_growth, Applied& out);
  OutcomeResult decide(const Command& command, const OutcomeRequest& request);
  ScriptEnvironment script_environment(ScriptAccess denied) const;
  void end_lease(std::int64_t id);
  std::optional<Applied> recall(const Command& command) const;
  void remember(const Command& command, const Applied& applied);
  void remember(ByteView request_id, std::string row);

  Table& table_;
  Mvcc mvcc_;
  Leases leases_;
  Alarms alarms_;
  StoredAuth auth_;
  Keyspaces keyspaces_;
  Outcomes outcomes_;
  ScriptStore scripts_;
  ScriptInterpreter interpret_;
  WriteBatchReader batch_;
  std::vector<MemberId> removed_;     // of the configuration applied last
  std::uint64_t requests_first_ = 0;  // numbers [first, next) are in the window
  std::uint64_t requests_next_ = 0;
};

}  // namespace capstan::cp
