// Who belongs to the cluster: replicated state of its own, which any node may change and all come
// to agree on. No vote is needed, since each member's state only advances:
//
//   joining ──► member ──► leaving ──► removed
//
//   joining   known to some; serves nobody until all others know it (ap/gossip/members.h)
//   leaving   takes no more writes, and hands over what it has
//   removed   for good: whoever comes back is added anew, under another id
//
// If concurrent removals leave no member, one leaving member is reinstated. Its count of
// reinstatements outranks every earlier state except removed.
//
// A log for keyspaces (node/machine/keyspace_log.h) begins at one member, whom all must agree on first:
//
//   wanted by one ──► by another, in a later round ──► sealed: its founder has met everybody, with
//                                                      this very group in view of each
//   ──► in use: all vote in it, so it stands the loss of a disk; only now it may get keyspaces
//
// What is known of a member (its name and addresses) is versioned: of two versions the higher
// counts. Two groups merge member by member, so order and repetition do not matter.
#pragma once

#include <compare>
#include <cstdint>
#include <string>
#include <vector>

#include "core/api/member.h"
#include "core/util/coding.h"
#include "core/util/types.h"

namespace capstan::ap {

enum class Standing : std::uint8_t { kJoining = 0, kMember = 1, kLeaving = 2, kRemoved = 3 };

struct GroupMember {
  Member member;  // witness: never
  Standing standing = Standing::kMember;
  std::uint64_t version = 0;  // of name and addresses; 0: not its own word yet
  // These fields require cluster version 2.
  std::uint64_t reinstatements = 0;
  bool irrevocable = false;  // leaving: it has begun to hand over keyspaces
  bool forced = false;       // by --force or eviction; it may have removed this side too
  // It was unreachable, and leaves without a handover once Raft has committed its removal. This
  // state requires cluster version 3.
  bool is_evicted() const { return standing == Standing::kLeaving && forced; }
  friend bool operator==(const GroupMember&, const GroupMember&) = default;
};

struct LogFounder {
  enum class Stage : std::uint8_t { kWanted, kSealed, kInUse };
  Stage stage = Stage::kWanted;
  std::uint64_t round = 0;
  MemberId member = {};  // 0: nobody wants one
  NodeId disk = {};      // with which it sealed; 0: not yet, or an older version did
  // The sorted members that bootstrap the log together; requires cluster version 3. If it is empty,
  // `member` bootstraps alone.
  std::vector<MemberId> voters = {};
  friend auto operator<=>(const LogFounder&, const LogFounder&) = default;
};

class Group {
 public:
  static constexpr std::size_t kEverMax = 4096;  // members, removed ones included

  const std::vector<GroupMember>& all() const { return all_; }  // sorted by id
  const GroupMember* find(MemberId id) const;                   // null: never heard of
  // Merges one member, or all of them; true if that changed anything.
  bool merge(GroupMember theirs);
  bool merge(const Group& theirs);
  bool raise(MemberId id, Standing standing);
  const LogFounder& log_founder() const { return log_founder_; }
  // The later in order counts; true if that is news.
  bool merge(const LogFounder& theirs) {
    return log_founder_ < theirs && (log_founder_ = theirs, true);
  }

  friend bool operator==(const Group&, const Group&) = default;

 private:
  std::vector<GroupMember> all_;
  LogFounder log_founder_;
};

std::string encode_group(const Group& group);
// Rejects what encode_group() does not write.
Group read_group(Reader& in);

}  // namespace capstan::ap
