// What people see of a cluster, and of one beside it: every node as it says it is, asked five times
// a second while somebody looks, and not at all while nobody does. Nodes are asked at the port of
// their clients, which a partition between nodes leaves alone where they share a machine; where it
// does not, the picture is what this node can see, and says so. Loop thread only.
//
// The AP keyspaces of a cluster that stands by itself are seen apart from its other keys, each as
// a group of the same nodes.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "core/api/keyspace.h"
#include "net/client/http_client.h"
#include "net/io/uv_timer.h"
#include "net/service/handler.h"
#include "node/config/addresses.h"

namespace capstan::node {

struct ServeConfig;

class Overview {
 public:
  // `self` answers for this node, and `rules` are those it knows.
  using Rules = std::function<const KeyspaceRules&()>;
  Overview(net::Loop& loop, net::Handler& self, const ServeConfig& config, Rules rules);

  // {"at":MS,"lab":BOOL,"token":BOOL,"groups":[{"mode":"cp","nodes":[{"name":"n1","address":A,
  //   "silent_ms":N,"reply":{of /api/v1/status, or null}}]}]}
  // A group of a keyspace has "keyspace":PREFIX,"epoch":N, too.
  std::unique_ptr<net::PictureStream> look(std::function<void()> ready);
  void ask(net::OtherCall call, net::OtherAnswer answer);
  // As `capstan heal-report --json`, of these keyspaces. One at a time; others are told to come
  // back.
  void heal_report(std::string token, std::vector<PeerStatus> members, std::vector<Epoch> keyspaces,
                   net::OtherAnswer answer);

 private:
  struct Seen {
    std::string name = {};  // empty: nobody has said yet
    std::optional<Endpoint> at = {};
    bool self = false;
    bool asked = false;
    std::string reply = {};  // its last
    Micros heard = 0;
  };
  struct Group {
    std::string mode;
    std::vector<std::shared_ptr<Seen>> nodes;
    std::string keyspace = {};  // its prefix
    Epoch epoch = {};           // that nodes are asked for; 0: all they have
    Micros polled = 0;
  };
  // What all who look share; it outlives whichever goes first.
  struct Latest {
    std::uint64_t number = 0;
    std::string picture;
    std::string public_picture;  // without keyspaces
    std::list<std::function<void()>> viewers;
  };
  class Look;

  std::shared_ptr<Group> group_with_self(Mode mode) const;
  void follow_keyspaces();
  void ask_all();
  void ask_status(const Seen& seen, Epoch epoch, std::function<void(std::string)> done);
  void heard(Group& group, Seen& seen, std::string json);
  void publish();
  std::string picture(bool with_keyspaces) const;
  net::HttpCall call_to(const Endpoint& at, const Caller& caller) const;
  void relay(const Endpoint& to, net::OtherCall call, net::OtherAnswer answer);

  net::Loop& loop_;
  net::Handler& self_;
  const ServeConfig& config_;
  const Rules rules_;
  std::vector<std::shared_ptr<Group>> groups_;
  std::unique_ptr<net::HttpClient> http_;
  net::Timer timer_;
  std::size_t waiting_ = 0;
  std::size_t next_group_ = 0;  // to poll
  bool unpublished_ = false;    // every group has been polled since the last snapshot
  std::size_t relays_ = 0;
  std::size_t relay_bytes_ = 0;
  std::shared_ptr<Latest> latest_ = std::make_shared<Latest>();
  std::shared_ptr<bool> reporting_ = std::make_shared<bool>(false);
  std::jthread reporter_;  // asks and waits, which the loop must not
};

}  // namespace capstan::node
