#include "ap/engine/requests.h"

#include <algorithm>
#include <functional>
#include <utility>
#include <variant>

#include "ap/engine/leases.h"
#include "ap/engine/mutants.h"
#include "ap/engine/open_store.h"
#include "core/util/overloaded.h"
#include "core/util/sliced_containers.h"
#include "datatypes/data_command.h"
#include "datatypes/data_expiry.h"
#include "datatypes/script_call.h"
#include "engine/watch_token.h"

namespace capstan::ap {
Executed Requests::run(const RequestBody& body, KeySteps* steps) {
  Executed done;
  done.steps = steps;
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
        if (!no) out = rules_->put(m, m.value, write_for(done));
      },
      [&](const DeleteRangeRequest& m) { out = rules_->erase(m, write_for(done)); },
      [&](const TxnRequest& m) {
        no = refuse(m);
        if (!no) out = txn(m, done);
      },
      [&](const LeaseGrantRequest& m) {
        // Only a lease that exists refuses the grant.
        if (rules_->rows() != nullptr && m.id != 0 && !leases.holds(m.id)) {
          rules_->rows()->before_grant(m.id, budget_);
        }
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

// ---- What has no meaning here -------------------------------------------------------------------

bool Requests::is_refused(const RequestBody& body) const {
  const auto* put = std::get_if<PutRequest>(&body);
  const auto* txn = std::get_if<TxnRequest>(&body);
  return (put != nullptr && refuse(*put)) || (txn != nullptr && refuse(*txn));
}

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
  OpenStore store(replica_, table_, nothing);
  const bool has_expired = rules_->rows() != nullptr && data::has_ended(*store, request.key);
  if (store->has(request.key) && !has_expired) return std::nullopt;
  return refused(Reason::kKeyNotFound,
                 "refused: key not found on this node; ignore_value and ignore_lease require an "
                 "existing key. Not applied.");
}

std::optional<Reply> Requests::refuse(const TxnRequest& request) const {
  const auto is_local_watch = [this](const Compare& compare) {
    return compare.target == CompareTarget::kLastChange && decides_locally(compare.range.key);
  };
  if (!request.compare.empty() &&
      (!request.failure.empty() || !std::ranges::all_of(request.compare, is_local_watch))) {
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

// A keyspace that is leaving this group still has the group's rule.
bool Requests::decides_locally(ByteView key) const {
  if (rules_->rows() != nullptr) return false;
  return config_.decides_locally(config_.rules ? config_.rules().of(key) : KeyspaceRule());
}

// A comparison of revision 0 is that of WATCH itself, which only asks whether it is allowed.
bool Requests::is_unchanged(const Compare& watched) const {
  if (watched.number == 0) return true;
  Executed nothing;
  const KeyData store(replica_, table_, nothing);
  const std::string& key = watched.range.key;
  const Epoch epoch = config_.rules ? config_.rules().of(key).epoch : config_.epoch;
  const bool exists = store.show(key).view.exists();
  const bool is_same = watched.value == watch_token(epoch, exists) ||
                       (mutants::watch_misses_expiry && watched.value == watch_token(epoch, true));
  return is_same && std::cmp_less(replica_.key_store().last_change(key).value, watched.number);
}

// ---- Doing --------------------------------------------------------------------------------------

RangeResult Requests::range(const RangeRequest& request) {
  const std::uint64_t held = budget_.held();
  RangeResult out;
  VectorBuilder<KeyValue> found;
  const std::size_t keep_max = rows_to_keep(request);
  const auto take = [&](const std::function<KeyValue()>& read) {
    ++out.count;
    if (request.count_only || found.size() >= keep_max) return true;
    KeyValue kv = read();
    if (request.keys_only && request.sort_target != SortTarget::kValue)
      std::string().swap(kv.value);
    if (!passes_filters(request, kv)) return true;
    return budget_.hold(result_bytes(found.push_back(std::move(kv))));
  };
  rules_->each_string(KeyBounds(request.range), budget_, std::cref(take));
  if (budget_.exceeded()) return {};
  out.kvs = found.take();
  if (out.count == 0 && request.range.end.empty()) {
    Executed nothing;
    out.holds_collection =
        data::holds_collection(*OpenStore(replica_, table_, nothing), request.range.key);
  }
  out.more = sort_and_limit(request, out.kvs, std::identity());
  if (out.more) out.kvs.shrink_to_fit();
  budget_.release_to(held);
  for (KeyValue& kv : out.kvs) {
    if (request.keys_only) std::string().swap(kv.value);
    budget_.hold(result_bytes(kv));
  }
  return out;
}

TxnResult Requests::txn(const TxnRequest& request, Executed& done) {
  TxnResult out;
  out.succeeded = std::ranges::all_of(request.compare, [this](const Compare& watched) {
    return budget_.read(kLookupCost + watched.range.key.size()) && is_unchanged(watched);
  });
  if (!out.succeeded) return out;
  done.is_conditional |= !request.compare.empty();
  out.responses.reserve(request.success.size());
  for (const RequestOp& op : request.success) {
    if (!budget_.read(kLookupCost)) break;
    ResponseOp& response = out.responses.emplace_back();
    if (const auto* range_op = std::get_if<RangeRequest>(&op.op)) {
      response.result = range(*range_op);
    } else if (const auto* put_op = std::get_if<PutRequest>(&op.op)) {
      response.result = rules_->put(*put_op, put_op->value, write_for(done));
    } else if (const auto* erase_op = std::get_if<DeleteRangeRequest>(&op.op)) {
      response.result = rules_->erase(*erase_op, write_for(done));
    } else if (const auto* nested = std::get_if<TxnRequest>(&op.op)) {
      response.result = txn(*nested, done);
    } else if (const auto* data = std::get_if<DataRequest>(&op.op)) {
      response.result = run_command(*data, done);
    }
    response.revision = replica_.key_store().revision();
  }
  return out;
}

}  // namespace capstan::ap
