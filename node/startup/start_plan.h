// Decides as which member of which cluster a node starts, from its directory, its flags and the
// answers of its peers. It does no I/O; start.h runs it.
//
//   directory   flags                   question                 result
//   has data    any                     none                     the stored member
//   has data    the other --mode        the peers, once          the stored mode, after a switch
//   empty       a list of one           is a cluster dialling?   rejoins it, or may found
//   empty       a longer list           the peers, once          rejoins them, or may found
//   empty       state `existing`        the peers                joins, or fails
//   empty       --join without itself   list, then add           joins, or fails
//
// Whether a node that may found a cluster does so is decided by node/lifecycle/lifecycle.h.
//
// Invariants:
//   P1  As in etcd, the member list, the token and the cluster state apply only to the first start.
//       Later lists only supply additional addresses to dial.
//   P2  An empty node that was told to join never gets a plan that lets it found without the
//       members that have answered it.
//   P3  A node asks to be added only after its name, mode and kind have been checked.
//   P4  No kind of question is asked twice.
#pragma once

#include <cstdint>
#include <expected>
#include <map>
#include <string>
#include <variant>
#include <vector>

#include "core/util/trace.h"
#include "node/config/serve_config.h"
#include "node/startup/mode_conversion.h"

namespace capstan::node {

struct StartQuestion {
  enum class Kind : std::uint8_t {
    kDialler,      // wait briefly for a member that dials this node; the answer lists only that one
    kPeers,        // ask the peer ports of `members`
    kListMembers,  // ask the client ports in --join
    kAddMember,    // add this node to `cluster` of `members` through them, unless it is listed
  };
  Kind kind;
  std::vector<ConfiguredMember> members = {};
  MemberId self = {};
  bool retries = false;  // kPeers: silence and refusals are not final
  ClusterId cluster = {};
  bool shows_list = false;  // kPeers: a cluster answers only if it admits this node's member list
};

struct ClusterAnswer {
  ClusterId cluster;
  std::vector<ConfiguredMember> members;
  Mode mode = Mode::kCp;      // the founding mode; from a client port, that of the default keyspace
  bool has_switched = false;  // from a client port
  std::string responder = {};  // from a peer port: the name of the member that has answered
  MemberId answered_by = {};   // from a client port
};
// The error says why there is no answer.
using StartAnswer = std::expected<ClusterAnswer, std::string>;
using StartAnswers = std::map<StartQuestion::Kind, StartAnswer>;

struct StartPlan {
  ServeConfig config;                         // the flags, with the stored or the cluster's values
  std::vector<ConfiguredMember> listed = {};  // the members before the stored list was applied
  PeerUrls address = {};                      // of this node
  bool announces_address = false;             // see node/machine/address_update.h
  BootstrapRecord bootstrap = {};
  bool bootstrap_is_stored = false;
  // False if the directory has data but no record, and the flags differ from its first start.
  bool knows_first_members = true;
  MemberId holder = {};  // a listed member that has answered this empty node for a cluster

  struct LogLine {
    Level level;
    std::string event, text;
  };
  std::vector<LogLine> log = {};
};

struct StartRefusal {
  std::string text;  // with the remedy
};

// After a conversion or a question, call plan_start() again with the result.
using StartDecision = std::variant<StartPlan, StartRefusal, StartQuestion, ModeConversion>;
StartDecision plan_start(const NodeFiles& found, const ServeConfig& flags,
                         const StartAnswers& answers);

// Whether `config.members` are exactly those that the cluster had at its first start.
bool lists_initial_members(const ServeConfig& config);
bool is_own_address(const ServeConfig& config, const PeerUrls& peer);
std::vector<ConfiguredMember> other_members(const ServeConfig& config);

}  // namespace capstan::node
