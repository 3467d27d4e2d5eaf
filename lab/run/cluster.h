// One cluster of real nodes on this machine: child processes of `capstan serve --lab` on free
// loopback ports, data in a scratch directory; and the questions the lab asks them over /api/v1.
// Loop thread only.
#pragma once

#include <csignal>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/util/result.h"
#include "lab/run/child_process.h"
#include "lab/run/fault_sender.h"
#include "lab/run/hosts.h"
#include "lab/run/nodes.h"
#include "net/client/http_client.h"
#include "net/http/json_api.h"
#include "net/service/handler.h"

namespace capstan::net {
class Loop;
}

namespace capstan::lab {

struct ClusterOptions {
  Mode mode = Mode::kCp;
  std::uint32_t nodes = 3;
  std::string executable;  // of capstan
  std::string directory;   // exists; each node gets one of its own in it
  // Of n1, if it is free; n2 is 100 above, and so on. Those that are taken, or 0: any.
  std::uint16_t first_port = 0;
  std::vector<std::string> serve_flags{};  // more of them, for every node
  std::string lab_token{};                 // what the nodes ask of whoever cuts them
  // What a node's command line begins with: a program that runs it. Empty: it runs by itself.
  std::function<std::vector<std::string>(std::uint32_t node)> under{};
  Hosts* hosts = nullptr;  // one a node, which outlive it; null: the loopback
  LinkLatency links = {};  // in force once count_ready() has counted every node
};

class Cluster final : public Nodes {
 public:
  Cluster(net::Loop& loop, ClusterOptions options);

  // Picks ports and starts the processes; they need a moment to be ready.
  Status start();
  // In place of start(): adds a node that already runs, or renames it.
  void attach(std::uint32_t node, const NodeAddress& address, std::string name);
  std::string name_of(std::uint32_t node) const override { return nodes_[node].name; }
  // Both, each of which shows the other on its dashboard.
  static Status start_beside(Cluster& one, Cluster& other);
  // Kills a node, if it still runs, and starts it again on what it has.
  Status restart(std::uint32_t node) override;
  ChildProcess& process(std::uint32_t node) { return *nodes_[node].process; }
  bool runs(std::uint32_t node) { return nodes_[node].process && nodes_[node].process->running(); }
  std::string data_dir(std::uint32_t node) const;
  // With the last of what it said.
  std::string trouble() override;
  void let_lead(std::uint32_t node, std::function<void(bool)> done) override;

  Mode mode() const override { return options_.mode; }
  std::uint32_t size() const override { return options_.nodes; }
  Micros now() const override;
  Ask asker() override;
  std::uint16_t port(std::uint32_t node) const { return nodes_[node].port; }

  using ReplyCallback = std::function<void(Result<net::ApiReply>)>;
  void get(std::uint32_t node, const std::string& path, ReplyCallback done);
  void post(std::uint32_t node, RequestBody body, ReplyCallback done);
  void status_json(std::uint32_t node, const TextCallback& done) override {
    status_json_of({}, node, done);
  }
  void status(std::uint32_t node, std::function<void(Result<StatusResult>)> done) override {
    status_of({}, node, std::move(done));
  }
  void books(std::uint32_t node, std::function<void(Result<BooksResult>)> done) override {
    books_of({}, node, std::move(done));
  }
  // Those that say so at /readyz. The count is 0 until every node has logged that it is ready.
  void count_ready(std::function<void(std::uint32_t)> done) override;
  void peer_bytes(std::uint32_t node, std::function<void(std::int64_t)> done) override;
  void conflicts(std::uint32_t node,
                 std::function<void(Result<std::vector<Conflict>>)> done) override {
    conflicts_of({}, node, std::move(done));
  }
  // The same of a keyspace with a group of its own, by its epoch; 0: the cluster's.
  void status_of(Epoch keyspace, std::uint32_t node,
                 std::function<void(Result<StatusResult>)> done);
  void status_json_of(Epoch keyspace, std::uint32_t node, const TextCallback& done);
  void books_of(Epoch keyspace, std::uint32_t node, std::function<void(Result<BooksResult>)> done);
  // `found` holds the pages that were already read.
  void conflicts_of(Epoch keyspace, std::uint32_t node,
                    std::function<void(Result<std::vector<Conflict>>)> done,
                    std::vector<Conflict> found = {});

  void cut(const Sides& sides, Fault fault, Micros for_micros,
           std::function<void(std::string)> done) override;
  void heal(std::function<void(std::string)> done) override;
  // Delays the links until the next heal. Requires a cluster without ClusterOptions::links.
  void delay(const LinkLatency& links, const FaultSender::Done& done);
  void pause(std::uint32_t node) override;
  void resume(std::uint32_t node) override;
  void kill(std::uint32_t node) override;
  void metrics(std::uint32_t node, net::HttpCallback done) {
    call(node, "GET", "/metrics", "", std::move(done));
  }

 private:
  struct Node : NodeAddress, ServerProcess {};
  Status reserve();  // names and ports
  std::string addresses() const;
  void call(std::uint32_t node, std::string method, std::string path, std::string body,
            net::HttpCallback done);
  void lab_all(const std::vector<net::LabCommand>& commands, const FaultSender::Done& done);
  void post_fault(std::uint32_t node, net::LabCommand command, FaultSender::Done done);

  net::Loop& loop_;
  ClusterOptions options_;
  std::unique_ptr<net::HttpClient> http_;
  std::vector<Node> nodes_;
  std::vector<std::unique_ptr<FaultSender>> faults_;  // by node
};

}  // namespace capstan::lab
