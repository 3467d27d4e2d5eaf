// The reads and writes of ap/legacy/row_rules.h.
#include <functional>
#include <iterator>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "ap/engine/leases.h"
#include "ap/engine/mutants.h"
#include "ap/legacy/deferred_expiry.h"
#include "ap/legacy/replica_data.h"
#include "ap/legacy/row_replica.h"
#include "ap/legacy/row_rules.h"
#include "ap/wire/mutants.h"
#include "datatypes/data_budget.h"
#include "datatypes/data_elements.h"
#include "datatypes/data_expiry.h"
#include "datatypes/element.h"
#include "datatypes/key_removal.h"
#include "engine/request_cost.h"

namespace capstan::ap::legacy {
namespace {

KeyValue to_kv(ByteView key, Cell cell) {
  KeyValue kv;
  kv.key = key;
  kv.value = cell.counter.empty() ? std::move(cell.value) : text_of(cell);
  kv.create_revision = cell.create;
  kv.mod_revision = cell.mod;
  kv.version = cell.version;
  return kv;
}

}  // namespace

std::unique_ptr<ClientStore> open_rows(Replica& replica, const Table& table, Executed& done) {
  return std::make_unique<ReplicaData>(replica, table, done);
}

// ---- Reads --------------------------------------------------------------------------------------

void RowRules::scan(const KeyBounds& bounds, RequestBudget& budget, const Visitor& visit) {
  const auto live = [&](ByteView key, ByteView bytes) {
    if (!budget.read(kElementCost + key.size())) return false;
    return is_tombstone(bytes) || has_expired(key) || visit(key, bytes);
  };
  if (bounds.single) {
    table_.show(Space::kCell, bounds.from, [&](ByteView stored) { live(bounds.from, stored); });
  } else if (!bounds.empty()) {
    table_.scan_live_cells(bounds.from, bounds.to, is_tombstone, live);
  }
}

bool RowRules::has_expired(ByteView key) const {
  if (!rows_of(replica_).moments().any()) return false;
  Executed nothing;
  return data::has_ended(ReplicaData(replica_, table_, nothing), std::string(key));
}

void RowRules::each_string(const KeyBounds& bounds, RequestBudget& budget,
                           const StringVisitor& visit) {
  Executed nothing;
  const ReplicaData store(replica_, table_, nothing);
  scan(bounds, budget, [&](ByteView key, ByteView bytes) {
    const auto read = [&] {
      KeyValue kv = to_kv(key, decode_cell(bytes));
      const std::optional<Moment> time =
          store.expires() ? store.given_moment(kv.key) : std::nullopt;
      if (time && time->ms < kNever) kv.lease = time->lease;
      return kv;
    };
    return visit(std::cref(read));
  });
}

bool RowRules::try_get(ByteView key, CommandBatch& results) {
  bool found = false, too_large = false;
  table_.show(Space::kCell, key, [&](ByteView cell) {
    too_large = cell.size() > kRequestBytesMax;  // it comes from CP mode
    found = !too_large && !is_tombstone(cell) && !has_expired(key);
    if (!found) return;
    const std::optional<ByteView> value = register_value(cell);
    value ? results.get_result(value) : results.get_result(text_of(decode_cell(cell)));
  });
  if (found) return true;
  if (too_large || (collections(table_) > 0 && holds_collection(std::string(key)))) return false;
  results.get_result(std::nullopt);
  return true;
}

bool RowRules::may_scan_at_once(const DataRequest& /*read*/) const {
  constexpr std::uint64_t kTombstonesMax = 16'384;  // a scan may have to step over all
  return replica_.tombstones() <= kTombstonesMax;
}

std::optional<std::string> RowRules::last_key_of_page(const KeyBounds& bounds, std::int64_t limit,
                                                      std::int64_t steps) {
  Executed nothing;
  const ReplicaData store(replica_, table_, nothing);
  std::set<std::string> keys;
  std::int64_t searched = 0, found = 0;
  const auto take = [&](const std::string& key, bool exists) {
    const bool is_listed = (exists && !data::has_ended(store, key)) || mutants::page_ends_early;
    if (is_listed && bounds.contains(key) && keys.insert(key).second) ++found;
    return found < limit && ++searched < steps;
  };
  table_.scan(Space::kCell, bounds.from, bounds.to, [&](ByteView name, ByteView cell) {
    return take(std::string(name), !is_tombstone(cell));
  });
  searched = found = 0;
  table_.scan(Space::kTally, collections_from(bounds.from), {}, [&](ByteView name, ByteView) {
    const std::string key = collection_of(name).key;
    return take(key, is_client_collection(name) && data::has_collection(store, key));
  });
  if (std::ssize(keys) < limit) return std::nullopt;
  return *std::next(keys.begin(), limit - 1);
}

// ---- Writes -------------------------------------------------------------------------------------

PutResult RowRules::put(const PutRequest& request, std::string value, Write write) {
  Executed& done = write.done;
  PutResult out;
  ReplicaData store(replica_, table_, done);
  std::optional<Moment> moment;
  if (write.has_trial) reclaimer_.finish(request.key, true, write.budget);
  if (rows_of(replica_).moments().any()) {
    if (has_expired(request.key)) {
      run_within(write.budget, store, [&](DataStore& rows) { data::end_key(rows, request.key); });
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
  if (write.has_trial && data::has_collection(store, request.key) && !store.has(request.key)) {
    run_within(write.budget, store, [&](DataStore& rows) { data::remove_key(rows, request.key); });
  }
  if (request.prev_kv || request.ignore_value) {
    if (std::optional<Cell> old = replica_.load(request.key); old && old->live()) {
      if (request.ignore_value) value = text_of(*old);
      if (request.prev_kv) out.prev = to_kv(request.key, std::move(*old));
    }
  }
  if (out.prev) write.budget.hold(result_bytes(*out.prev));
  if (!write.budget.write(request.key.size() + value.size())) return out;
  const Dot dot = replica_.write(request.key, std::move(value));
  if (request.lease != 0) Leases(store).hang(request.key, request.lease);
  if (moment && moment->ms < kNever) store.give(request.key, moment->ms, moment->lease);
  done.last = dot;
  done.wrote = true;
  return out;
}

// The delete of an expired key is a write, because it defeats a concurrent renewal.
void RowRules::count_as_write(Executed& done) const {
  done.last = {replica_.actor(), replica_.vector().of(replica_.actor())};
  done.wrote = true;
}

// A range holds only strings. Returns whether any of them had expired.
bool RowRules::discard_expired(const KeyBounds& bounds, RequestBudget& budget) {
  if (!reclaimer_.may_have_work() || bounds.empty()) return false;
  std::vector<std::string> keys;
  const auto visit = [&](ByteView key, ByteView cell) {
    if (is_marked(cell) || (!is_tombstone(cell) && has_expired(key))) keys.emplace_back(key);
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
  for (const std::string& key : keys) reclaimer_.finish(key, true, budget);
  return !keys.empty();
}

DeleteRangeResult RowRules::erase(const DeleteRangeRequest& request, Write write) {
  Executed& done = write.done;
  DeleteRangeResult out;
  if (write.has_trial && discard_expired(KeyBounds(request.range), write.budget))
    count_as_write(done);
  std::vector<std::string> keys;
  scan(KeyBounds(request.range), write.budget, [&](ByteView key, ByteView bytes) {
    keys.emplace_back(key);
    if (request.prev_kv) {
      write.budget.hold(result_bytes(out.prevs.emplace_back(to_kv(key, decode_cell(bytes)))));
    }
    return write.budget.write(key.size());
  });
  ReplicaData store(replica_, table_, done);
  for (const std::string& key : keys) {
    if (write.budget.exceeded()) break;
    const KeyBounds bounds({key, {}});
    run_within(write.budget, store, [&](DataStore& rows) { data::forget_moments(rows, bounds); });
    done.last = replica_.write(key, std::nullopt);
    done.wrote = true;
  }
  out.deleted = static_cast<std::int64_t>(keys.size());
  return out;
}

DataResult RowRules::run(const DataCommand& command, const DataRequest& request, Write write) {
  Executed& done = write.done;
  bool discarded = false;
  const Dot earlier_write = done.last;
  if (command.kind != DataCommand::Kind::kReads && write.has_trial) {
    command.each_key(request.args, [&](const std::string& key) {
      const auto index = static_cast<std::size_t>(&key - request.args.data());
      const bool replaces = replaces_key(command, request.args, index);
      discarded |= reclaimer_.finish(key, replaces, write.budget) && replaces;
    });
  }
  DataResult result = run_deferring_expiry(replica_, table_, request, write.budget, done);
  // A COPY or RENAME that has written nothing has replaced nothing.
  if (discarded && done.last == earlier_write && command.kind != DataCommand::Kind::kMoves &&
      !std::holds_alternative<DataError>(result.value)) {
    count_as_write(done);
  }
  write.budget.hold(result_bytes(result));
  return result;
}

void RowRules::before_grant(std::int64_t lease, RequestBudget& budget) {
  reclaimer_.finish(Leases::row_of(lease), false, budget);
}

void RowRules::after_write(Executed& done) {
  for (const std::string& key : done.deleted) reclaimer_.deleted(key);
  done.deleted.clear();
}

}  // namespace capstan::ap::legacy
