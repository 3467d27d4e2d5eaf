// Alarms: what members have said stands in the way of writes, part of the replicated state. Each is
// of one member and one type; a member that raised one by itself takes it back by itself.
//
//   NOSPACE  over the quota: puts, transactions that put and grants are refused; what frees space
//            goes on
//   CORRUPT  the member's copy is damaged. Raised by the member, it stops nobody but the member; by
//            hand, every change a client asks for is refused
//
// Source etcd v3 API
#pragma once

#include <map>
#include <optional>

#include "core/storage/table.h"
#include "cp/state/command.h"
#include "engine/request_keys.h"

namespace capstan::cp {

class Alarms {
 public:
  explicit Alarms(Table& table) : table_(table) {}

  // Takes them from the table, as at start.
  void load();
  // Raises or clears; what was asked for, if it changed anything or was so already.
  AlarmResult apply(const AlarmRequest& request);
  // Those of a member (0: all) and of a type (kNone: all).
  AlarmResult list(MemberId member, AlarmType type) const;

  bool any(AlarmType type) const;
  // Is every change refused?
  bool stops_changes() const;
  // Did this member raise it by itself? nullopt: it is not raised.
  std::optional<bool> raised_by_itself(MemberId member, AlarmType type) const;
  // Why a command may not be applied now, apart from denies_space().
  std::optional<Refusal> refusal(const Command& command) const;
  // Whether NOSPACE applies to a request. A keyspace that evicts has a quota of its own, so only an
  // operator's alarm applies to it.
  template <class Body>
  bool denies_space(const KeyspaceRules& rules, const Body& body) const {
    return any(AlarmType::kNoSpace) && takes_space(body) &&
           (has_manual(AlarmType::kNoSpace) || !stays_in_evicting_keyspaces(rules, body));
  }
  // One number of all of them.
  std::uint64_t digest() const { return digest_; }

 private:
  void store();
  bool has_manual(AlarmType type) const;

  Table& table_;
  std::map<MemberAlarm, bool> alarms_;  // raised by the member itself?
  std::uint64_t digest_ = 0;
};

}  // namespace capstan::cp
