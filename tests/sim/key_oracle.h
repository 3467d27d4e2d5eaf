// Checks the AP keys of a simulated cluster against tests/crdt/key/oracle.h.
//
// The oracle gets each step of a command, each merge and each clock from the replicas. It decides
// by itself what expires. After every change, the stored key must have the contents and the
// deadline that the oracle expects for the writes that the replica has seen.
//
// A key is no longer checked once it has a write that no observed command has made. Such a write
// comes from rows, from a mode switch, or from the repair of a wrong clock or a corrupted disk.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "ap/replica/key_observer.h"
#include "tests/crdt/key/oracle.h"

namespace capstan::sim {

class KeyOracle final : public ap::KeyObserver {
 public:
  // It checks the keys with this prefix.
  explicit KeyOracle(std::string prefix) : prefix_(std::move(prefix)) {}

  // The first difference with the history of its key, or "".
  const std::string& problem() const { return problem_; }
  std::uint64_t checks() const { return checks_; }
  std::uint64_t expiries() const { return expiries_; }
  std::uint64_t abandoned_keys() const;
  // Whether the replica had `earlier` when it ran the command `later`, on any key.
  bool had_seen(const Dot& later, const Dot& earlier) const;

  void commanded(const ap::StoredKey& key, const VersionVector& saw, const Step& step,
                 const Write& write) override;
  void converted(ByteView key) override;
  void settled(const ap::StoredKey& key, const VersionVector& saw, const Dot& dot,
               KeyClock clock) override;
  void evicted(const ap::StoredKey& key, const VersionVector& saw, const Dot& dot,
               KeyClock clock) override;
  void merged(const ap::StoredKey& key, const KeyArrival& arrival, const Dot& dot,
              KeyClock clock) override;

 private:
  struct Effect {
    Dot dot;  // null for an expiry that the replica has not written
    std::string value = {};
    Amount amount = {};
  };
  struct History {
    key_test::Oracle oracle;
    std::map<std::size_t, Effect> effects;  // by event
    std::set<Dot> commands;
    std::map<Actor, std::size_t> slots;  // the oracle has few actors, so several share one
    // The expiries of one batch travel with the same head. The first one brings the last.
    std::map<Dot, Sequence> brings;
    std::optional<Stamp> first_stamp;
    bool is_abandoned = false;
    std::string text;
  };
  using Node = key_test::Oracle::Node;

  // Null if the key is not checked.
  History* history_of(const ap::StoredKey& key);
  static key_test::Events events_in(const History& history, VersionVector saw, const KeyHead& head);
  static bool needs_expiry(const History& history, const KeyHead& head,
                           const key_test::Expected& expected, KeyClock clock);
  static Node node_for(History& history, const Actor& actor, key_test::Events known);
  static std::optional<key_test::Call> call_for(History& history, const Step& step,
                                                const Write& write, const char* element);
  static void name_new_events(History& history, const Effect& effect);
  static std::string difference(const History& history, const ap::StoredKey& key,
                                const key_test::Expected& expected);
  void check(History& history, const ap::StoredKey& key, const Node& node);

  const std::string prefix_;
  std::map<std::string, History, std::less<>> histories_;
  std::map<Dot, VersionVector> seen_by_;
  std::string problem_;
  std::uint64_t checks_ = 0, expiries_ = 0;
};

}  // namespace capstan::sim
