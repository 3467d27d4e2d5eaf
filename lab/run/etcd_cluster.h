// Real etcd nodes on this machine, as a comparison needs them beside ours: the same clients, the
// same cut, by proxies between its members. They use Capstan's default Raft timeouts and pre-vote.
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

class EtcdCluster final : public Nodes {
 public:
  // `directory` exists.
  EtcdCluster(net::Loop& loop, std::uint32_t nodes, std::string directory);

  //   errors  kNotFound   there is no etcd on the PATH
  Status start();

  Mode mode() const override { return Mode::kCp; }
  std::string_view label() const override { return "etcd"; }
  std::uint32_t size() const override { return size_; }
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
  Status restart(std::uint32_t node) override;

 private:
  struct Node {
    std::string name;
    std::uint16_t port = 0;  // for clients; for peers the next
    std::unique_ptr<PeerProxy> proxy;
    std::vector<std::string> command;
    std::string output;
    std::unique_ptr<ChildProcess> process;
    std::uint64_t member_id = 0;  // 0: not told yet
  };
  void post(std::uint32_t node, const std::string& path, const std::string& body,
            net::HttpCallback done);

  net::Loop& loop_;
  const std::uint32_t size_;
  const std::string directory_;
  std::unique_ptr<net::HttpClient> http_;
  std::vector<Node> nodes_;
};

}  // namespace capstan::lab
