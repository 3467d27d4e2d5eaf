// Decides what a replica that started on an empty disk may do before it knows the cluster's users.
//
// Such a replica either founds a new cluster or has lost its data, and cannot tell which while it
// is alone. It accepts data writes, but exchanges no data with a peer before it has seen that
// peer's heartbeat. If the peer requires a login, an empty replica syncs before it serves again. A
// replica with writes of its own is quarantined, because no user authorized them.
#pragma once

#include <cstdint>
#include <set>

#include "ap/wire/message.h"

namespace capstan::ap {

class AuthAdmission {
 public:
  // The numbers are stored.
  enum class Stage : std::uint8_t {
    kAdmitted = 0,
    kAlone = 1,        // started as the only member, and has never had a peer
    kUnconfirmed = 2,  // serves data, but refuses logins and administration
    kSyncing = 3,      // serves nothing
  };
  // How the replica's writes relate to a peer's.
  enum class History : std::uint8_t { kEmpty, kShared, kSeparate };

  explicit AuthAdmission(Stage stage = Stage::kAdmitted) : stage_(stage) {}

  void heard(MemberId peer, Beat::Login login, History history);
  // The replica has stored everything that `synced` of its `peers` had.
  void progress(bool auth_enabled, std::size_t synced, std::size_t peers);

  Stage stage() const { return stage_; }
  // A restart ends the quarantine until the next heartbeat that requires a login.
  bool quarantined() const { return quarantined_; }
  bool serves() const { return !quarantined_ && stage_ != Stage::kSyncing; }
  bool exchanges_with(MemberId peer) const {
    return !quarantined_ && (stage_ == Stage::kAdmitted || heard_.contains(peer));
  }

 private:
  Stage stage_;
  bool quarantined_ = false;
  std::set<MemberId> heard_;
  std::set<MemberId> requiring_login_;
};

}  // namespace capstan::ap
