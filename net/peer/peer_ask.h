// Asks the nodes of a cluster, at their peer addresses, who belongs to it: the first thing a node
// does that is to join one (net/peer/peer_hello.h, Hello::asks). One answer is enough. Who answers may
// give a copy of its base, too.
#pragma once

#include <expected>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "net/peer/peer_hello.h"
#include "net/peer/peer_transport.h"

namespace capstan::net {

class Loop;

struct WhoIsThere {
  ClusterId cluster;
  std::vector<KnownMember> members;
  Mode founded_in = Mode::kCp;
  std::string responder = {};
  std::string zone = {};  // of the responder
};

class PeerAsk {
 public:
  using Done = std::move_only_function<void(std::expected<WhoIsThere, std::string>)>;

  // Asks all of `at`, again every half second, until one answers or `patience` is over. Then
  // `done`, once, within a turn: what was said, or why nothing was as a sentence. `options` says
  // who asks: mode, token and the member list by which the cluster admits the node.
  //
  // With `rows` it asks for a copy as well, and is done when all of it is here. `rows` gets it
  // piece by piece, and may say that it cannot go on. It is over, too, where nothing comes for
  // `patience`. Until then, it resumes the copy after a lost connection.
  using Rows = std::function<Status(ByteView piece)>;
  PeerAsk(Loop& loop, const PeerOptions& options, std::string name, std::vector<ListenAddress> at,
          Micros patience, Done done, Rows rows = nullptr);
  // Gives up as soon as every address has failed or refused. A host that has not accepted the
  // connection within `connect_within` has failed. Call it before the loop runs.
  void ask_only_once(Micros connect_within);
  ~PeerAsk();
  PeerAsk(const PeerAsk&) = delete;

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace capstan::net
