// Keyspaces: the keys with one prefix, held in one mode under one promise. The longest prefix that
// starts a key is the rule it falls under; the empty one is the cluster's own, from --mode.
//
//     ""        cp      every key that no other rule names
//     "likes/"  ap      and with it a group of its own, which goes on when there is no majority
//
// A rule's epoch is drawn from one count that all rules share, and changes with its mode: so an
// epoch names one rule in one mode, for ever.
#pragma once

#include <algorithm>
#include <array>
#include <bitset>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/api/consistency.h"
#include "core/api/group_id.h"
#include "core/api/keyspace_options.h"
#include "core/util/types.h"

namespace capstan {

// What becomes of writes that did not know of each other. kNone: CP, there are none.
enum class MergeRule : std::uint8_t {
  kNone = 0,
  kLww = 1,      // of plain values the latest stays; numbers, sets and flags merge as what they are
  kCounter = 2,  // the same, and nothing but numbers that are added to is taken
};
inline constexpr std::array<std::string_view, 3> kMergeWords{"none", "lww", "counter"};
inline std::string_view to_text(MergeRule rule) {
  return kMergeWords[static_cast<std::size_t>(rule)];
}

// What becomes of values that stand beside each other (MV.SET) when their keyspace returns to CP
// mode.
enum class SiblingRule : std::uint8_t {
  kRefuse,  // it does not return, and they are listed
  kLatest,  // the last written stays, by the clocks of their nodes
  kKeep,    // all stay, for whoever reads them next
};
inline constexpr std::array<std::string_view, 3> kSiblingWords{"refuse", "latest", "keep"};
inline std::string_view to_text(SiblingRule rule) {
  return kSiblingWords[static_cast<std::size_t>(rule)];
}

// What a script may do while its keyspace is in AP mode.
enum class ScriptRule : std::uint8_t { kRead, kWrite };
inline constexpr std::array<std::string_view, 2> kScriptWords{"read", "write"};

// What clients may make of a key, as the Redis protocol has them.
enum class KeyType : std::uint8_t {
  kString,
  kNumber,  // that is added to
  kHash,
  kSet,
  kSortedSet,
  kJson,
  kSketch,
  kRegister,  // those of datatypes/data_registers.h
  kList,      // requires cluster version 2
  kStream,    // requires cluster version 3
};
inline constexpr std::array<std::string_view, 10> kKeyTypeWords{
    "string", "number", "hash", "set", "zset", "json", "hyperloglog", "register", "list", "stream"};
inline std::string_view to_text(KeyType type) {
  return kKeyTypeWords[static_cast<std::size_t>(type)];
}
// Some of them, by their numbers; none: whatever there is.
using KeyTypes = std::bitset<kKeyTypeWords.size()>;
inline const KeyTypes kNumbersOnly = KeyTypes().set(static_cast<std::size_t>(KeyType::kNumber));
// "hash,set", and back; nullopt: one of the words is none of these.
std::string to_text(const KeyTypes& types);
std::optional<KeyTypes> key_types_of(std::string_view words);

// As a client names it, in decimal; nullopt: this is no such number.
std::optional<Epoch> epoch_of(std::string_view digits);

// What a member says of its copy of an AP keyspace. Two that are equal hold the same.
struct CopyReport {
  MemberId member;
  std::string vector = {};  // of its group, as the group encodes it; empty: of what it began with
  std::string digest = {};
  friend bool operator==(const CopyReport&, const CopyReport&) = default;
};

// Writes by how they were answered, in the order of Outcome: ok, ok-local, failed, unknown.
using WriteCounts = std::array<std::uint64_t, 4>;
inline WriteCounts sum(WriteCounts a, const WriteCounts& b) {
  for (std::size_t i = 0; i < a.size(); ++i) a[i] += b[i];
  return a;
}

// What a member says of its clients' writes around a change of mode, as counted since it started.
struct WriteAccount {
  MemberId member;
  WriteCounts before = {}, during = {};
  friend bool operator==(const WriteAccount&, const WriteAccount&) = default;
};

// A change of its mode that is over: the cut, what all copies agreed on, and what became of the
// writes.
struct SwitchProof {
  Epoch from = {};         // 0: there was none
  Revision revision = {};  // the log's: up to it in CP mode, or from it on
  std::uint64_t rows = 0;
  std::vector<CopyReport> copies = {};
  std::vector<WriteAccount> writes = {};
  std::uint64_t siblings_dropped = 0;  // by SiblingRule::kLatest
  // In answers only. Up to the next change: what its accounts have as `before`. While there is
  // none: what the node that answers has counted.
  WriteCounts after = {};
  friend bool operator==(const SwitchProof&, const SwitchProof&) = default;
};

// A row that keeps a keyspace from the other mode.
struct Obstacle {
  std::string name;  // as groups and the log name it
  std::string why;
  friend bool operator==(const Obstacle&, const Obstacle&) = default;
};

// What a member alone had of a keyspace that returned to the log without it: a row as the log names
// them. It is kept and shown, and becomes part of the keyspace only if somebody asks for that.
struct Orphan {
  MemberId member;
  std::string name = {};
  std::optional<std::string> value = {};   // as it was there; nullopt: deleted
  std::optional<std::int64_t> added = {};  // to a number, by writes that nobody else had
  // Replaces `added` for an increment that is no 64-bit integer. It needs cluster version 2.
  std::optional<std::string> added_decimal = {};
  // These keep it listed if its key has changed since the switch. They need cluster version 5.
  bool is_renewed = false;    // only a renewal has kept it, so any change counts
  bool has_deadline = false;  // a removal of the key counts, because the TTL would be missing

