// AP clients that keep keys of every type alive with sliding TTLs, as a session store does.
//
// A client has its key to itself and sends one request at a time. It renews the key mostly on one
// node. It also writes to any node, which may have missed the renewals, and some of those writes
// are refused. Each write adds an element of its own, which no client deletes or overwrites. A
// hash, set or sorted set also has a reused element, which any write can add and any request can
// remove.
//
//   renewed       Until its deadline, a renewal keeps every element that its node held: on that
//                 node at all times, and on every member after the heal.
//   not renewed   Once every deadline has passed, no node shows the elements of the first write
//                 again, and a later write stays.
//   removed       The reused element is absent after the heal if each addition has been removed by
//                 a node that showed it.
//
// A renewal may be lost with a lost or corrupted disk of its node. With wrong clocks, only PERSIST
// and TTLs of days are checked. The guarantee needs cluster version 4.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "tests/sim/open_requests.h"

namespace capstan::sim {

// What the acknowledged renewals of one key or lease guarantee.
class RenewalPromises {
 public:
  using Elements = std::set<std::string>;
  struct Promise {
    int node;
    Micros start, until;
    Elements elements;
  };

  explicit RenewalPromises(Cluster& cluster) : cluster_(cluster) {}

  void add(Promise promise) { promises_.push_back(std::move(promise)); }
  bool empty() const { return promises_.empty(); }
  // Whether a renewal on `node` lasts beyond the present.
  bool holds_on(int node) const;
  // `node` has just shown `found`. Returns the broken promise, or "".
  std::string check(int node, const Elements& found, bool has_converged) const;

 private:
  Cluster& cluster_;
  std::vector<Promise> promises_;
};

inline constexpr const char* kRenewalOracle = "an expiry keeps a renewal";

// Whether the node expires keys by the rules of cluster version 4.
bool keeps_renewals(const SimNode& node);
// A restarted node updates an expired key until it has compared its clock (docs/consistency.md).
bool may_renew_late(const SimNode& node);
// Prefers a node that misses the writes of `home` now.
int pick_other_side(Cluster& cluster, Rng& rng, int home);
// In schedules with isolations, sometimes makes a node miss the next renewals on `home`.
void maybe_isolate_peer(Cluster& cluster, Rng& rng, int home, Micros lasts);
// Converged replicas may still have to sweep a key. Returns the result of `problem` if it stays
// non-empty for longer than that.
std::string lasting_problem(Cluster& cluster, const std::function<std::string()>& problem);

class Renewals {
 public:
  explicit Renewals(Cluster& cluster)
      : cluster_(cluster),
        rng_(named_stream(cluster.world.seed(), "renewal clients")),
        reuse_rng_(named_stream(cluster.world.seed(), "reused elements")) {}

  // Runs until the faults end.
  void start();
  bool idle() const { return requests_.empty(); }
  // Call it when the members have converged.
  void verify(const std::vector<int>& members);
  // Some keys would otherwise keep a TTL beyond the end of the schedule.
  void remove_keys(const std::vector<int>& members);

 private:
  using Elements = RenewalPromises::Elements;
  enum class Type : std::uint8_t { kString, kCounter, kHash, kSet, kSortedSet, kList };
  enum class Reuse : std::uint8_t { kNone, kAdds, kRemoves };
  struct Step {
    int node;
    Micros start;
    bool may_be_late;
    std::optional<std::string> element = {};  // that it adds
    Micros ttl = 0;                           // that it sets
    Reuse reuse = Reuse::kNone;
  };
  // An addition of the reused element. A node has it if it shows the element of the same write.
  struct ReusedAddition {
    Step write;
    std::optional<Step> removal = {};
  };
  struct Key {
    std::string name;
    Type type;
    int home;
    Micros ttl;
    std::int64_t renewals_left, steps_left;
    bool ends_with_long_ttl;
    RenewalPromises promises;
    bool is_checked = false;
    int elements = 0;
    std::optional<Step> first_write = {};
    bool is_first_write_stored = false;
    Micros last_deadline = 0;             // no TTL of the key ends later
    bool has_lapsed = false;              // every deadline had passed at some time
    std::vector<Step> later_writes = {};  // acknowledged, and begun after `last_deadline`
    bool has_unaware_write = false;       // made without the first element
    std::vector<ReusedAddition> reused = {};
    std::string history = {};
  };

  void begin_key();
  void pause(Key& key);
  void act(Key& key);
  void refuse_write(Key& key, int node);
  void send(Key& key, int node, bool adds, Micros ttl);
  void note_reply(Key& key, const Step& step, const Reply& reply);
  std::string check(const Key& key, const Step& read, const Elements& found,
                    bool has_converged) const;
  std::string check_removals(const Key& key, const Elements& found) const;
  void fail(const Key& key, const std::string& problem);
  static RequestOp addition(const Key& key, const std::string& element);
  static RequestOp reuse_of(const Key& key, Reuse reuse);
  static RequestOp read_of(const Key& key);
  static Elements elements_in(const Key& key, const ResponseOp& response);

  Cluster& cluster_;
  Rng rng_, reuse_rng_;
  OpenRequests requests_{cluster_};
  std::deque<Key> keys_;
};

}  // namespace capstan::sim
