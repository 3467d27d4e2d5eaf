#include "tests/sim/duplicate_runner.h"

namespace capstan::sim {
namespace {

constexpr Micros kDuplicatePoll = 20 * kMillisecond;
// A member defers a second process twice at most before it refuses it.
constexpr Micros kDuplicateNoticedWithin = 4 * kRedialInterval;

}  // namespace

void DuplicateRunner::start() {
  if (cluster_.options.duplicate) poll();
}

void DuplicateRunner::stop() {
  stopped_ = true;
  if (cluster_.duplicate && cluster_.duplicate->running()) cluster_.duplicate->crash(false);
}

void DuplicateRunner::poll() {
  if (stopped_) return;
  SimNode& copy = *cluster_.duplicate;
  if (!copy.running()) {
    if (cluster_.world.rng.faults.chance(0.1)) start_copy();
  } else if (cluster_.world.now() >= ends_at_) {
    copy.crash(false);
  } else {
    check();
  }
  cluster_.world.after(kDuplicatePoll, [this] { poll(); });
}

void DuplicateRunner::start_copy() {
  Rng& rng = cluster_.world.rng.faults;
  original_ = cluster_.nodes.pick(rng);
  const SimNode& original = cluster_.node(original_);
  if (!original.running()) return;
  cluster_.world.note(Kind::kFault, static_cast<std::uint64_t>(original_), 0, 0, "duplicate");
  cluster_.counters.add("duplicate started");
  ends_at_ = cluster_.world.now() + rng.between(100 * kMillisecond, 2 * kSecond);
  contacts_.clear();
  cluster_.duplicate->duplicate(original);
  cluster_.duplicate->start();
}

bool DuplicateRunner::has_lasting_contact() {
  const SimNet& net = *cluster_.net;
  const SimNode& copy = *cluster_.duplicate;
  const Micros now = cluster_.world.now();
  bool lasting = false;
  for (const int peer : cluster_.nodes.all_but({original_})) {
    if (!net.linked(peer, copy.number()) || !cluster_.node(peer).may_meet(copy)) {
      contacts_.erase(peer);
      continue;
    }
    const std::pair connections{net.connection(peer, original_),
                                net.connection(peer, copy.number())};
    Contact& contact = contacts_[peer];
    if (contact.connections != connections) contact = {connections, now};
    lasting = lasting || now - contact.since > kDuplicateNoticedWithin;
  }
  return lasting;
}

void DuplicateRunner::check() {
  const SimNode& copy = *cluster_.duplicate;
  const node::Machine* original = cluster_.node(original_).machine();
  const node::Lifecycle& lifecycle = copy.machine()->lifecycle();
  const auto fail = [&](const char* what) { cluster_.world.fail("duplicate", copy.name() + what); };
  if (lifecycle.has_link()) return fail(": a member has accepted its second process");
  if (original != nullptr && original->lifecycle().state() == node::LifecycleState::kDuplicate) {
    return fail(": the original takes itself for the duplicate");
  }
  if (!has_lasting_contact() || copy.stopping()) return;
  if (copy.machine()->ready() || !lifecycle.refusal()) return fail(": its copy keeps serving");
  cluster_.counters.add("duplicate refused");
}

}  // namespace capstan::sim
