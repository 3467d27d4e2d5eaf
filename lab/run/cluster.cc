#include "lab/run/cluster.h"

#include <algorithm>
#include <charconv>
#include <csignal>
#include <utility>

#include "net/io/uv_loop.h"
#include "node/config/addresses.h"

namespace capstan::lab {
namespace {

constexpr char kHost[] = "127.0.0.1";
// A lab's data live for seconds on whatever disk there is: small segments, and no floor of free
// space that a small machine could be below. The empty configuration file hides capstan.toml.
constexpr const char* kLabFlags[] = {"--lab", "--wal-segment-bytes=4MiB", "--free-bytes-min=64MiB",
                                     "--log-level=warn", "--config=/dev/null"};

std::string epoch_query(Epoch keyspace) { return "epoch=" + std::to_string(keyspace.value); }

net::HttpCallback decoding(Cluster::ReplyCallback done) {
  return [done = std::move(done)](Result<net::HttpResponse> response) {
    if (!response) return done(std::unexpected(response.error()));
    done(net::decode_api_reply(response->body));
  };
}

// The sum of all samples of one metric family.
std::int64_t sum_of_family(std::string_view text, const std::string& family) {
  std::int64_t sum = -1;
  for (const std::string_view line : node::split(text, '\n')) {
    if (!line.starts_with(family + '{') && !line.starts_with(family + ' ')) continue;
    const std::string_view number = line.substr(line.rfind(' ') + 1);
    double value = 0;
    std::from_chars(number.data(), number.data() + number.size(), value);
    sum = std::max<std::int64_t>(sum, 0) + static_cast<std::int64_t>(value);
  }
  return sum;
}

std::vector<net::LabCommand> link_delays(const ClusterOptions& options, std::uint32_t node) {
  constexpr Micros kWholeRun = 1000 * kLoadDurationMax;
  std::vector<net::LabCommand> commands;
  for (std::uint32_t peer = 0; peer < options.nodes; ++peer) {
    const Micros delay = options.links.between(node, peer) / 2;
    if (options.links.bits_per_second > 0 && peer != node) {
      commands.push_back({.kind = net::LabCommand::Kind::kBandwidth,
                          .to = {node_name(peer)},
                          .for_micros = kWholeRun,
                          .bits_per_second = options.links.bits_per_second,
                          .outlasts_heal = true});
    }
    if (delay == 0) continue;
    commands.push_back({.kind = net::LabCommand::Kind::kDelay,
                        .to = {node_name(peer)},
                        .delay = delay,
                        .for_micros = kWholeRun});
  }
  return commands;
}

auto gather_errors(std::uint32_t count, const FaultSender::Done& done) {
  return gather_answers<std::string>(count, [done](std::vector<std::string> errors) {
    std::erase(errors, "");
    done(errors.empty() ? "" : errors.back());
  });
}

}  // namespace

Cluster::Cluster(net::Loop& loop, ClusterOptions options)
    : loop_(loop), options_(std::move(options)), http_(net::HttpClient::create(loop)) {
  for (std::uint32_t node = 0; node < options_.nodes; ++node) {
    faults_.push_back(std::make_unique<FaultSender>(
        loop, std::bind_front(&Cluster::post_fault, this, node), link_delays(options_, node)));
  }
  if (const Micros timeout = options_.links.election_timeout(); timeout != kElectionTimeout) {
    options_.serve_flags.push_back("--election-timeout=" + flag_duration(timeout));
  }
}

Micros Cluster::now() const { return net::Loop::clock().monotonic; }

Ask Cluster::asker() { return ask_over_network(loop_, {nodes_.begin(), nodes_.end()}); }

void Cluster::attach(std::uint32_t node, const NodeAddress& address, std::string name) {
  nodes_.resize(size());
  nodes_[node] = {address, {std::move(name)}};
}

Status Cluster::reserve() {
  for (std::uint32_t i = 0; i < options_.nodes; ++i) {
    const auto wanted = static_cast<std::uint16_t>(options_.first_port + 100 * i);
    const bool as_wanted = options_.first_port != 0 && is_free_port_pair(wanted);
    Result<std::uint16_t> port = as_wanted ? wanted : free_port_pair();
    while (port && std::ranges::any_of(nodes_, [&](const Node& node) {
             return node.port + 1 >= *port && *port + 1 >= node.port;
           })) {
      port = free_port_pair();
    }
    if (!port) return std::unexpected(port.error());
    nodes_.push_back({{options_.hosts != nullptr ? Hosts::address(i) : kHost, *port},
                      {node_name(i), options_.directory + '/' + node_name(i) + ".out"}});
  }
  return {};
}

std::string Cluster::addresses() const {
  std::string out;
  for (const Node& node : nodes_)
    out += (out.empty() ? "" : ",") + node.host + ':' + std::to_string(node.port);
  return out;
}

Status Cluster::start() {
  if (nodes_.empty()) {
    if (Status ok = reserve(); !ok) return ok;
  }
  for (std::uint32_t i = 0; i < options_.nodes; ++i) {
    Node& node = nodes_[i];
    if (options_.under) node.command = options_.under(i);
    if (options_.hosts != nullptr) node.command = Hosts::under(i);
    const std::string own[] = {options_.executable,
                               "serve",
                               "--mode=" + std::string(to_text(options_.mode)),
                               "--name=" + node.name,
                               "--data-dir=" + data_dir(i),
                               "--listen=" + node.host + ':' + std::to_string(node.port),
                               "--join=" + addresses(),
                               "--lab-token=" + options_.lab_token};
    node.command.insert(node.command.end(), std::begin(own), std::end(own));
    for (const std::string_view flag : kLabFlags) {
      const auto overrides = [flag](std::string_view other) {
        return other.substr(0, other.find('=')) == flag.substr(0, flag.find('='));
      };
      if (std::ranges::none_of(options_.serve_flags, overrides)) node.command.emplace_back(flag);
    }
    node.command.insert(node.command.end(), options_.serve_flags.begin(),
                        options_.serve_flags.end());
    if (Status ok = restart(i); !ok) return ok;
  }
  return {};
}

Status Cluster::start_beside(Cluster& one, Cluster& other) {
  for (Cluster* each : {&one, &other}) {
    if (Status ok = each->reserve(); !ok) return ok;
  }
  one.options_.serve_flags.push_back("--beside=" + other.addresses());
  other.options_.serve_flags.push_back("--beside=" + one.addresses());
  if (Status ok = one.start(); !ok) return ok;
  return other.start();
}

Status Cluster::restart(std::uint32_t node) {
  if (Status ok = nodes_[node].restart(); !ok) return ok;
  faults_[node]->runs_again();
  return {};
}

std::string Cluster::data_dir(std::uint32_t node) const {
  return options_.directory + '/' + nodes_[node].name;
}

std::string Cluster::trouble() {
  for (Node& node : nodes_) {
    if (std::string ending = node.trouble(); !ending.empty()) return ending;
  }
  for (const auto& sender : faults_) {
    if (!sender->failure().empty()) return sender->failure();
  }
  return "";
}

void Cluster::call(std::uint32_t node, std::string method, std::string path, std::string body,
                   net::HttpCallback done) {
  http_->call(nodes_[node].call(std::move(method), std::move(path), std::move(body), 2 * kSecond),
              std::move(done));
}

void Cluster::get(std::uint32_t node, const std::string& path, ReplyCallback done) {
  call(node, "GET", path, "", decoding(std::move(done)));
}

void Cluster::post(std::uint32_t node, RequestBody body, ReplyCallback done) {
  Request request;
  request.body = std::move(body);
  call(node, "POST", "/api/v1/kv", net::encode_api_request(request), decoding(std::move(done)));
}

void Cluster::status_json_of(Epoch keyspace, std::uint32_t node, const TextCallback& done) {
  call(node, "GET", "/api/v1/status?" + epoch_query(keyspace), "",
       [done](Result<net::HttpResponse> response) { done(response ? response->body : ""); });
}

void Cluster::status_of(Epoch keyspace, std::uint32_t node,
                        std::function<void(Result<StatusResult>)> done) {
  get(node, "/api/v1/status?" + epoch_query(keyspace),
      [done = std::move(done)](Result<net::ApiReply> reply) {
        if (!reply) return done(std::unexpected(reply.error()));
        auto* status = status_in(reply->reply.body);
        if (status == nullptr) return done(fail(ErrorCode::kMalformed, "invalid status response"));
        done(std::move(*status));
      });
}

void Cluster::books_of(Epoch keyspace, std::uint32_t node,
                       std::function<void(Result<BooksResult>)> done) {
  get(node, "/api/v1/books?" + epoch_query(keyspace),
      [done = std::move(done)](Result<net::ApiReply> reply) {
        if (!reply) return done(std::unexpected(reply.error()));
        auto* books = std::get_if<BooksResult>(&reply->reply.body);
        if (books == nullptr)
          return done(fail(ErrorCode::kMalformed, "invalid write ledger response"));
        done(std::move(*books));
      });
}

void Cluster::count_ready(std::function<void(std::uint32_t)> done) {
  for (const Node& node : nodes_) {
    if (!node.output.empty() && !file_text(node.output).contains(" ready: ")) return done(0);
  }
  const auto count = ready_counter(options_.nodes, std::move(done));
  for (std::uint32_t node = 0; node < options_.nodes; ++node) {
    call(node, "GET", "/readyz", "", [this, node, count](Result<net::HttpResponse> response) {
      count(node, response && response->status == 200 && faults_[node]->settle());
    });
  }
}

void Cluster::peer_bytes(std::uint32_t node, std::function<void(std::int64_t)> done) {
  metrics(node, [done = std::move(done)](Result<net::HttpResponse> response) {
    done(response ? sum_of_family(response->body, "capstan_peer_bytes_total") : -1);
  });
}

void Cluster::conflicts_of(Epoch keyspace, std::uint32_t node,
                           std::function<void(Result<std::vector<Conflict>>)> done,
                           std::vector<Conflict> found) {
  const std::string after = std::to_string(found.empty() ? 0 : found.back().number);
  get(node, "/api/v1/conflicts?limit=1000&after=" + after + "&" + epoch_query(keyspace),
      [this, keyspace, node, found = std::move(found),
       done = std::move(done)](Result<net::ApiReply> reply) mutable {
        if (!reply) return done(std::unexpected(reply.error()));
        auto* page = std::get_if<ConflictsResult>(&reply->reply.body);
        if (page == nullptr)
          return done(fail(ErrorCode::kMalformed, "invalid conflict log response"));
        if (page->conflicts.empty()) return done(std::move(found));
        std::ranges::move(page->conflicts, std::back_inserter(found));
        conflicts_of(keyspace, node, done, std::move(found));
      });
}

void Cluster::lab_all(const std::vector<net::LabCommand>& commands, const FaultSender::Done& done) {
  const auto confirm = gather_errors(size(), done);
  for (std::uint32_t node = 0; node < size(); ++node) {
    faults_[node]->send(commands[node], std::bind_front(confirm, node));
  }
}

void Cluster::post_fault(std::uint32_t node, net::LabCommand command, FaultSender::Done done) {
  command.token = options_.lab_token;
  call(node, "POST", "/api/v1/lab", net::encode_api_lab_command(command),
       [done = std::move(done), node](Result<net::HttpResponse> response) {
         const std::string failed = node_name(node) + ": fault injection failed: ";
         if (!response) return done(failed + response.error().context);
         const Result<net::LabReply> reply = net::decode_api_lab_reply(response->body);
         if (!reply) return done(failed + reply.error().context);
         done(reply->outcome == Outcome::kOk ? "" : failed + reply->detail);
       });
}

void Cluster::delay(const LinkLatency& links, const FaultSender::Done& done) {
  ClusterOptions delayed = options_;
  delayed.links = links;
  std::vector<std::pair<std::uint32_t, net::LabCommand>> commands;
  for (std::uint32_t node = 0; node < size(); ++node) {
    for (const net::LabCommand& one : link_delays(delayed, node)) commands.emplace_back(node, one);
  }
  if (commands.empty()) return done("");
  const auto confirm = gather_errors(static_cast<std::uint32_t>(commands.size()), done);
  for (std::uint32_t i = 0; const auto& [node, command] : commands)
    post_fault(node, command, std::bind_front(confirm, i++));
}

void Cluster::pause(std::uint32_t node) {
  nodes_[node].process->signal(SIGSTOP);
  faults_[node]->paused();
}

void Cluster::resume(std::uint32_t node) {
  nodes_[node].process->signal(SIGCONT);
  faults_[node]->runs_again();
}

void Cluster::kill(std::uint32_t node) {
  nodes_[node].process->signal(SIGKILL);
  faults_[node]->killed();
}

void Cluster::let_lead(std::uint32_t node, std::function<void(bool)> done) {
  status(node, [this, done = std::move(done)](Result<StatusResult> status) {
    if (!status || status->leader_name.empty()) return done(false);
    if (status->leader == status->id) return done(true);
    const auto leader = std::ranges::find(nodes_, status->leader_name, &Node::name);
    if (leader == nodes_.end()) return done(false);
    post(static_cast<std::uint32_t>(leader - nodes_.begin()), MoveLeaderRequest{status->id},
         [done](const Result<net::ApiReply>&) { done(false); });
  });
}

void Cluster::cut(const Sides& sides, Fault fault, Micros for_micros,
                  std::function<void(std::string)> done) {
  const bool in = fault != Fault::kMute, out = fault != Fault::kDeaf;
  std::vector<Hosts::Drop> drops;
  std::vector<net::LabCommand> commands(size());
  for (std::uint32_t node = 0; node < size(); ++node) {
    const bool affected = side_of(sides, node) == 0;
    net::LabCommand& command = commands[node];
    command.kind = net::LabCommand::Kind::kDrop;
    command.for_micros = for_micros;
    if (fault == Fault::kSlowDisk) {
      command.kind = net::LabCommand::Kind::kDisk;
      if (affected) command.delay = kSlowDisk;
    } else if (fault == Fault::kHole) {
      command.kind = net::LabCommand::Kind::kLoss;
      command.loss_percent = 100;
      command.above_bytes = kHoleBytes;
    }
    // Both sides get the rules of a symmetric fault, because either may send first.
    for (std::uint32_t peer = 0; (affected || (in && out)) && peer < size(); ++peer) {
      if (!parts(sides, fault, node, peer)) continue;
      command.to.push_back(nodes_[peer].name);
      command.drops.push_back({.peer = nodes_[peer].name, .in = in, .out = out});
      drops.push_back({node, peer, in, out, fault == Fault::kHole ? kHoleBytes : 0});
    }
  }
  if (options_.hosts == nullptr || fault == Fault::kSlowDisk) return lab_all(commands, done);
  options_.hosts->drop(drops, std::move(done));
}

void Cluster::heal(std::function<void(std::string)> done) {
  const auto heal_nodes = [this, done = std::move(done)](const std::string& failure) {
    if (!failure.empty()) return done(failure);
    lab_all(std::vector<net::LabCommand>(size(), {.kind = net::LabCommand::Kind::kHeal}), done);
  };
  options_.hosts == nullptr ? heal_nodes("") : options_.hosts->heal(heal_nodes);
}

}  // namespace capstan::lab
