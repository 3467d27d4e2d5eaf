#include "ap/engine/deferred_expiry.h"

#include <algorithm>
#include <string>
#include <vector>

#include "ap/engine/replica_data.h"
#include "datatypes/data_budget.h"
#include "datatypes/data_elements.h"

namespace capstan::ap {
namespace {

// An expiry row with this time is suspended, and its lease field holds the deadline.
constexpr std::int64_t kSuspended = kNever + 1;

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

}  // namespace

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
    if (use == KeyUse::kUpdates) store.give(key, kSuspended, *deadline);
    if (use == KeyUse::kNeedsExisting) key = kElementArea;  // absent, as for a read
  });
  return run_data(budget, store, guarded);
}

void resolve_deferred_expiry(Replica& replica, const Table& table) {
  if (!replica.moments().any()) return;
  std::vector<std::string> keys;
  each_ending(table, kSuspended, kSuspended, [&](ByteView key, std::int64_t) {
    keys.emplace_back(key);
    return true;
  });
  Executed done;
  ReplicaData store(replica, table, done);
  for (const std::string& key : keys) {
    const Cell row = replica.load(expiry_name(key)).value_or(Cell());
    for (const Sibling& one : row.siblings.all()) {
      const Moment expiry = one.value ? decode_moment(*one.value) : Moment();
      if (expiry.ms != kSuspended) continue;
      if (expiry.lease > store.now()) {
        store.set_moment(key, expiry.lease);
      } else {
        data::each_row(store, key,
                       [&](const std::string& name) { replica.end_before(name, one.dot); });
        store.end(expiry_name(key));
      }
      break;
    }
    replica.cut_if_large();
  }
}

}  // namespace capstan::ap
