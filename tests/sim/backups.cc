#include "tests/sim/backups.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "ap/engine/engine.h"
#include "cp/engine/engine.h"
#include "cp/state/state_machine.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"
#include "tests/support/memory_node.h"

namespace capstan::sim {
namespace {

// The strings without a TTL in all keyspaces except the default CP one.
Backups::Strings lasting_strings(const node::Machine& machine) {
  Backups::Strings values;
  if (!machine.knows_keyspaces()) return values;
  std::vector<std::string> expiring;
  for (const KeyspaceRule& rule : machine.rules().all()) {
    if (rule.options.evicts()) continue;  // the restored cluster may evict at once
    const auto add = [&](const std::string& name, const std::string& value, Dot write = {}) {
      if (is_expiry(name)) expiring.push_back(key_of_row(name));
      if (!is_element(name) && &machine.rules().of(name) == &rule) values[name] = {value, write};
      return true;
    };
    const bool is_cp = rule.mode == Mode::kCp;
    if (is_cp && !rule.prefix.empty()) machine.log()->keyspaces().each_row(rule, "", add);
    // During a switch to AP mode, the new store can already hold the peers' later writes.
    if (is_cp && !rule.leaving) continue;
    const Epoch store = !is_cp && rule.within ? rule.within : rule.ap_epoch();
    if (const auto* group = machine.groups().find(ap_group(store))) {
      group->ap()->each_cell("", [&](ByteView name, const ap::Cell& cell) {
        if (&machine.rules().of(name) == &rule) values.erase(std::string(name));
        // A counter can return to an earlier value, so two equal reads prove nothing.
        const bool expires = group->ap()->find_row(expiry_name(name), [](const auto&) {});
        if (cell.live() && cell.counter.empty() && !expires) add(std::string(name), cell.value, cell.tag.dot);
        return true;
      });
    }
  }
  for (const std::string& key : expiring) values.erase(key);
  return values;
}

}  // namespace

void Backups::start() {
  const Options& options = cluster_.options;
  const bool in_ap_mode =
      options.mode == Mode::kAp && cluster_.world.rng.backups.chance(options.keyspaces ? 0.7 : 0.2);
  if (options.backups || in_ap_mode) later();
}

void Backups::later() {
  cluster_.world.after(cluster_.world.rng.backups.between(50, 1'500) * kMillisecond, [this] {
    if (!stopped_) begin();
  });
}

void Backups::begin() {
  const std::uint64_t number = ++number_;
  file_.clear();
  node_ = cluster_.nodes.pick(cluster_.world.rng.backups);
  SimNode& node = cluster_.node(node_);
  if (!node.running()) return later();
  life_ = node.life();
  node.post([this, number](node::Machine& machine) {
    if (number != number_) return;
    expected_ = lasting_strings(machine);
    started_ = false;
    applied_ = {};
    for (const auto& other : cluster_.nodes) {
      const cp::Engine* log = other->running() ? other->machine()->log() : nullptr;
      if (log != nullptr) applied_ = std::max(applied_, log->applied());
    }
    stream_ = machine.backup(
        kRootUser, [this, number] { cluster_.world.after(0, [this, number] { pull(number); }); });
  });
  // Given up after a while, as a client does, or because its node died.
  cluster_.world.after(3 * kSecond, [this, number] {
    if (number != number_) return;
    cluster_.counters.add("backup given up");
    ++number_;
    stream_.reset();
    later();
  });
}

// One piece, then the next a drawn moment later.
void Backups::pull(std::uint64_t number) {
  SimNode& node = cluster_.node(node_);
  if (number != number_ || !node.running() || node.life() != life_) return;
  node.post([this, number](node::Machine& machine) {
    if (number != number_ || stream_ == nullptr) return;
    auto piece = stream_->next();
    if (!piece) return;
    if (!*piece || (*piece)->last) {
      ++number_;
      stream_.reset();
      const std::string violation = *piece ? check() : "";
      if (!violation.empty()) {
        cluster_.world.fail("backup", "from " + cluster_.node(node_).name() + ": " + violation);
      }
      return later();
    }
    if (!std::exchange(started_, true)) {
      std::erase_if(expected_, [after = lasting_strings(machine)](const auto& row) {
        return !after.contains(row.first) || after.at(row.first) != row.second;
      });
    }
    file_ += (*piece)->bytes;
    const Micros pause = cluster_.world.rng.backups.between(0, 50 * kMillisecond);
    cluster_.world.after(pause, [this, number] { pull(number); });
  });
}

std::string Backups::check_history(const Base& base, Index index, Revision at) const {
  Table table(base);
  cp::StateMachine machine(table);
  const bool placed = machine.load().applied.index == index && at == machine.revision();
  RangeResult all;
  // The history still has the expired keys that a read of the current revision hides.
  const RangeRequest history{.range = {"a", "z"}, .revision = static_cast<std::int64_t>(at.value)};
  const bool answers = !machine.read(history, all);
  const auto same = [](const KeyValue& kv, const auto& row) { return kv == row.second; };
  if (placed && answers && at.value < truth_->truth().size() &&
      std::ranges::equal(all.kvs, truth_->truth()[at.value], same)) {
    return {};
  }
  return "it differs from the history at revision " + std::to_string(at.value);
}

std::string Backups::check() {
  test::MemoryNode restored(cluster_.options.mode, 1'000'000);
  const Result<node::BackupManifest> manifest = restored.restore(file_);
  if (!manifest) return manifest.error().context;
  const Index index = manifest->applied.index;
  if (index && index < applied_ && manifest->warnings.empty()) {
    return "it lacks committed Raft entries and has no warning";
  }
  if (truth_ != nullptr) {
    std::string wrong = check_history(restored.bases[kRaftGroup], index, manifest->revision);
    if (!wrong.empty()) return wrong;
  }
  restored.start();
  if (!restored.settle()) return "the restored cluster does not serve every keyspace";
  const node::Machine& machine = restored.machine();
  for (const auto& [key, string] : expected_) {
    const std::string& value = string.first;
    const KeyspaceRule& rule = machine.rules().of(key);
    std::optional<std::string> actual;
    if (rule.mode == Mode::kCp) {
      if (machine.log()->keyspaces().parked(rule) > 0) continue;  // it may be an unmerged orphan
      actual = machine.log()->keyspaces().row(key);
    } else {
      machine.groups()
          .find(ap_group(rule.epoch))
          ->ap()
          ->find_row(key, [&actual](const ap::Engine::Row& row) { actual = row.value; });
    }
    if (actual != value) return key + " is " + actual.value_or("missing") + " instead of " + value;
    cluster_.counters.add(rule.prefix.empty()      ? "backup: default keys restored"
                          : rule.mode == Mode::kCp ? "backup: CP keyspace keys restored"
                                                   : "backup: AP keyspace keys restored");
  }
  cluster_.counters.add("backup read back");
  return {};
}

}  // namespace capstan::sim
