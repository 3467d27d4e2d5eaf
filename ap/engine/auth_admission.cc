#include "ap/engine/auth_admission.h"

namespace capstan::ap {

void AuthAdmission::heard(MemberId peer, Beat::Login login, History history) {
  if (stage_ == Stage::kAdmitted || quarantined_) return;
  heard_.insert(peer);
  if (login == Beat::Login::kRequired) {
    requiring_login_.insert(peer);
    quarantined_ = stage_ != Stage::kSyncing && history == History::kSeparate;
    if (!quarantined_) stage_ = Stage::kSyncing;
  } else if (login == Beat::Login::kNotRequired) {
    // One outdated peer does not overrule the others.
    requiring_login_.erase(peer);
    if (requiring_login_.empty()) stage_ = Stage::kAdmitted;
  } else if (stage_ == Stage::kAlone) {
    stage_ = Stage::kAdmitted;
  }
}

void AuthAdmission::progress(bool auth_enabled, std::size_t synced, std::size_t peers) {
  if (stage_ == Stage::kAdmitted || stage_ == Stage::kAlone || quarantined_) return;
  if (auth_enabled) {
    stage_ = synced > 0 || peers == 0 ? Stage::kAdmitted : Stage::kSyncing;
  } else if (stage_ == Stage::kUnconfirmed && 2 * (synced + 1) > peers + 1) {
    stage_ = Stage::kAdmitted;
  }
}

}  // namespace capstan::ap
