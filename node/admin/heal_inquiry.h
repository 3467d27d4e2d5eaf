// Asks every member what became of the writes during a cut, for the command line and the dashboard.
// Blocks: not for a thread that serves.
#pragma once

#include <map>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "node/admin/api_client.h"
#include "node/admin/heal_report.h"

namespace capstan::node {

class HealInquiry {
 public:
  // The client must outlive it. `keyspaces`: the epochs of those asked about; 0: the cluster's own.
  HealInquiry(ApiClient& client, const std::vector<PeerStatus>& members,
              std::vector<Epoch> keyspaces);

  // Of all who answer, oldest first.
  std::vector<Cut> cuts();
  // A stop ends it early; what it says then is of no use.
  HealReport report(const Cut& cut, const std::stop_token& stop = {});

  // Who has not answered, or not to the end.
  const std::vector<std::string>& silent() const { return silent_; }
  // What one of them said instead.
  const std::optional<ApiAnswer>& refused() const { return refused_; }
  bool anybody() const { return !at_.empty(); }

 private:
  template <class Result>
  std::map<std::string, Result> ask(const RequestBody& body, Epoch keyspace);
  Cut part_of(Cut cut, Epoch keyspace) const;

  ApiClient& client_;
  std::vector<Epoch> keyspaces_;
  std::map<NodeId, Epoch> written_in_;  // a node has another disk for each keyspace
  std::vector<std::string> members_;
  std::map<std::string, Endpoint> at_;  // who has answered all so far
  std::vector<std::string> silent_;
  std::optional<ApiAnswer> refused_;
};

}  // namespace capstan::node
