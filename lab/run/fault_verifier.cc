#include "lab/run/fault_verifier.h"

#include <algorithm>
#include <cstdint>

namespace capstan::lab {

void FaultVerifier::advance(Micros now) {
  using enum FaultTimeline::Stage;
  constexpr Micros kPollInterval = 100 * kMillisecond;
  if (findings_.empty()) return;
  if (plan_.needs_leader && nodes_.mode() == Mode::kCp && timeline_.stage(0) == kPlanned &&
      leader_poll_.begin(now, kPollInterval)) {
    nodes_.let_lead(*plan_.leader, [this](bool leads) {
      leader_poll_.end();
      if (timeline_.stage(0) == kPlanned) leads_ = leads;
    });
  }
  for (std::size_t i = 0; i < findings_.size(); ++i) {
    const Fault fault = timeline_.windows()[i].fault;
    const bool isolates = fault == Fault::kCut || fault == Fault::kPause || fault == Fault::kKill;
    if (isolates && timeline_.stage(i) == kActive && !findings_[i].confirmed &&
        findings_[i].poll.begin(now, kPollInterval))
      observe(i, now);
  }
}

void FaultVerifier::observe(std::size_t window, Micros now) {
  const FaultWindow& fault = timeline_.windows()[window];
  const bool is_overdue = now - fault.from > kSecond + 4 * plan_.links.election_timeout();
  const std::uint32_t observer = fault.sides.at(1).front();
  nodes_.status(observer, [this, window, &fault, observer, is_overdue, now,
                           asked = nodes_.now()](const Result<StatusResult>& status) {
    findings_[window].poll.end();
    // A late reply can come from a node that was paused, and has not updated its view.
    if (!status || nodes_.now() - asked > 100 * kMillisecond ||
        timeline_.stage(window) != FaultTimeline::Stage::kActive)
      return;
    for (const std::uint32_t node : fault.sides.front()) {
      const auto peer = std::ranges::find(status->peers, nodes_.name_of(node), &PeerStatus::name);
      if (peer == status->peers.end() || !peer->reachable) continue;
      if (is_overdue) {
        findings_[window].objection = "the fault \"" + fault_text(fault.fault, fault.sides) +
                                      "\" did not take effect: " + node_name(observer) +
                                      " still reached " + node_name(node) + " after " +
                                      seconds_text(now - fault.from);
      }
      return;
    }
    findings_[window].confirmed = true;
  });
}

std::vector<std::string> FaultVerifier::deviations() const {
  std::vector<std::string> found;
  if (!leads_)
    found.push_back(node_name(*plan_.leader) +
                    " was not the leader when the fault began; repeat the run");
  for (std::size_t i = 0; i < findings_.size(); ++i) {
    if (const FaultWindow& fault = timeline_.windows()[i]; timeline_.was_missed(i)) {
      found.push_back(
          "the fault \"" + fault_text(fault.fault, fault.sides) +
          "\" was confirmed only after its heal was due; repeat the run or lengthen the fault");
    }
    const Finding& finding = findings_[i];
    if (!finding.confirmed && !finding.objection.empty()) found.push_back(finding.objection);
  }
  return found;
}

}  // namespace capstan::lab
