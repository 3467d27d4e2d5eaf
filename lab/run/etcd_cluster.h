// A cluster of etcd processes on this machine, for `capstan compare` and `capstan bench`.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "lab/run/child_process.h"
#include "lab/run/nodes.h"
#include "lab/run/peer_proxy.h"
#include "net/client/http_client.h"

namespace capstan::lab {

struct EtcdOptions {
  std::uint32_t nodes = 3;
  std::string directory = {};  // exists
  std::string program = {};    // empty: the etcd in PATH
  std::vector<std::string> flags = {};
  // Members connect through proxies, which cut() requires. They also use Capstan's default Raft
  // timeouts and pre-vote, so that the outages are comparable.
  bool with_faults = true;
};

class EtcdCluster final : public Nodes {
 public:
  EtcdCluster(net::Loop& loop, EtcdOptions options);

  //   errors  kNotFound   there is no etcd on the PATH
  Status start();
  std::uint16_t port(std::uint32_t node) const { return nodes_[node].port; }
  ChildProcess& process(std::uint32_t node) { return *nodes_[node].process; }

  Mode mode() const override { return Mode::kCp; }
  std::string_view label() const override { return "etcd"; }
  std::uint32_t size() const override { return options_.nodes; }
  Micros now() const override;
  Ask asker() override;
  void count_ready(std::function<void(std::uint32_t)> done) override;
  void let_lead(std::uint32_t node, std::function<void(bool)> done) override;
  void status(std::uint32_t node, std::function<void(Result<StatusResult>)> done) override;
  void books(std::uint32_t, std::function<void(Result<BooksResult>)> done) override {
    done(fail(ErrorCode::kNotFound, "etcd has no write ledger"));
  }
  void conflicts(std::uint32_t, std::function<void(Result<std::vector<Conflict>>)> done) override {
    done(fail(ErrorCode::kNotFound, "etcd has no conflict log"));
  }
  void peer_bytes(std::uint32_t, std::function<void(std::int64_t)> done) override { done(-1); }
  std::string trouble() override;
  // Both ways only: a connection that is heard one way is none.
  void cut(const Sides& sides, Fault fault, Micros for_micros,
           std::function<void(std::string)> done) override;
  void heal(std::function<void(std::string)> done) override;
  void pause(std::uint32_t node) override;
  void resume(std::uint32_t node) override;
  void kill(std::uint32_t node) override;
  Status restart(std::uint32_t node) override { return nodes_[node].restart(); }

 private:
  struct Node : ServerProcess {
    std::uint16_t port = 0;  // for clients; for peers the next
    std::unique_ptr<PeerProxy> proxy;
    std::uint64_t member_id = 0;  // 0: not told yet
  };
  void post(std::uint32_t node, const std::string& path, const std::string& body,
            net::HttpCallback done);

  net::Loop& loop_;
  const EtcdOptions options_;
  std::unique_ptr<net::HttpClient> http_;
  std::vector<Node> nodes_;
};

}  // namespace capstan::lab