  bool is_increment() const { return added || added_decimal; }
  friend bool operator==(const Orphan&, const Orphan&) = default;
};

struct KeyspaceRule {
  std::string prefix = {};  // empty: every key
  Mode mode = Mode::kCp;
  MergeRule merge = MergeRule::kNone;
  KeyTypes types = {};  // that clients may write, from when it was created
  // Of its AP group; nullopt: as each node was started. All CP rules share the log, and its own.
  std::optional<Durability> durability = {};
  std::optional<SiblingRule> siblings = {};  // of its time in AP mode; nullopt: kRefuse
  Epoch epoch{1};
  // Who had a copy when its group began; whoever came later joined it. Of CP rules nobody.
  std::vector<MemberId> founders = {};
  // CP, while its members make ready for AP mode: the epoch it will have there. It serves
  // meanwhile, and `merge` and `founders` are those to come.
  Epoch leaving = {};
  // AP, while it returns to the log: names the attempt. Behind the fence no member serves it.
  Epoch returning = {};
  bool fenced = false;
  // While it returns: members that are not waited for. In CP mode: those of them that have yet to
  // say what they alone had.
  std::vector<MemberId> without = {};
  // The epoch of the AP group it is a part of, while it returns; and then, in CP mode, as long as
  // that group still has its rows. 0: none.
  Epoch within = {};
  // While its mode changes: how far the wall clock was ahead of the log's time when that began, in
  // milliseconds. Keys that end do so by the one in AP mode and by the other in CP mode.
  std::int64_t clock_ahead = 0;
  // AP: the log need not keep any more what it once held of it; every founder has it.
  bool handed_over = false;
  std::vector<CopyReport> copies = {};  // as they have said since the epoch or the attempt began
  SwitchProof proof = {};
  // The default levels of its requests. They need cluster version 3. A switch keeps them, unless it
  // sets others, which apply from its start.
  Consistency consistency = {};
  // Needs cluster version 3, and stays in a switch. nullopt: kRead.
  std::optional<ScriptRule> scripts = {};
  KeyspaceOptions options = {};
  friend bool operator==(const KeyspaceRule&, const KeyspaceRule&) = default;

