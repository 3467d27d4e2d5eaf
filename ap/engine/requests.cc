#include "ap/engine/requests.h"

#include <functional>
#include <utility>
#include <variant>

#include "ap/engine/deferred_expiry.h"
#include "ap/engine/key_requests.h"
#include "ap/engine/leases.h"
#include "ap/engine/mutants.h"
#include "ap/engine/open_store.h"
#include "ap/wire/mutants.h"
#include "core/util/overloaded.h"
#include "core/util/sliced_containers.h"
#include "datatypes/data_budget.h"
#include "datatypes/data_command.h"
#include "datatypes/data_expiry.h"
#include "datatypes/element.h"
#include "datatypes/key_removal.h"
#include "datatypes/script_call.h"

namespace capstan::ap {
namespace {

constexpr std::size_t kLastingAtOnce = 1024, kLastingLookedAt = 4096;

KeyValue to_kv(ByteView key, Cell cell) {
  KeyValue kv;
  kv.key = key;
  kv.value = cell.counter.empty() ? std::move(cell.value) : text_of(cell);
  kv.create_revision = cell.create;
  kv.mod_revision = cell.mod;
  kv.version = cell.version;
  return kv;
}

// Includes the keys that a writing command only reads.
void each_written_key(const TxnRequest& txn, const std::function<void(const std::string&)>& visit) {
  for (const RequestOp& op : txn.success) {
    if (const auto* nested = std::get_if<TxnRequest>(&op.op)) each_written_key(*nested, visit);
    if (const auto* put = std::get_if<PutRequest>(&op.op)) visit(put->key);
    const auto* data = std::get_if<DataRequest>(&op.op);
    const DataCommand* command = data != nullptr ? command_of(*data) : nullptr;
    if (command != nullptr && command->kind != DataCommand::Kind::kReads) {
      command->each_key(data->args, visit);
    }
  }
}

}  // namespace

Executed Requests::run(const RequestBody& body) {
  Executed done;
  done.at_quorum = at_quorum_;
  std::optional<Reply> no;
  ReplyBody& out = done.reply.body;
  OpenStore store(replica_, table_, done);
  Leases leases(*store);
  const auto not_in_ap = [&no](const char* detail) { no = refused(Reason::kNotInAp, detail); };
  const Overloaded serve{
      [&](const RangeRequest& m) {
        no = refuse(m);
        if (!no) out = range(m);
      },
      [&](const PutRequest& m) {
        no = refuse(m);
        if (!no) out = put(m, m.value, done);
      },
      [&](const DeleteRangeRequest& m) { out = erase(m, done); },
      [&](const TxnRequest& m) {
        no = refuse(m);
        if (!no) out = txn(m, done);
      },
      [&](const LeaseGrantRequest& m) {
        // Only a lease that exists refuses the grant.
        if (m.id != 0 && !leases.holds(m.id))
          reclaimer_.finish(Leases::row_of(m.id), false, budget_);
        no = leases.grant(m, out.emplace<LeaseGrantResult>());
      },
      [&](const LeaseRevokeRequest& m) {
        out = LeaseRevokeResult{};
        no = leases.revoke(m.id);
      },
      [&](const LeaseKeepAliveRequest& m) { out = leases.keep_alive(m.id); },
      [&](const LeaseTimeToLiveRequest& m) { out = leases.time_to_live(m, budget_); },
      [&](const LeasesRequest&) { out = leases.all(budget_); },
      [&](const AlarmRequest& m) {
        out = AlarmResult{};
        if (m.action == AlarmRequest::Action::kList) return;
        not_in_ap(
            "refused: cluster-wide alarms require CP mode. In AP mode a node refuses writes "
            "automatically when its disk is full.");
      },
      [&](const DefragmentRequest&) { out = DefragmentResult{}; },
      [&](const CompactRequest&) {
        not_in_ap(
            "refused: AP mode has no global revision history to compact. Each node keeps only "
            "the current version of a key. Nothing changed.");
      },
      [&](const OutcomeRequest&) {
        not_in_ap(
            "refused: outcome queries require CP mode. In AP mode each node's write ledger "
            "records writes as survived, superseded or lost (GET /api/v1/ledger).");
      },
      [&](const MoveLeaderRequest&) {
        not_in_ap("refused: AP mode has no leader; every node accepts writes.");
      },
      [&](const HashRequest&) {
        not_in_ap(
            "refused: AP mode has no global revision history to hash. Use capstan status to "
            "check whether the replicas have converged.");
      },
      [&]<class T>(const T&) {
        // The engine serves the listed types itself (ap/engine/engine_client.cc).
        static_assert(kTraits<T>.ap == traits::kNotInAp ||
                          OneOf<T, ConflictsRequest, BooksRequest, ExplainRequest, EpisodesRequest,
                                FatesRequest, MemberChangeRequest, SessionRequest, AuthRequest,
                                AuthenticateRequest, ImportRequest>,
                      "a request type that AP mode serves needs a handler");
        not_in_ap("refused: this request requires CP mode.");
      }};
  std::visit(serve, body);
  if (no) done.reply = std::move(*no);
  return done;
}

bool Requests::prepare(const RequestBody& body) {
  bool ready = true;
  const auto prepare_key = [&](const std::string& key) { ready &= reclaimer_.prepare_write(key); };
  const auto* put = std::get_if<PutRequest>(&body);
  const auto* txn = std::get_if<TxnRequest>(&body);
  if (put != nullptr && !refuse(*put)) prepare_key(put->key);
  if (txn != nullptr && !refuse(*txn)) each_written_key(*txn, prepare_key);
  return ready;
}

// Deletes what a removal has won over. True: it is not even kept for others any more, of whom one
// could else show it again when it hears that the word is gone before it hears of the rest.
bool Requests::forget_beaten(const data::Removal& removal, const std::string& marker,
                             std::size_t& left) {
  if (left == 0) return false;
  std::vector<std::string> beaten;
  bool gone = true;
  table_.scan(Space::kCell, removal.additions, end_of_collection(removal.additions),
              [&](ByteView row, ByteView cell) {
                if (!removal.wins_over(row)) return true;
                gone = gone && (mutants::removal_early ||
                                (is_tombstone(cell) && !mutants::restored_slot_keeps_marker &&
                                 replica_.is_behind_horizon(row, decode_cell(cell))));
                if (!is_tombstone(cell)) beaten.emplace_back(row);
                return beaten.size() < left;
              });
  left -= beaten.size();
  Dot winner;
  const Cell removals = replica_.load(marker).value_or(Cell());
  for (const Sibling& one : removals.siblings.all()) winner = one.value ? one.dot : winner;
  for (const std::string& row : beaten) replica_.discard_additions(row, winner);
  replica_.cut_if_large();
  return gone;
}

// What says that a key stays has won over all that was written beside it once everybody has it. So
// has what says that something was removed (datatypes/data_removals.h): all that it wins over is
// here by then.
void Requests::forget_lasting() {
  if (!replica_.moments().any() || replica_.is_publishing()) return;
  std::vector<std::string> rows;
  std::size_t looked_at = 0;
  const std::string from = std::exchange(lasting_from_, {});
  constexpr auto kLasting = static_cast<double>(kNever);
  const std::int64_t now_ms = replica_.time().earliest / kMillisecond;
  // The TTL of a value that has concurrently replaced the persisted one. It shares the row, and is
  // written again after its deadline, so that the sweep finds it.
  const auto other_ttl = [this](const std::string& key) -> std::optional<Moment> {
    if (is_element(key) || mutants::persist_removes_other_ttl) return std::nullopt;
    const std::optional<Moment> latest = latest_expiry(applicable_moments(table_, key));
    return latest && latest->content && latest->ms < kNever ? latest : std::nullopt;
  };
  table_.scan(Space::kOrder, from.empty() ? order_name(expiry_set(), kLasting) : from,
              order_name(expiry_set(), kLasting + 1), [&](ByteView name, ByteView) {
                if (looked_at++ == kLastingLookedAt || rows.size() == kLastingAtOnce) {
                  lasting_from_ = name;
                  return false;
                }
                const std::string key(read_order(name, expiry_set()).element);
                if (is_persisted(table_, key) && !mutants::persist_collected) return true;
                if (const auto ttl = other_ttl(key); ttl && ttl->ms > now_ms) return true;
                const std::string row = expiry_name(key);
                const std::optional<Cell> cell = replica_.load(row);
                bool everywhere = true;
                cell->each_dot(
                    [&](const Dot& dot) { everywhere = everywhere && replica_.everywhere(dot); });
                if (everywhere || mutants::removal_early) rows.push_back(row);
                return true;
              });
  std::size_t left = data::kRowsAtOnce;
  for (const std::string& row : rows) {
    const std::string key = row.substr(expiry_set().size());
    if (reclaimer_.is_scheduled(key) || replica_.marks().awaited().contains(key)) continue;
    if (const std::optional<Moment> ttl = other_ttl(key)) {
      replica_.assign(row, encode_moment(*ttl));
      continue;
    }
    const std::optional<data::Removal> removal = data::removal_of(row);
    if (!removal || forget_beaten(*removal, row, left)) replica_.write(row, std::nullopt);
  }
}

// ---- What has no meaning here -------------------------------------------------------------------

std::optional<Reply> Requests::refuse(const RangeRequest& request) const {
  if (request.revision <= 0) return std::nullopt;
  return refused(Reason::kNotInAp,
                 "refused: AP mode has no global revision history, so revision " +
                     std::to_string(request.revision) +
                     " cannot be read. Read without --rev, or keep these keys in CP mode.");
}

std::optional<Reply> Requests::refuse(const PutRequest& request) const {
  if (request.lease != 0) {
    Executed nothing;
    OpenStore store(replica_, table_, nothing);
    if (!Leases(*store).holds(request.lease)) return Leases::none(request.lease);
  }
  if (!request.ignore_value && !request.ignore_lease) return std::nullopt;
  Executed nothing;
  if (OpenStore(replica_, table_, nothing)->has(request.key) && !has_ended(request.key)) {
    return std::nullopt;
  }
  return refused(Reason::kKeyNotFound,
                 "refused: key not found on this node; ignore_value and ignore_lease require an "
                 "existing key. Not applied.");
}

std::optional<Reply> Requests::refuse(const TxnRequest& request) const {
  if (!request.compare.empty()) {
    return refused(Reason::kNotInAp,
                   "refused: compare-and-set requires CP mode. In AP mode another replica could "
                   "accept a conflicting write concurrently. Not applied. Transactions without "
                   "comparisons are supported.");
  }
  // Without compares the failure branch never runs; only what will run is checked.
  for (const RequestOp& op : request.success) {
    std::optional<Reply> no;
    if (const auto* range = std::get_if<RangeRequest>(&op.op)) {
      no = refuse(*range);
    } else if (const auto* put = std::get_if<PutRequest>(&op.op)) {
      no = refuse(*put);
    } else if (const auto* txn = std::get_if<TxnRequest>(&op.op)) {
      no = refuse(*txn);
    }
    if (no) return no;
  }
  return std::nullopt;
}

// ---- Doing --------------------------------------------------------------------------------------

void Requests::scan(const KeyBounds& bounds, const Visitor& visit) {
  const auto live = [&](ByteView key, ByteView bytes) {
    if (!budget_.read(kElementCost + key.size())) return false;
    return is_tombstone(bytes) || has_ended(key) || visit(key, bytes);
  };
  if (bounds.single) {
    table_.show(Space::kCell, bounds.from, [&](ByteView stored) { live(bounds.from, stored); });
  } else if (!bounds.empty()) {
    table_.scan_live_cells(bounds.from, bounds.to, is_tombstone, live);
  }
}

bool Requests::has_ended(ByteView key) const {
  if (!replica_.moments().any()) return false;
  Executed nothing;
  return data::has_ended(ReplicaData(replica_, table_, nothing), std::string(key));
}

RangeResult Requests::range(const RangeRequest& request) {
  const std::uint64_t held = budget_.held();
  RangeResult out;
  VectorBuilder<KeyValue> found;
  const std::size_t keep_max = rows_to_keep(request);
  const auto take = [&](const auto& read) {
    ++out.count;
    if (request.count_only || found.size() >= keep_max) return true;
    KeyValue kv = read();
    if (request.keys_only && request.sort_target != SortTarget::kValue)
      std::string().swap(kv.value);
    if (!passes_filters(request, kv)) return true;
    return budget_.hold(result_bytes(found.push_back(std::move(kv))));
  };
  Executed nothing;
  if (replica_.stores_keys()) {
    KeyData(replica_, table_, nothing)
        .each_shown(KeyBounds(request.range), [&](const KeyData::Shown& shown) {
          return budget_.read(kElementCost + shown.key.name().size()) &&
                 (!shown.is_string() || take([&] { return shown.to_kv(); }));
        });
  } else {
    scan(KeyBounds(request.range), [&](ByteView key, ByteView bytes) {
      return take([&] { return to_kv(key, decode_cell(bytes)); });
    });
  }
  if (budget_.exceeded()) return {};
  out.kvs = found.take();
  if (out.count == 0 && request.range.end.empty()) {
    out.holds_collection =
        data::holds_collection(*OpenStore(replica_, table_, nothing), request.range.key);
  }
  out.more = sort_and_limit(request, out.kvs, std::identity());
  if (out.more) out.kvs.shrink_to_fit();
  if (replica_.moments().any()) {
    const ReplicaData store(replica_, table_, nothing);
    for (KeyValue& kv : out.kvs) {
      const std::optional<Moment> moment = store.given_moment(kv.key);
      if (moment && moment->ms < kNever) kv.lease = moment->lease;
    }
  }
  budget_.release_to(held);
  for (KeyValue& kv : out.kvs) {
    if (request.keys_only) std::string().swap(kv.value);
    budget_.hold(result_bytes(kv));
  }
  return out;
}

PutResult Requests::put(const PutRequest& request, std::string value, Executed& done) {
  if (replica_.stores_keys()) {
    KeyData store(replica_, table_, done);
    return put_key(store, request, std::move(value), budget_);
  }
  PutResult out;
  ReplicaData store(replica_, table_, done);
  std::optional<Moment> moment;
  if (may_find_remains_) reclaimer_.finish(request.key, true, budget_);
  if (replica_.moments().any()) {
    if (has_ended(request.key)) {
      run_within(budget_, store, [&](DataStore& rows) { data::end_key(rows, request.key); });
    } else if (request.ignore_lease) {
      moment = store.given_moment(request.key);
    }
    // As with KEEPTTL, an expiry row without a deadline stays. It may hold a suspended TTL.
    if (!moment || moment->ms < kNever || mutants::put_drops_suspension) {
      data::stay(store, request.key);
    }
  }
  // A name that already holds a string and a collection keeps both. A put that meets a
  // collection always has a trial.
  if (may_find_remains_ && data::has_collection(store, request.key) && !store.has(request.key)) {
    run_within(budget_, store, [&](DataStore& rows) { data::remove_key(rows, request.key); });
  }
  if (request.prev_kv || request.ignore_value) {
    if (std::optional<Cell> old = replica_.load(request.key); old && old->live()) {
      if (request.ignore_value) value = text_of(*old);
      if (request.prev_kv) out.prev = to_kv(request.key, std::move(*old));
    }
  }
  if (out.prev) budget_.hold(result_bytes(*out.prev));
  if (!budget_.write(request.key.size() + value.size())) return out;
  const Dot dot = replica_.write(request.key, std::move(value));
  if (request.lease != 0) Leases(store).hang(request.key, request.lease);
  if (moment && moment->ms < kNever) store.give(request.key, moment->ms, moment->lease);
  done.last = dot;
  done.wrote = true;
  return out;
}

// The delete of an expired key is a write, because it defeats a concurrent renewal.
void Requests::count_as_write(Executed& done) const {
  done.last = {replica_.actor(), replica_.vector().of(replica_.actor())};
  done.wrote = true;
}

// A range holds only strings. Returns whether any of them had expired.
bool Requests::discard_expired(const KeyBounds& bounds) {
  if (!reclaimer_.may_have_work() || bounds.empty()) return false;
  std::vector<std::string> keys;
  const auto visit = [&](ByteView key, ByteView cell) {
    if (is_marked(cell) || (!is_tombstone(cell) && has_ended(key))) keys.emplace_back(key);
    return true;
  };
  if (bounds.single) {
    table_.show(Space::kCell, bounds.from, [&](ByteView cell) { visit(bounds.from, cell); });
  } else {
    table_.scan(Space::kCell, bounds.from, bounds.to, visit);
  }
  std::erase_if(keys, [&](const std::string& key) {
    const Cell cell = replica_.load(key).value_or(Cell());
    return (!cell.has_register() && cell.counter.empty()) || holds_collection(key);
  });
  for (const std::string& key : keys) reclaimer_.finish(key, true, budget_);
  return !keys.empty();
}

DeleteRangeResult Requests::erase(const DeleteRangeRequest& request, Executed& done) {
  if (replica_.stores_keys()) {
    KeyData store(replica_, table_, done);
    return erase_keys(store, request, budget_);
  }
  DeleteRangeResult out;
  if (may_find_remains_ && discard_expired(KeyBounds(request.range))) count_as_write(done);
  std::vector<std::string> keys;
  scan(KeyBounds(request.range), [&](ByteView key, ByteView bytes) {
    keys.emplace_back(key);
    if (request.prev_kv) {
      budget_.hold(result_bytes(out.prevs.emplace_back(to_kv(key, decode_cell(bytes)))));
    }
    return budget_.write(key.size());
  });
  ReplicaData store(replica_, table_, done);
  for (const std::string& key : keys) {
    if (budget_.exceeded()) break;
    const KeyBounds bounds({key, {}});
    run_within(budget_, store, [&](DataStore& rows) { data::forget_moments(rows, bounds); });
    done.last = replica_.write(key, std::nullopt);
    done.wrote = true;
  }
  out.deleted = static_cast<std::int64_t>(keys.size());
  return out;
}

DataResult Requests::run_command(const DataCommand& command, const DataRequest& request,
                                 Executed& done) {
  if (replica_.stores_keys()) {
    KeyData store(replica_, table_, done);
    DataResult result = run_data(budget_, store, request);
    budget_.hold(result_bytes(result));
    return result;
  }
  bool discarded = false;
  const Dot earlier_write = done.last;
  if (command.kind != DataCommand::Kind::kReads && may_find_remains_) {
    command.each_key(request.args, [&](const std::string& key) {
      const auto index = static_cast<std::size_t>(&key - request.args.data());
      const bool replaces = replaces_key(command, request.args, index);
      discarded |= reclaimer_.finish(key, replaces, budget_) && replaces;
    });
  }
  DataResult result = run_deferring_expiry(replica_, table_, request, budget_, done);
  // A COPY or RENAME that has written nothing has replaced nothing.
  if (discarded && done.last == earlier_write && command.kind != DataCommand::Kind::kMoves &&
      !std::holds_alternative<DataError>(result.value)) {
    count_as_write(done);
  }
  budget_.hold(result_bytes(result));
  return result;
}

TxnResult Requests::txn(const TxnRequest& request, Executed& done) {
  TxnResult out;
  out.succeeded = true;
  out.responses.reserve(request.success.size());
  for (const RequestOp& op : request.success) {
    if (!budget_.read(kLookupCost)) break;
    ResponseOp& response = out.responses.emplace_back();
    if (const auto* range_op = std::get_if<RangeRequest>(&op.op)) {
      response.result = range(*range_op);
    } else if (const auto* put_op = std::get_if<PutRequest>(&op.op)) {
      response.result = put(*put_op, put_op->value, done);
    } else if (const auto* erase_op = std::get_if<DeleteRangeRequest>(&op.op)) {
      response.result = erase(*erase_op, done);
    } else if (const auto* nested = std::get_if<TxnRequest>(&op.op)) {
      response.result = txn(*nested, done);
    } else if (const auto* data = std::get_if<DataRequest>(&op.op)) {
      const DataCommand& command = *command_of(*data);
      response.result =
          is_script(command) ? run_script(*data, done) : run_command(command, *data, done);
    }
    response.revision = replica_.revision();
  }
  return out;
}

}  // namespace capstan::ap
