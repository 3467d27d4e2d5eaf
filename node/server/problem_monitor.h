// Holds the current problems of a node (node/admin/diagnosis.h), and adds them to the status, the
// health checks, client errors and the server log.
//
// A problem counts once it has lasted for a second, so a quick restart or an election causes none.
// It is logged then, and every ten minutes. Links with an injected fault are not diagnosed.
//
// Invariant: an explanation changes only the text of a reply, never its outcome or reason.
#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "net/service/handler.h"
#include "node/admin/diagnosis.h"
#include "node/config/serve_config.h"
#include "node/machine/machine.h"

namespace capstan::node {

class ProblemMonitor {
 public:
  // Call this periodically.
  void observe(const ServeConfig& config, const Machine& machine, net::PeerTransport& links);

  const std::vector<Diagnosis>& problems() const { return problems_; }
  const std::vector<net::CertificateExpiry>& certificates() const { return certificates_; }

  // Whether explain() can change a reply.
  bool explains_refusals() const { return !outage_text_.empty(); }
  void explain(Reply& reply) const;
  // With `for_status`, it omits the causes that the status lists separately.
  void explain(net::Health& health, bool for_status) const;
  void explain(StatusResult& status) const;

 private:
  struct Times {
    Micros since = 0, next_log = 0;
  };
  void keep_lasting(std::vector<Diagnosis> found, Micros now);
  bool has_lost_majority() const {
    return !problems_.empty() && problems_.front().cause == ProblemCause::kMajorityLost;
  }

  std::map<std::pair<ProblemCause, std::string>, Times> times_;
  std::vector<Diagnosis> problems_;
  std::string outage_text_;  // the first problems that can cause an outage
  std::vector<net::CertificateExpiry> certificates_;
  Micros next_certificate_check_ = 0;
};

}  // namespace capstan::node
