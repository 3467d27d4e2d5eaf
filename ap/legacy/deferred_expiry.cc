#include "ap/legacy/deferred_expiry.h"

#include <algorithm>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "ap/engine/mutants.h"
#include "ap/legacy/replica_data.h"
#include "ap/legacy/row_replica.h"
#include "datatypes/data_budget.h"
#include "datatypes/data_elements.h"

namespace capstan::ap::legacy {
namespace {

// An expiry row with this time is suspended, and its lease field holds the deadline.
constexpr std::int64_t kSuspended = kNever + 1;

struct Suspension {
  Dot since;
  Moment time;
  std::optional<std::string> string_after_expiry;  // in place of the register `time.content`

  std::int64_t deadline() const { return time.lease; }
  bool replaces_register_of(const Cell& cell) const {
    return string_after_expiry && time.content == cell.tag.dot && !cell.deletes;
  }
};

std::optional<Suspension> suspension_of(const Replica& replica, const std::string& key) {
  const Cell row = replica.load(expiry_name(key)).value_or(Cell());
  for (const Sibling& one : row.siblings.all()) {
    const Moment time = one.value ? decode_moment(*one.value) : Moment();
    if (time.ms != kSuspended) continue;
    return Suspension{one.dot, time, decode_string_after_expiry(*one.value)};
  }
  return std::nullopt;
}

bool expiry_is_doubtful(const Replica& replica, const std::string& key, std::int64_t deadline) {
  const ClockReading& time = replica.time();
  if (deadline > time.now / kMillisecond || deadline <= time.earliest / kMillisecond) return false;
  // A TTL that both began and ended in this process does not depend on the clock's offset.
  const Cell row = replica.load(expiry_name(key)).value_or(Cell());
  const bool set_here = std::ranges::all_of(
      row.siblings.all(), [&](const Sibling& one) { return one.dot.actor == replica.actor(); });
  return !set_here || deadline < time.started / kMillisecond ||
         deadline > (time.steady + kSecond) / kMillisecond;
}

bool only_sets_ttl(const DataCommand& command) {
  return command.kind == DataCommand::Kind::kAdds && !command.writes;
}

enum class KeyUse : std::uint8_t { kReplaces, kUpdates, kNeedsExisting };

KeyUse use_of_key(const DataCommand& command, const DataCommand::Args& args, std::size_t index) {
  if (command.name == "set") {
    const bool refused = std::any_of(args.begin() + 3, args.end(), [](const std::string& option) {
      return option == "nx" || option == "xx";
    });
    return refused ? KeyUse::kNeedsExisting : KeyUse::kReplaces;
  }
  if (command.name == "del" || command.name == "del.some") return KeyUse::kReplaces;
  if (command.kind == DataCommand::Kind::kRemoves) return KeyUse::kUpdates;
  return index == command.added_key() && !only_sets_ttl(command) ? KeyUse::kUpdates
                                                                 : KeyUse::kNeedsExisting;
}

// The visible writes of a cell, except those that the node of `since` has made from then on.
CellPart written_before(const Cell& cell, const Dot& since) {
  const auto is_old = [&](const Dot& dot) {
    return dot.actor.node != since.actor.node || dot < since;
  };
  CellPart old = visible_part(cell);
  old.has_register &= is_old(cell.tag.dot);
  old.counter.drop([&](const CounterSlot& slot) { return !is_old(slot.dot()); });
  return old;
}

// The string of a live cell if the suspended deadline has passed. It is empty if nothing remains.
std::string text_after_expiry(const Cell& cell, const std::string& key,
                              const Suspension& suspension) {
  Cell rest = without_marks(cell);
  if (suspension.replaces_register_of(cell)) {
    rest.value = *suspension.string_after_expiry;
    return text_of(rest, key);
  }
  const CellPart old = written_before(cell, suspension.since);
  if (old.has_register) {
    rest.tag = {};
    rest.value.clear();
  }
  rest.counter.drop([&](const CounterSlot& slot) { return old.counter.find(slot.actor); });
  return rest.live() ? text_of(rest, key) : "";
}

bool edits_string(const DataCommand& command) {
  return command.name == "append" || command.name == "setrange";
}

// Repeats a valid APPEND or SETRANGE on `text`.
std::string edited(std::string text, const DataCommand::Args& args) {
  const auto at =
      args.size() == 4 ? static_cast<std::size_t>(data::integer(args[2]).value_or(0)) : text.size();
  text.resize(std::max(text.size(), at + args.back().size()));
  return text.replace(at, args.back().size(), args.back());
}

DataResult edit_suspended_string(Replica& replica, const Table& table, const DataRequest& request,
                                 RequestBudget& budget, Executed& done) {
  ReplicaData store(replica, table, done);
  const std::string& key = request.args[1];
  const Cell cell = replica.load(key).value_or(Cell());
  std::optional<Suspension> suspension = suspension_of(replica, key);
  if (!suspension || !cell.live()) return run_data(budget, store, request);

  // A peer that has renewed the old string learns from the mark that this write conflicts with it.
  bool has_written = false;
  const std::function<void()> mark_old_string = [&] {
    has_written = true;
    const CellPart old = written_before(cell, suspension->since);
    if (suspension->replaces_register_of(cell) || old.empty() || mutants::edit_omits_mark) return;
    std::optional<ExpiryMark> mark = rows_of(replica).new_mark(key, suspension->deadline());
    if (mark) mark->unanswered = true;
    rows_of(replica).expire_part(key, cell, old, mark);
  };
  store.call_before_put(mark_old_string);
  DataResult result = run_data(budget, store, request);
  if (!has_written) return result;
  const std::string text = edited(text_after_expiry(cell, key, *suspension), request.args);
  suspension->time.content = content_of(replica.load(key));
  replica.assign(expiry_name(key), encode_moment(suspension->time, text));
  return result;
}

void expire_old_contents(Replica& replica, ReplicaData& store, const std::string& key,
                         const Suspension& suspension) {
  const Cell own = replica.load(key).value_or(Cell());
  // The edit has marked the old string. Another mark would no longer name it.
  bool needs_own_mark = !suspension.replaces_register_of(own);
  if (!needs_own_mark) store.put(key, text_after_expiry(own, key, suspension));
  std::optional<ExpiryMark> mark = rows_of(replica).new_mark(key, suspension.deadline());
  const auto expire = [&](const std::string& row, bool always) {
    const Cell cell = replica.load(row).value_or(Cell());
    const CellPart old = written_before(cell, suspension.since);
    if (!always && old.empty()) return;
    rows_of(replica).expire_part(row, cell, old, mark);
    needs_own_mark = true;
  };
  data::each_row(store, key, [&](const std::string& row) {
    if (row != key && !is_expiry(row)) expire(row, false);
  });
  if (mark) mark->unanswered = true;
  if (needs_own_mark) expire(key, true);
  store.end(expiry_name(key));
}

}  // namespace

bool replaces_key(const DataCommand& command, const DataCommand::Args& args, std::size_t index) {
  const std::string_view name = command.name;
  if (command.kind == DataCommand::Kind::kGathers) return index == command.added_key();
  if (name == "rename" || name == "copy")
    return index == 2 && (name == "rename" || args.size() > 3);
  if (name == "json.set" || name == "json.del" || name == "json.forget") {
    return args.size() == 2 || args[2] == "$" || args[2] == ".";
  }
  if (name.starts_with("pexpire")) return data::integer(args[2]).value_or(1) <= 0;
  return name == "getdel" || use_of_key(command, args, index) == KeyUse::kReplaces;
}

DataResult run_deferring_expiry(Replica& replica, const Table& table, const DataRequest& request,
                                RequestBudget& budget, Executed& done) {
  ReplicaData store(replica, table, done);
  const DataCommand& command = *command_of(request);
  if (command.kind == DataCommand::Kind::kRemoves || only_sets_ttl(command)) {
    store.allow_deferred_removal();
  }
  if (replica.time().earliest == replica.time().now || !store.expires()) {
    return run_data(budget, store, request);
  }
  if (command.kind == DataCommand::Kind::kReads) return run_data(budget, store, request);
  DataRequest guarded = request;
  command.each_key(guarded.args, [&](std::string& key) {
    const std::optional<std::int64_t> deadline = store.moment(key);
    if (!deadline || !expiry_is_doubtful(replica, key, *deadline)) return;
    const KeyUse use =
        use_of_key(command, request.args, static_cast<std::size_t>(&key - guarded.args.data()));
    Executed suspension;  // is no write of the command
    if (use == KeyUse::kUpdates)
      ReplicaData(replica, table, suspension).give(key, kSuspended, *deadline);
    if (use == KeyUse::kNeedsExisting) key = kElementArea;  // absent, as for a read
  });
  if (edits_string(command) && store.version_4() && !mutants::edit_keeps_old_string) {
    return edit_suspended_string(replica, table, guarded, budget, done);
  }
  return run_data(budget, store, guarded);
}

void resolve_deferred_expiry(Replica& replica, const Table& table) {
  if (!rows_of(replica).moments().any()) return;
  std::vector<std::string> keys;
  each_ending(table, kSuspended, kSuspended, [&](ByteView key, std::int64_t) {
    keys.emplace_back(key);
    return true;
  });
  Executed done;
  ReplicaData store(replica, table, done);
  for (const std::string& key : keys) {
    const std::optional<Suspension> suspension = suspension_of(replica, key);
    if (!suspension) continue;
    if (suspension->deadline() > store.now()) {
      store.set_moment(key, suspension->deadline());
    } else {
      expire_old_contents(replica, store, key, *suspension);
    }
    replica.cut_if_large();
  }
}

}  // namespace capstan::ap::legacy
