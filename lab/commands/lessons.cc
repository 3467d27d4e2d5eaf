#include "lab/commands/lessons.h"

#include <algorithm>

#include "core/util/ascii.h"
#include "lab/run/sides.h"
#include "node/config/exit_codes.h"
#include "node/config/option_values.h"

namespace capstan::lab {
namespace {

bool is(const Did& did, std::string_view command, int code = node::kExitDone) {
  return !did.words.empty() && did.words[0] == command && did.code == code;
}
bool is(const Did& did, Mode mode, std::string_view command, std::string_view node,
        int code = node::kExitDone) {
  return is(did, command, code) && did.mode == mode && did.node == node;
}
bool has(const Did& did, std::string_view word) {
  return std::ranges::find(did.words, word) != did.words.end();
}
bool has_keyword(const Did& did, std::string_view keyword) {
  return std::ranges::find(did.words, keyword, ascii_lower) != did.words.end();
}

bool cuts_n1_off(const Did& did) {
  if (!is(did, "lab") || !has(did, "cut")) return false;
  std::string sides;
  for (std::size_t i = 2; i < did.words.size(); ++i) sides += did.words[i] + ' ';
  const auto cut = parse_sides(sides, 3);
  return cut && cut->size() == 2 && std::ranges::find(*cut, Side{0}) != cut->end();
}
bool heals(const Did& did) { return is(did, "lab") && has(did, "heal"); }
bool times_put(const Did& did, Mode mode) {
  return is(did, "put") && did.mode == mode && (has(did, "--verbose") || has(did, "-v"));
}
bool at_quorum(const Did& did) {
  return has_keyword(did, "--consistency=quorum") || has_keyword(did, "quorum");
}
bool says_cp(const Did& did) { return is(did, "cp"); }
bool says_ap(const Did& did) { return is(did, "ap"); }

constexpr std::string_view kHealed = "The partition may have expired. Restore it with: lab cut n1";

const std::vector<Lesson>& all() {
  static const std::vector<Lesson> kLessons = {
      {"Replication",
       R"(A replicated store keeps the same data on several nodes, so it survives the
failure of one. Here the nodes are three local processes connected over TCP.)",
       {},
       {
           {"Show the cluster status.", "status", [](const Did& did) { return is(did, "status"); },
            "REACHES lists the peers that each node can reach. The leader orders all writes."},
           {"Write a key.", "put key1 value1",
            [](const Did& did) { return is(did, "put") && has(did, "key1"); },
            R"(ok means that a majority of the nodes has the write on disk. The write survives
the loss of any one node.)"},
           {"Read the key from another node.", "get key1 --node n3",
            [](const Did& did) { return is(did, "get") && did.node == "n3"; },
            R"(Every node returns the latest value, as if there were a single copy. This is
linearizability, the consistency (C) in CAP.)"},
       }},
      {"A network partition",
       R"(A failed switch or a wrong firewall rule can partition a network. The nodes keep
running, but some cannot reach each other.)",
       {},
       {
           {"Isolate n1 from n2 and n3.", "lab cut n1 / n2,n3", cuts_n1_off,
            R"(Messages between the two sides are now dropped. Clients can still reach every
node. In a real partition, most clients can also reach at least one node.)"},
           {"Show the status again.", "status", [](const Did& did) { return is(did, "status"); },
            "n2 and n3 form the majority side. n1 is on the minority side."},
           {"Switch to the second cluster, which runs in AP mode.", "use ap",
            [](const Did& did) { return is(did, "use") && has(did, "ap"); },
            "The lab command partitioned both clusters in the same way."},
           {"Show its status.", "status",
            [](const Did& did) { return is(did, "status") && did.mode == Mode::kAp; },
            R"(Partitions are the P in CAP. A store cannot prevent them; it can only choose how
to respond. The next two lessons show the two choices.)"},
       }},
      {"Consistency first",
       R"(n1 is isolated from n2 and n3. This cluster (--mode=cp) refuses any request
that it cannot serve consistently.)",
       {"put key1 value1", "lab cut n1 / n2,n3"},
       {
           {"Write to n1.", "put key1 value2 --node n1",
            [](const Did& did) { return is(did, Mode::kCp, "put", "n1", node::kExitRefused); },
            R"(n1 has no quorum, so it refuses the write and reports that it was not applied.
With etcd, the client gets "context deadline exceeded" and no definite outcome.)",
            R"(If the outcome was unknown, n1 had not yet detected the partition (see lesson
6). Repeat the command. If the write succeeded, the partition has expired.
Restore it with: lab cut n1)"},
           {"Send the same write to the majority side.", "put key1 value2 --node n2",
            [](const Did& did) { return is(did, Mode::kCp, "put", "n2"); },
            R"(The majority side stays available. At most one side can have a majority, so the
two sides never commit conflicting writes.)"},
           {"Read from n1.", "get key1 --node n1",
            [](const Did& did) { return is(did, Mode::kCp, "get", "n1", node::kExitRefused); },
            R"(n1 also refuses reads, because it cannot confirm that its value is the latest.
In this case the value is out of date.)",
            kHealed},
           {"Ask n1 for a stale read.", "get key1 --node n1 --stale",
            [](const Did& did) { return is(did, Mode::kCp, "get", "n1") && has(did, "--stale"); },
            R"(n1 returns the old value and marks it as stale. CP keeps consistency by giving
up availability (the A in CAP) on the minority side.)"},
       }},
      {"Availability first",
       "n1 is isolated again. This cluster (--mode=ap) serves requests on both sides.",
       {"use ap", "lab cut n1 / n2,n3"},
       {
           {"Write to n1.", "put key1 mine --node n1",
            [](const Did& did) { return is(did, Mode::kAp, "put", "n1"); },
            "ok (local) means that n1 accepted the write while a peer was unreachable."},
           {"Write the same key on the other side.", "put key1 theirs --node n2",
            [](const Did& did) { return is(did, Mode::kAp, "put", "n2"); },
            "n2 also accepts the write."},
           {"Read the key from n1.", "get key1 --node n1",
            [](const Did& did) { return is(did, Mode::kAp, "get", "n1"); },
            "n1 returns its own value. A client of n2 would read a different one."},
           {"Show the value on every replica.", "explain key1",
            [](const Did& did) { return is(did, "explain") && did.mode == Mode::kAp; },
            R"(No request was refused, but the replicas have diverged. AP keeps availability by
giving up consistency.)"},
       }},
      {"The partition heals",
       "Both sides have written key1. The replicas must now resolve the conflict.",
       {"use ap", "lab cut n1 / n2,n3", "put key1 mine --node n1", "put key1 theirs --node n2"},
       {
           {"Heal the partition.", "lab heal", heals,
            "The replicas compare their state and exchange missing writes (anti-entropy)."},
           {"Read the key from n1.", "get key1 --node n1",
            [](const Did& did) { return is(did, Mode::kAp, "get", "n1"); },
            R"(The replicas have converged automatically. The key is a last-writer-wins (LWW)
register, so every replica keeps the write with the later timestamp.)"},
           {"Find the value that lost.", "conflicts key1",
            [](const Did& did) { return is(did, "conflicts"); },
            R"(The conflict log keeps the losing value. To write it back, pass the write ID on
that line to the restore command.)"},
           {"Show the final status of the writes made during the partition.", "heal-report",
            [](const Did& did) { return is(did, "heal-report"); },
            R"(The report accounts for every acknowledged write. Eventual consistency means
that replicas converge. It does not mean that every write survives.)",
            "The report is ready once all replicas have synchronized. Wait and try again."},
       }},
      {"Unknown outcomes",
       R"(A partition can isolate the leader while a write is in flight. The race command
reproduces this timing.)",
       {},
       {
           {"Isolate the leader and immediately send it a write.", "race",
            [](const Did& did) { return is(did, "race", node::kExitUnknown); },
            R"(The outcome is unknown. The leader appended the write to its Raft log but could
not confirm replication. The write may or may not commit later. A client that
treats this as a failure and retries may apply the write twice.)",
            "The cluster may have had no leader. Run lab heal and try again."},
           {"Heal the partition.", "lab heal", heals, ""},
           {"Look up the outcome of the write.", "outcome --of-request=race",
            [](const Did& did) {
              return is(did, "outcome") || is(did, "outcome", node::kExitRefused);
            },
            R"(The outcome is now final. Without this lookup, a client would have to infer the
outcome from the data or make its writes idempotent.)",
            "The lookup requires a leader. Wait for the election and try again."},
       }},
      {"CRDT counters",
       R"(An LWW register loses concurrent updates, so it cannot hold a count.
Conflict-free replicated data types (CRDTs) merge them. n1 is isolated again.)",
       {"use ap", "redis bounded.add stock 5 --node n1", "lab cut n1 / n2,n3"},
       {
           {"Increment a counter of likes on n1.", "incr likes --node n1",
            [](const Did& did) { return is(did, Mode::kAp, "incr", "n1"); }, ""},
           {"Increment the same counter on n2.", "incr likes --node n2",
            [](const Did& did) { return is(did, Mode::kAp, "incr", "n2"); },
            "Each side counts 1. An LWW register would keep only one of the two updates."},
           {"Five items are in stock, and n1 has the rights to all. Take two on n1.",
            "redis bounded.take stock 2 --node n1",
            [](const Did& did) { return is(did, Mode::kAp, "redis", "n1"); }, ""},
           {"Try to take four on n2.", "redis bounded.take stock 4 --node n2",
            [](const Did& did) { return is(did, Mode::kAp, "redis", "n2", node::kExitRefused); },
            R"(n2 refuses, even in AP mode. A bounded (escrow) counter must not fall below 0,
and n2 cannot see what n1 has sold. Such an invariant requires either a quorum
or rights that were allocated in advance.)"},
           {"Heal the partition.", "lab heal", heals, ""},
           {"Read the counter of likes.", "get likes",
            [](const Did& did) { return is(did, "get") && has(did, "likes"); },
            "The counter includes both increments. Neither was refused or lost."},
       }},
      {"Choosing CP or AP",
       "This lesson measures both modes under the same workload and partition.",
       {},
       {
           {"Run the comparison. It takes about six seconds.", "compare --quick",
            [](const Did& did) { return is(did, "compare"); },
            R"(The CP column shows the cost of consistency: refused writes. The AP column shows
the cost of availability: stale reads, divergent keys and lost writes.)"},
           {"Which mode suits bank balances: CP or AP?", "cp", says_cp,
            "CP. A short outage costs less than paying out the same money twice.",
            "Consider what a stale balance or a lost withdrawal would cost, and try again."},
           {"Which mode suits the likes on a photo: CP or AP?", "ap", says_ap,
            "AP. Increments merge, and a stale count does no harm.",
            "Consider whether a stale count is worse than a refused like, and try again."},
           {"Which mode suits the access list for a building's doors: CP or AP?", "ap", says_ap,
            R"(AP. A door that stays locked during a network outage is usually worse than one
that uses yesterday's list. A high-security site might choose CP. The right mode
depends on the data.)",
            R"(Both answers can be defended. Assume that the doors must open while the network
is down, and try again.)"},
       }},
      {"One cluster, both modes",
       R"(A shop keeps balances and likes in one cluster. A keyspace gives all keys with a
common prefix their own mode.)",
       // n1 sells once it has met the others, which the first packet is to wait for.
       {"redis bounded.add balance/ada 20", "keyspace create stock/ --mode=ap",
        "redis bounded.add stock/tea 6 --node n1", "redis bounded.take stock/tea 1 --node n1"},
       {
           {"Create an AP keyspace for likes in this CP cluster.",
            "keyspace create likes/ --mode=ap --merge=counter",
            [](const Did& did) {
              return is(did, "keyspace") && has(did, "create") && has(did, "likes/") &&
                     (has_keyword(did, "--mode=ap") || has_keyword(did, "ap"));
            },
            "stock/ is already an AP keyspace. All other keys, including balances, stay CP."},
           {"Isolate n1.", "lab cut n1 / n2,n3", cuts_n1_off, ""},
           {"A customer has a balance of 20. Try to charge 15 on n1.",
            "redis bounded.take balance/ada 15 --node n1",
            [](const Did& did) {
              return is(did, Mode::kCp, "redis", "n1", node::kExitRefused) &&
                     has(did, "balance/ada");
            },
            "n1 refuses, because the majority side could spend the same balance.", kHealed},
           {"Record a like on n1.", "incr likes/tea --node n1",
            [](const Did& did) {
              return is(did, Mode::kCp, "incr", "n1") && has(did, "likes/tea");
            },
            "The same node accepts this write, because likes/ is an AP keyspace."},
           {"Five packets of tea are in stock. Reserve one on n1.",
            "redis bounded.take stock/tea 1 --node n1",
            [](const Did& did) {
              return is(did, Mode::kCp, "redis", "n1") && has(did, "stock/tea");
            },
            "n1 has the rights to this stock, so no other node can sell the same packet."},
           {"Heal the partition.", "lab heal", heals, ""},
           {"Show how the partition affected each keyspace.", "keyspace stats",
            [](const Did& did) {
              return is(did, "keyspace") && (has(did, "stats") || has(did, "scores"));
            },
            R"(Only the CP keys refused writes. An application can choose between consistency
and availability separately for each kind of data.)"},
       }},
      {"PACELC: the cost of consistency without a partition",
       R"(CAP describes only partitions. PACELC adds the rest of the time: during a
Partition a store trades Availability against Consistency. Else it trades
Latency against Consistency.)",
       {},
       {
           {"Delay every message by 40 ms, as if the nodes were on different continents.",
            "lab delay 40ms n1 / n2 / n3 --for 1h",
            [](const Did& did) { return is(did, "lab") && has(did, "delay"); },
            "A round trip between two nodes now takes 80 ms. No message is lost."},
           {"Time a CP write.", "put city Paris --verbose",
            [](const Did& did) { return times_put(did, Mode::kCp); },
            R"(The leader waits one round trip for a majority: 80 ms. A follower must also
forward the write and wait for the result, so it needs two: 160 ms.)"},
           {"Switch to the AP cluster.", "use ap",
            [](const Did& did) { return is(did, "use") && did.mode == Mode::kAp; }, ""},
           {"Time the same write.", "put city Paris --verbose",
            [](const Did& did) { return times_put(did, Mode::kAp); },
            R"(The node answers without waiting for a peer. The write reaches the other nodes
after half a round trip, so their reads are stale for 40 ms.)"},
           {"Writes must take under 10 ms on every continent. Which mode: CP or AP?", "ap", says_ap,
            R"(AP. Faster hardware cannot shorten the distance to a majority. To plot latency
and stale reads against the round-trip time, run:
capstan compare --scenario none --sweep rtt)",
            "Compare the two timings, and try again."},
       }},
      {"Quorums: between CP and AP",
       R"(An AP request can wait for a majority of the replicas, which is a quorum. Any
two majorities share a node. Here n1 is isolated, and you use the AP cluster.)",
       {"use ap", "put seat free --consistency=all", "lab cut n1 / n2,n3 --for 1h"},
       {
           {"Book a seat with a quorum write on n2.", "put seat ada --consistency=quorum --node n2",
            [](const Did& did) { return is(did, Mode::kAp, "put", "n2") && at_quorum(did); },
            "n2 and n3 hold the write, so it survives the loss of either disk."},
           {"Read the seat on n1 at the default level.", "get seat --node n1",
            [](const Did& did) { return is(did, Mode::kAp, "get", "n1") && !at_quorum(did); },
            "The read is stale. A quorum write alone does not prevent that."},
           {"Read it on n1 with a quorum.", "get seat --consistency=quorum --node n1",
            [](const Did& did) {
              return is(did, Mode::kAp, "get", "n1", node::kExitRefused) && at_quorum(did);
            },
            "n1 refuses, as in CP mode. A quorum gives up availability on the minority side.",
            kHealed},
           {"Read it on n3 with a quorum.", "get seat --consistency=quorum --node n3",
            [](const Did& did) { return is(did, Mode::kAp, "get", "n3") && at_quorum(did); },
            "The read quorum overlaps the write quorum, so the read is never stale."},
           {"Two buyers read a free seat at once, and both book it. Which mode can refuse\none of "
            "them: CP or AP?",
            "cp", says_cp,
            R"(CP. Quorums do not order concurrent writes, so both bookings succeed in AP mode.
Compare-and-set needs consensus. To count the double bookings, run:
capstan compare --workload seats --levels all)",
            "Both quorum reads were up to date, and both writes reach a quorum. Try again."},
       }},
  };
  return kLessons;
}

}  // namespace

std::span<const Lesson> lessons() { return all(); }

std::string node_in(const std::vector<std::string>& words, const std::string& otherwise) {
  for (std::size_t i = 0; i < words.size(); ++i) {
    if (words[i] == "--node" && i + 1 < words.size()) return words[i + 1];
    if (words[i].starts_with("--node=")) return words[i].substr(7);
  }
  return otherwise;
}

}  // namespace capstan::lab