  // Whether a request to configure this rule sets its levels.
  bool sets_levels() const { return !scripts && options.empty(); }

  // Who holds its keys: all CP rules share one log; each AP rule has a group of its own. What is to
  // part from a group decides apart from it as soon as no member writes there any more.
  GroupId group() const {
    return mode == Mode::kCp ? kRaftGroup : ap_group(within && !fenced ? within : epoch);
  }
  // Of the group that holds it in AP mode, now or soon; 0: none.
  Epoch ap_epoch() const { return mode == Mode::kAp ? epoch : leaving; }
  bool is_changing() const { return leaving || returning; }
  // The default keyspace, as the cluster was founded. Its group also holds the members and users.
  bool is_founding() const { return prefix.empty() && !proof.from; }
  KeyTypes takes() const { return merge == MergeRule::kCounter ? kNumbersOnly : types; }
  bool accepts(KeyType type) const {
    return takes().none() || takes().test(static_cast<std::size_t>(type));
  }
  // Created in AP mode within an AP group, it only passes through the log.
  bool passes_through() const { return within && merge != MergeRule::kNone; }
  SiblingRule sibling_rule() const {
    return passes_through() ? SiblingRule::kKeep : siblings.value_or(SiblingRule::kRefuse);
  }
  // The one it is in, or on its way into.
  Mode next_mode() const { return leaving ? Mode::kAp : returning ? Mode::kCp : mode; }
  // What its copies are asked about now.
  Epoch asked() const { return returning ? returning : leaving ? leaving : epoch; }
};

class KeyspaceRules {
 public:
  explicit KeyspaceRules(Mode mode = Mode::kCp, Epoch epoch = {1})
      : rules_{{.mode = mode,
                .merge = mode == Mode::kAp ? MergeRule::kLww : MergeRule::kNone,
                .epoch = epoch}} {}

  // The cluster's own first, the others by prefix.
  const std::vector<KeyspaceRule>& all() const { return rules_; }
  bool only_own() const { return rules_.size() == 1; }
  const KeyspaceRule& own() const { return rules_.front(); }
  // The default keyspace has left the group with which the cluster was founded at least once.
  bool default_has_switched() const { return bool(own().proof.from); }
  // Every key is where it was when the cluster was founded.
  bool is_initial() const { return only_own() && !default_has_switched(); }
  bool has_options() const {
    return std::ranges::any_of(rules_, [](const auto& rule) { return !rule.options.empty(); });
  }
  // Whether only cluster version 3 can store these rules.
  bool needs_version_3() const {
    return default_has_switched() || own().is_changing() || own().siblings || own().scripts ||
           has_options() ||
           std::ranges::any_of(rules_, [](const auto& rule) { return !rule.consistency.empty(); });
  }

  const KeyspaceRule& of(ByteView key) const {
    const KeyspaceRule* best = &rules_.front();
    for (const KeyspaceRule& rule : rules_) {
      if (rule.prefix.size() >= best->prefix.size() && key.starts_with(rule.prefix)) best = &rule;
    }
    return *best;
  }
  // The rule with exactly this prefix; null: there is none.
  const KeyspaceRule* find(ByteView prefix) const {
    const auto at = std::ranges::find(rules_, prefix, &KeyspaceRule::prefix);
    return at == rules_.end() ? nullptr : &*at;
  }

  void set(KeyspaceRule rule) {
    const auto at = std::ranges::lower_bound(rules_, rule.prefix, {}, &KeyspaceRule::prefix);
    if (at != rules_.end() && at->prefix == rule.prefix) {
      *at = std::move(rule);
    } else {
      rules_.insert(at, std::move(rule));
    }
  }
  void erase(ByteView prefix) {
    std::erase_if(rules_, [&](const KeyspaceRule& rule) { return rule.prefix == prefix; });
  }

 private:
  std::vector<KeyspaceRule> rules_;
};

}  // namespace capstan
