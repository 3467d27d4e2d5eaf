#include "lab/run/etcd_cluster.h"

#include <algorithm>
#include <charconv>
#include <csignal>
#include <nlohmann/json.hpp>
#include <utility>

#include "core/util/check.h"
#include "core/util/json_depth.h"
#include "core/util/limits.h"
#include "net/io/uv_loop.h"

namespace capstan::lab {
namespace {

// etcd writes numbers of 64 bits as texts.
std::uint64_t number_at(const nlohmann::json& json, const char* field) {
  const std::string text = json.value(field, "0");
  std::uint64_t number = 0;
  std::from_chars(text.data(), text.data() + text.size(), number);
  return number;
}

std::string loopback(std::uint16_t port) { return "http://127.0.0.1:" + std::to_string(port); }

}  // namespace

EtcdCluster::EtcdCluster(net::Loop& loop, EtcdOptions options)
    : loop_(loop), options_(std::move(options)), http_(net::HttpClient::create(loop)) {}

Status EtcdCluster::start() {
  const std::string program = options_.program.empty() ? program_on_path("etcd") : options_.program;
  if (program.empty()) {
    return fail(ErrorCode::kNotFound,
                "etcd was not found in PATH; on Debian, install the etcd-server package");
  }
  std::string members;
  for (std::uint32_t i = 0; i < size(); ++i) {
    const Result<std::uint16_t> port = free_port_pair();
    if (!port) return std::unexpected(port.error());
    Node& node = nodes_.emplace_back();
    node.name = node_name(i);
    node.port = *port;
    node.output = options_.directory + '/' + node.name + ".out";
    const auto peer_port = static_cast<std::uint16_t>(*port + 1);
    if (options_.with_faults) {
      Result<std::unique_ptr<PeerProxy>> proxy = PeerProxy::open(loop_, peer_port);
      if (!proxy) return std::unexpected(proxy.error());
      node.proxy = std::move(*proxy);
    }
    const std::string advertised = loopback(node.proxy ? node.proxy->port() : peer_port);
    members += (i > 0 ? "," : "") + node.name + '=' + advertised;
    node.command = {program,
                    "--name=" + node.name,
                    "--data-dir=" + options_.directory + '/' + node.name,
                    "--listen-client-urls=" + loopback(*port),
                    "--advertise-client-urls=" + loopback(*port),
                    "--listen-peer-urls=" + loopback(peer_port),
                    "--initial-advertise-peer-urls=" + advertised};
  }
  std::vector<std::string> flags = options_.flags;
  flags.push_back("--initial-cluster=" + members);
  if (options_.with_faults) {
    flags.push_back("--heartbeat-interval=" + std::to_string(kHeartbeatInterval / kMillisecond));
    flags.push_back("--election-timeout=" + std::to_string(kElectionTimeout / kMillisecond));
    flags.emplace_back("--pre-vote=true");
  }
  for (Node& node : nodes_) {
    node.command.insert(node.command.end(), flags.begin(), flags.end());
    if (Status started = node.restart(); !started) return started;
  }
  return {};
}

Micros EtcdCluster::now() const { return net::Loop::clock().monotonic; }

Ask EtcdCluster::asker() {
  std::vector<NodeAddress> nodes;
  for (const Node& node : nodes_) nodes.push_back({"127.0.0.1", node.port});
  return ask_over_network(loop_, std::move(nodes));
}

void EtcdCluster::post(std::uint32_t node, const std::string& path, const std::string& body,
                       net::HttpCallback done) {
  const NodeAddress address{"127.0.0.1", port(node)};
  http_->call(address.call("POST", path, body, 2 * kSecond), std::move(done));
}

void EtcdCluster::status(std::uint32_t node, std::function<void(Result<StatusResult>)> done) {
  post(node, "/v3/maintenance/status", "{}",
       [this, node, done = std::move(done)](Result<net::HttpResponse> response) {
         if (!response) return done(std::unexpected(response.error()));
         const auto json = nlohmann::json::parse(depth_limited(response->body), nullptr, false);
         if (!json.is_object() || !json.contains("header")) {
           return done(fail(ErrorCode::kMalformed, "invalid status response"));
         }
         nodes_[node].member_id = number_at(json["header"], "member_id");
         StatusResult status;
         status.id = {nodes_[node].member_id};
         status.leader = {number_at(json, "leader")};
         status.term = number_at(json, "raftTerm");
         for (const Node& other : nodes_) {
           if (status.leader && other.member_id == status.leader.value) {
             status.leader_name = other.name;
           }
         }
         done(std::move(status));
       });
}

void EtcdCluster::count_ready(std::function<void(std::uint32_t)> done) {
  const auto count = ready_counter(size(), std::move(done));
  for (std::uint32_t node = 0; node < size(); ++node) {
    status(node, [count, node](Result<StatusResult> status) {
      // Once all have told their ids.
      count(node, status && !status->leader_name.empty());
    });
  }
}

void EtcdCluster::let_lead(std::uint32_t node, std::function<void(bool)> done) {
  status(node, [this, done = std::move(done)](Result<StatusResult> status) {
    if (!status || status->leader_name.empty()) return done(false);
    if (status->leader == status->id) return done(true);
    const auto leader = std::ranges::find(nodes_, status->leader.value, &Node::member_id);
    post(static_cast<std::uint32_t>(leader - nodes_.begin()), "/v3/maintenance/transfer-leadership",
         nlohmann::json{{"targetID", std::to_string(status->id.value)}}.dump(),
         [done](Result<net::HttpResponse>) { done(false); });
  });
}

std::string EtcdCluster::trouble() {
  for (Node& node : nodes_) {
    if (std::string ending = node.trouble(); !ending.empty()) return ending;
  }
  return "";
}

void EtcdCluster::cut(const Sides& sides, Fault, Micros, std::function<void(std::string)> done) {
  CAPSTAN_ASSERT(options_.with_faults);
  for (std::uint32_t to = 0; to < size(); ++to) {
    nodes_[to].proxy->hold([this, sides, to](const std::string& id) {
      std::uint64_t number = 0;
      std::from_chars(id.data(), id.data() + id.size(), number, 16);
      const auto from = std::ranges::find(nodes_, number, &Node::member_id);
      return from == nodes_.end() ||
             side_of(sides, static_cast<std::uint32_t>(from - nodes_.begin())) !=
                 side_of(sides, to);
    });
  }
  done("");
}

void EtcdCluster::heal(std::function<void(std::string)> done) {
  for (Node& node : nodes_) node.proxy->hold([](const std::string&) { return false; });
  done("");
}

void EtcdCluster::pause(std::uint32_t node) { nodes_[node].process->signal(SIGSTOP); }
void EtcdCluster::resume(std::uint32_t node) { nodes_[node].process->signal(SIGCONT); }
void EtcdCluster::kill(std::uint32_t node) { nodes_[node].process->signal(SIGKILL); }

}  // namespace capstan::lab
