#include "tests/sim/table_writers.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <variant>

namespace capstan::sim {
namespace {

constexpr int kTableWriters = 3;
constexpr std::int64_t kFirstTableLease = 7'000'000;

const std::vector<const laws::Form*>& write_forms() {
  static const std::vector<const laws::Form*> forms = [] {
    std::vector<const laws::Form*> writes;
    for (const laws::Form& form : laws::all_forms()) {
      if (form.writes && !form.is_global) writes.push_back(&form);
    }
    return writes;
  }();
  return forms;
}

}  // namespace

laws::Names TableWriters::names_of(std::size_t number) {
  laws::Names names(number);
  names.prefix.insert(0, prefix());
  for (std::string* key : {&names.key, &names.other, &names.target}) key->insert(0, prefix());
  names.lease += kFirstTableLease;
  return names;
}

void TableWriters::start() {
  if (!cluster_.options.key_layout) return;
  for (int client = 0; client < kTableWriters; ++client) send_next();
}

void TableWriters::begin_key() {
  const std::vector<std::string> types = laws::key_types();
  ++keys_;
  writes_left_ = rng_.between(10, 40);
  type_ = types[rng_.below(types.size())];
  ttl_max_ = rng_.between(1, rng_.chance(0.5) ? 50 : 500);
}

// A blocking pop and a script have no plan, and only repeat other commands.
RequestBody TableWriters::draw_write() {
  const laws::Names names = names_of(keys_);
  const RequestOp renewal{
      DataRequest{{"pexpire", names.key, std::to_string(rng_.between(1, ttl_max_))}}};
  if (rng_.chance(0.2)) return txn_of({renewal});
  const std::uint64_t kind = rng_.below(10);
  for (;;) {
    const laws::Form& form = *write_forms()[rng_.below(write_forms().size())];
    const bool is_wanted = kind < 6 ? form.type == type_ : kind == 9 || form.type.empty();
    if (!is_wanted && !rng_.chance(0.002)) continue;
    laws::Command command = form.make(names, static_cast<int>(rng_.below(2)));
    std::optional<TxnRequest> txn = laws::planned(command);
    if (!txn && !command.body) continue;
    cluster_.counters.add("table writes");
    if (!txn) return *std::move(command.body);
    txn->in_order = true;
    if (rng_.chance(0.4)) txn->success.push_back(renewal);
    return *std::move(txn);
  }
}

void TableWriters::send_next() {
  cluster_.world.after(rng_.between(1, rng_.chance(0.6) ? 2000 : 150 * kMillisecond), [this] {
    if (cluster_.world.now() >= cluster_.options.chaos) return;
    if (writes_left_-- == 0) begin_key();
    RequestBody write = draw_write();
    if (auto* grant = std::get_if<LeaseGrantRequest>(&write)) {
      grant->ttl = std::min<std::int64_t>(grant->ttl, 2);
    }
    requests_.submit(cluster_.nodes.pick(rng_), request_of(std::move(write)),
                     [this](const Reply&) { send_next(); });
  });
}

void TableWriters::verify(const std::vector<int>& members) {
  if (keys_ == 0 || cluster_.world.failed()) return;
  std::vector<std::string> removal{"del"};
  for (std::size_t number = 1; number <= keys_; ++number) {
    const laws::Names names = names_of(number);
    removal.insert(removal.end(), {names.key, names.other, names.target});
  }
  requests_.insist(members.front(), redis_command(std::move(removal)));
  cluster_.counters.add("keys compared with the oracle", oracle_.checks());
  cluster_.counters.add("expiries compared with the oracle", oracle_.expiries());
  cluster_.counters.add("keys that left the oracle", oracle_.abandoned_keys());
  Faults& faults = *cluster_.faults;
  if (faults.disks_were_lost() || faults.books_were_lost() || faults.members().skipped_handover()) {
    return;
  }
  cluster_.world.judge("a key follows the rules of expiry", oracle_.problem());
}

}  // namespace capstan::sim
