#include "tests/sim/lease_renewals.h"

#include <algorithm>
#include <utility>

#include "core/util/limits.h"

namespace capstan::sim {
namespace {

constexpr int kLeaseClients = 3;
constexpr Micros kLeaseTtl = kLeaseTtlMin * kSecond;

TxnRequest read_of_prefix(const std::string& prefix) {
  return txn_of({{RangeRequest{.range = {prefix, prefix + '~'}}}});
}

RenewalPromises::Elements keys_in(const TxnResult& result) {
  const std::vector<std::string> words = words_of(result.responses.front());
  return {words.begin(), words.end()};
}

}  // namespace

void LeaseRenewals::start() {
  const Micros chaos = cluster_.options.chaos;
  for (int client = 0; cluster_.options.leases && client < kLeaseClients; ++client) {
    pause(leases_.emplace_back(
        kEnding + "-leased-" + std::to_string(client) + '/', cluster_.nodes.pick(rng_),
        rng_.chance(0.7) ? chaos : rng_.between(0, chaos / 2), RenewalPromises(cluster_)));
  }
}

void LeaseRenewals::pause(Lease& lease) {
  const Micros longest = lease.keys == 0 ? 100 * kMillisecond : kLeaseTtl / 6;
  cluster_.world.after(rng_.between(1, longest), [this, &lease] {
    if (cluster_.world.now() < cluster_.options.chaos) act(lease);
  });
}

void LeaseRenewals::act(Lease& lease) {
  const int node = pick_other_side(cluster_, rng_, lease.home);
  const auto next = [this, &lease](const auto&) { pause(lease); };
  if (lease.id == 0) {
    lease.is_checked = keeps_renewals(cluster_.node(lease.home)) && !cluster_.options.clock;
    send(lease, lease.home, "grant", LeaseGrantRequest{.ttl = kLeaseTtlMin},
         [this, &lease](const Reply& reply) {
           if (is_acknowledged(reply)) lease.id = std::get<LeaseGrantResult>(reply.body).id;
           lease.last_deadline = cluster_.world.now() + kLeaseTtl;
           pause(lease);
         });
  } else if (lease.keys == 0 || rng_.chance(0.2)) {
    const int at = lease.keys == 0 ? lease.home : node;
    const std::string element = std::to_string(lease.keys++);
    send(lease, at, "attach",
         PutRequest{.key = lease.prefix + element, .value = element, .lease = lease.id}, next);
  } else if (!lease.promises.empty() && rng_.chance(0.2)) {
    send(lease, node, "second grant", LeaseGrantRequest{.ttl = kLeaseTtlMin, .id = lease.id},
         [this, &lease](const Reply& reply) {
           if (reply.outcome != Outcome::kFailed) {
             lease.last_deadline = cluster_.world.now() + kLeaseTtl;
           }
           pause(lease);
         });
  } else if (rng_.chance(0.45)) {
    const std::string key =
        lease.prefix + std::to_string(rng_.chance(0.5) ? 0 : rng_.between(0, lease.keys - 1));
    send(lease, node, "refused put", PutRequest{.key = key, .value = "v", .lease = 404}, next);
  } else if (cluster_.world.now() < lease.renews_until) {
    const int at = rng_.chance(0.8) ? lease.home : node;
    if (lease.promises.empty()) maybe_isolate_peer(cluster_, rng_, at, kLeaseTtl * 3 / 2);
    read(lease, at, [this, &lease, at](const Elements& before) { renew(lease, at, before); });
  } else {
    read(lease, node, next);
  }
}

void LeaseRenewals::send(Lease& lease, int node, const char* what, RequestBody body,
                         OpenRequests::Done done) {
  Request request = request_of(std::move(body));
  if (is_write(request.body) && rng_.chance(0.25)) {
    request.consistency = {ConsistencyLevel::kQuorum, ConsistencyLevel::kQuorum};
  }
  lease.history += "\n    " + std::to_string(cluster_.world.now()) + ' ' +
                   cluster_.node(node).name() + ' ' + what;
  requests_.submit(node, std::move(request), [&lease, done = std::move(done)](const Reply& reply) {
    lease.history += ' ' + std::string(to_text(reply.outcome)) + ':';
    done(reply);
  });
}

void LeaseRenewals::read(Lease& lease, int node, const std::function<void(const Elements&)>& done) {
  const auto check_reply = [=, this, &lease, start = cluster_.world.now()](const Reply& reply) {
    if (!is_acknowledged(reply)) return done({});
    const Elements found = keys_in(std::get<TxnResult>(reply.body));
    for (const std::string& element : found) lease.history += ' ' + element;
    fail(lease, check(lease, node, start, found, false));
    done(found);
  };
  send(lease, node, "read", read_of_prefix(lease.prefix), check_reply);
}

// The node held the keys that it shows both before and after the keep-alive.
void LeaseRenewals::renew(Lease& lease, int node, const Elements& before) {
  const Micros start = cluster_.world.now();
  const bool may_be_late = may_renew_late(cluster_.node(node));
  const auto renewed = [=, this, &lease](const Reply& reply) {
    const bool is_alive =
        is_acknowledged(reply) && std::get<LeaseKeepAliveResult>(reply.body).ttl > 0;
    if (is_alive || reply.outcome == Outcome::kUnknown) {
      lease.last_deadline = cluster_.world.now() + kLeaseTtl;
    }
    const bool is_due = lease.promises.holds_on(node);
    if (is_acknowledged(reply) && !is_alive) {
      fail(lease, lease.promises.check(node, {}, false).empty() ? "" : "the lease has ended early");
    }
    if (!is_alive || (may_be_late && !is_due)) return pause(lease);
    read(lease, node, [=, this, &lease](Elements held) {
      std::erase_if(held, [&](const std::string& key) { return !before.contains(key); });
      lease.promises.add({node, start, start + kLeaseTtl, std::move(held)});
      cluster_.counters.add("AP leases renewed");
      pause(lease);
    });
  };
  send(lease, node, "keep-alive", LeaseKeepAliveRequest{lease.id}, renewed);
}

std::string LeaseRenewals::check(const Lease& lease, int node, Micros start, const Elements& found,
                                 bool has_converged) const {
  if (!lease.is_checked) return "";
  // A key can return without its deadline if only a lost or corrupted disk held the write.
  if (start > lease.last_deadline + kMillisecond && !found.empty() &&
      !may_renew_late(cluster_.node(node)) && !cluster_.faults->disks_were_lost()) {
    return cluster_.node(node).name() + " shows a key of an expired lease";
  }
  return lease.promises.check(node, found, has_converged);
}

void LeaseRenewals::fail(const Lease& lease, const std::string& problem) {
  if (!lease.is_checked || problem.empty()) return;
  cluster_.world.fail(kRenewalOracle, lease.prefix + ": " + problem + lease.history);
}

void LeaseRenewals::verify(const std::vector<int>& members) {
  for (Lease& lease : leases_) {
    for (const int node : members) {
      const auto problem = [&]() -> std::string {
        const Micros start = cluster_.world.now();
        const auto result = requests_.insist(node, read_of_prefix(lease.prefix));
        return result ? check(lease, node, start, keys_in(*result), true) : "";
      };
      fail(lease, lasting_problem(cluster_, problem));
    }
  }
}

}  // namespace capstan::sim
