// This node among the members: what it knows of the group, and its own way into it and out.
//
// In. A new node is added at one that is there, and starts by saying who it is. It serves nobody
// until it has met every member: each has said, with the same view of the group as its own, up to
// where it is, and all of that is on this node's disk. Whoever counts it from then on forgets no
// delete without it; what was forgotten before, it has seen. So what it writes is later. (I9)
//
// Out. A member that is there is told to leave: it takes no more writes. Another that has met it
// since, and so holds on disk all it has, removes it. If a damaged copy of it has yet to write anew
// what only it had, that comes first. One that does not answer is removed at once, if most of the
// others do, so that two sides of a cut do not remove each other; what only it had is lost to the
// others, and it is told when it comes back.
//
// If the cluster has keyspaces, an unreachable member is first evicted: it remains a leaving member
// until Raft has committed its removal, because that commit may need its vote. --force skips this.
//
// Members can still remove each other. If all are leaving, the first one that has not begun to hand
// over keyspaces stays. If both sides of a partition removed the other, the larger side stays.
//
// A view spreads with the beats: they carry its hash, and who sees another one sends its own.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "ap/gossip/membership.h"
#include "ap/replica/replica.h"
#include "ap/wire/group.h"
#include "ap/wire/message.h"
#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/storage/table.h"
#include "engine/engine.h"

namespace capstan::ap {

class Members {
 public:
  Members(const EngineConfig& config, Replica& replica, Table&)
      : config_(config), replica_(replica) {}

  // Once, after the replica has come back: the group as it was kept, else as configured.
  void recover();

  const Group& group() const { return group_; }
  // Grows with each change of it.
  std::uint64_t version() const { return version_; }
  // Everybody who is not removed, this node included; sorted by id.
  std::vector<Member> present() const;
  // The same, with addresses for links. One that was removed has none, one that joins those it was
  // told of.
  std::vector<Member> linked() const;
  // Members that were evicted or forced out. They are dialled for a day after the last start or
  // membership change, to find out whether they continued as a separate cluster.
  std::vector<Member> probed() const;
  // A log is to go with the cluster, and to begin here; everybody hears of it.
  void want_log();
  void use_log();  // of one that is sealed
  // Every other member has this very group in view.
  bool known_to_all() const;
  bool known_to_any() const;
  // Those have a part in it still: who leaves stays until it has let go of him.
  // `formed`: the bootstrap of the Raft group is over, so it can commit a removal.
  void await(std::vector<MemberId> in_log, bool formed) {
    in_log_ = std::move(in_log);
    log_formed_ = formed;
  }
  // Whom this node speaks with. One that joins knows the addresses of some before it knows more.
  std::vector<MemberId> peers() const;
  bool is_peer(MemberId id) const;
  // Members that count for what is everywhere: not those that are still to join.
  bool counts(MemberId id) const;
  Standing standing() const { return group_.find(config_.self)->standing; }
  // The list is no longer the one of the first start.
  bool grown() const;
  // The list was kept from an earlier start.
  bool kept() const { return kept_; }
  // It knows what at least one other knows. A node whose disk was lost begins like a new one, and
  // may have forgotten that there is a log.
  bool was_told() const;

  // Who is given what removed members had; 0: nobody. This node, if it has met all others since.
  MemberId heir() const;
  bool inherits() const;

  // Any frame but a group came from somebody who is no peer.
  void met(MemberId stranger) { send_to(stranger); }
  void receive(MemberId from, const Group& theirs);
  void receive(MemberId from, const Beat& beat);
  // A stopping node releases no leaving member, because it hands over only the writes that it had
  // when its stop began (ap/engine/stop_handover.h).
  void tick(bool is_stopping);

  // Why a request cannot be carried out here now.
  std::optional<Refusal> refusal(bool writes) const;
  // Whether a leaving node accepts this change. If the members that would take over its data are
  // lost, it can remove them by force and is then reinstated.
  bool accepts_while_leaving(const MemberChangeRequest& request, const Membership& there) const;
  // The same for a corrupted replica, which may wait for the data of a lost member.
  bool accepts_while_rebuilding(const MemberChangeRequest& request, const Membership& there) const;
  void change(const MemberChangeRequest& request, const Membership& there, Answer answer);
  // Of a keyspace: who belongs to the cluster, and who did, as its log has it. To be told to every
  // member now and then.
  void follow(const std::vector<Member>& members, const std::vector<MemberId>& removed);

  // Changes the hash of the membership and nothing else. See Q3 in ap/engine/quorums.h.
  void announce_rebuild();

  // Default group: this node is leaving and can no longer be reinstated, even after a crash.
  bool must_leave() const { return must_leave_; }
  // This node was removed at the end of a handover, so a member has stored all its writes.
  bool was_released() const;
  // Keyspace: stops writes here. The state becomes removed once a member has stored this replica.
  void leave();

  // A peer gets the same list at most once per round trip. Every outdated heartbeat and list that
  // is queued on a slow link asks for it, and the answers would keep that link full.
  std::vector<std::pair<MemberId, Body>> take_messages(
      const std::function<Micros(MemberId)>& round_trip);
  // To be answered once this turn's records are durable.
  std::vector<std::pair<Reply, Answer>> take_answers();

 private:
  struct Leaving {
    MemberId member;
    std::uint64_t until = 0;  // tick
    Answer answer;
    std::string warning;  // for a removal without a handover
  };

  void changed(bool tell_all);
  void describe_self();
  void join_if_met();
  void part_from_leaving();
  void finish_evictions();
  bool accepts_unknown(MemberId from, const Group& theirs) const;
  void seal_log();
  void advance_departure();
  void receive_from_removed(MemberId from, const Group& theirs);
  void update(const GroupMember& member, const MemberChangeRequest& request, Answer to);
  void send_to(MemberId to);
  void answer(Answer to, MemberId member, std::string detail);
  void refuse(Answer to, Reason reason, std::string why);
  void add(const MemberChangeRequest& request, Answer to);
  void remove(const GroupMember& member, const Membership& there, bool force, Answer to);
  bool forces_out(const MemberChangeRequest& request, const Membership& there) const;
  bool reaches_most(const Membership& there) const;
  bool somebody_stays(MemberId leaves) const;
  std::string name_of(const GroupMember& member) const;

  const EngineConfig& config_;
  Replica& replica_;
  Group group_;
  bool has_contacts_ = false;  // it joins, and has heard nobody yet
  std::uint64_t version_ = 0;
  std::uint64_t ticks_ = 0;
  bool kept_ = false;
  std::vector<Leaving> leaving_;
  std::optional<std::vector<MemberId>> in_log_;  // nullopt: the log is not open yet
  bool log_formed_ = false;
  bool must_leave_ = false;
  bool was_leaving_ = false;       // in this process, and not reinstated since
  std::uint64_t probe_until_ = 0;  // tick
  std::vector<std::pair<Reply, Answer>> answers_;
  std::vector<std::pair<MemberId, Body>> out_;
  struct Sent {
    Group group;
    std::uint64_t tick = 0;
  };
  std::map<MemberId, Sent> sent_;  // the last list for each peer
};

// Replies to a removal whose member was reinstated, or is still leaving.
Reply removal_cancelled(const std::string& name);
Reply removal_pending(const std::string& name, bool evicted);

// The id of the next member at this address.
MemberId new_member_id(const Group& group, const std::string& peer);

}  // namespace capstan::ap
