#include "tests/laws/clients.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <utility>

#include "net/resp/resp_server.h"
#include "net/resp/resp_sets.h"
#include "tests/support/fake_handler.h"

namespace capstan::laws {
namespace {

std::string encoded(const std::vector<std::string>& words) {
  std::string out = "*" + std::to_string(words.size()) + "\r\n";
  for (const std::string& word : words) {
    out += "$" + std::to_string(word.size()) + "\r\n" + word + "\r\n";
  }
  return out;
}

std::string wire_text(const Command& command) {
  if (command.wrapper == Command::Wrapper::kMulti) {
    return encoded({"multi"}) + encoded(command.words) + encoded({"exec"});
  }
  if (command.wrapper == Command::Wrapper::kNone) return encoded(command.words);
  std::vector<std::string> call{"eval", "return redis.pcall(unpack(ARGV))", "0"};
  call.insert(call.end(), command.words.begin(), command.words.end());
  return encoded(call);
}

// Commands such as SPOP then choose the same elements in every run.
void fix_random_seed(RequestBody& body) {
  auto* txn = std::get_if<TxnRequest>(&body);
  auto* data = txn != nullptr && !txn->success.empty()
                   ? std::get_if<DataRequest>(&txn->success.front().op)
                   : nullptr;
  const auto* command = data != nullptr ? net::find_resp_command(data->args.front()) : nullptr;
  if (command != nullptr && command->plan == net::plan_random) data->args.at(2) = "1";
}

// Replies can arrive after run_clients() has given up, so the callbacks hold weak pointers.
class Listener final : public net::Handler, public std::enable_shared_from_this<Listener> {
 public:
  Listener(sim::Cluster& cluster, int node, std::vector<Client> clients, ClientOptions options)
      : cluster_(cluster), node_(cluster.node(node)), options_(std::move(options)) {
    for (Client& client : clients) connections_.push_back({std::move(client)});
  }

  // Call this inside a turn of the node.
  void advance() {
    context_.now = cluster_.world.now();
    const bool ticks = context_.now >= next_tick_;
    if (ticks) next_tick_ = context_.now + 100 * kMillisecond;
    for (Connection& connection : connections_) {
      if (connection.session && ticks) connection.session->tick();
      if (connection.session) receive(connection);
      while (!connection.waits && !connection.is_done()) send(connection);
    }
  }
  bool is_done() const { return std::ranges::all_of(connections_, &Connection::is_done); }
  std::vector<Responses> take_responses() {
    std::vector<Responses> all;
    for (Connection& connection : connections_) {
      while (!connection.is_done()) connection.responses.push_back({connection.command().name});
      all.push_back(std::move(connection.responses));
    }
    return all;
  }

  Sequencing handle(Request&& request, Answer answer) override {
    fix_random_seed(request.body);
    if (options_.intercept) options_.intercept(request, answer);
    auto relay = [weak = weak_from_this(), answer = std::move(answer)](Reply&& reply) mutable {
      const auto self = weak.lock();
      if (!self) return;
      if (self->options_.reasons != nullptr && reply.outcome == Outcome::kFailed) {
        self->options_.reasons->insert(reply.reason);
      }
      answer(std::move(reply));
    };
    return machine().submit(std::move(request), std::move(relay));
  }
  void run_batch(Caller&& caller, Epoch epoch, CommandBatch& batch) override {
    const BorrowedCommand* first = batch.next();
    const auto* command = first != nullptr ? net::find_resp_command(first->args[0]) : nullptr;
    if (command != nullptr && command->plan == net::plan_random) return;  // see fix_random_seed()
    if (!options_.intercept) machine().run_batch(std::move(caller), epoch, batch);
  }
  std::optional<Refusal> denied(const Caller& caller, const RequestBody& body) override {
    return machine().denied(caller, body);
  }
  std::optional<Mode> default_mode() const override { return machine().rules().own().mode; }
  Mode mode_of(ByteView key) const override { return machine().rules().of(key).mode; }
  std::unique_ptr<WatchStream> watch(WatchOptions options) override {
    return machine().watch(std::move(options));
  }
  std::unique_ptr<BackupStream> backup(const Caller& /*caller*/,
                                       std::function<void()> /*ready*/) override {
    return nullptr;
  }
  std::string_view name_of(NodeId /*node*/) const override { return {}; }

 private:
  struct Connection {
    Client client;
    Responses responses = {};
    bool waits = false;
    std::shared_ptr<net::Session> session = {};  // of the current Redis command
    std::string received = {};

    bool is_done() const { return responses.size() == client.commands.size(); }
    const Command& command() const { return client.commands.at(responses.size()); }
  };

  node::Machine& machine() const { return *node_.machine(); }

  void send(Connection& connection) {
    const Command& command = connection.command();
    connection.waits = true;
    if (command.body) {
      Request request = sim::request_of(*command.body, {.certificate_name = options_.user});
      request.consistency = levels_;
      handle(std::move(request), [&connection, &command](const Reply& reply) {
        connection.responses.push_back(etcd_response(command, reply, connection.client.lease));
        connection.waits = false;
      });
      return;
    }
    connection.session = net::make_resp_session(context_, [] {});
    connection.session->known_as(options_.user);
    connection.session->receive(set_levels_);
    read_all(*connection.session);
    connection.session->receive(wire_text(command));
  }

  void receive(Connection& connection) const {
    connection.received += read_all(*connection.session);
    if (connection.session->requests_in_flight() > 0) return;
    connection.session.reset();
    connection.waits = false;
    const std::string bytes = std::exchange(connection.received, {});
    const Command& command = connection.command();
    if (!options_.retries_for_shares || command.name != "bounded.take" ||
        !bytes.contains("-TRYAGAIN")) {
      connection.responses.push_back(redis_response(command, bytes));
    }
  }

  static std::string read_all(net::Session& session) {
    std::string out;
    for (std::size_t before = 1; before != out.size();) {
      before = out.size();
      session.produce(out, std::size_t{64} << 10);
    }
    return out;
  }

  sim::Cluster& cluster_;
  sim::SimNode& node_;
  const ClientOptions options_;
  const Consistency levels_ = parse_consistency(options_.levels).value();
  const std::string set_levels_ = encoded({"capstan", "consistency", options_.levels});
  test::FakeHandler admin_;
  net::DoorOptions door_;
  net::DoorContext context_{*this, admin_, door_, {}};
  Micros next_tick_ = 0;
  std::vector<Connection> connections_;
};

}  // namespace

void allow_script_writes(sim::QuietCluster& world) {
  REQUIRE(world.insist(0, KeyspaceRequest{.action = KeyspaceRequest::Action::kConfigure,
                                          .rule = {.scripts = ScriptRule::kWrite}}));
  world.cluster.wait(500 * kMillisecond);
}

std::vector<Responses> run_clients(sim::Cluster& cluster, int node, std::vector<Client> clients,
                                   const ClientOptions& options) {
  constexpr Micros kStep = 5 * kMillisecond;
  auto listener = std::make_shared<Listener>(cluster, node, std::move(clients), options);
  const Micros until = cluster.world.now() + options.patience;
  while (!listener->is_done() && cluster.world.now() < until && !cluster.world.failed()) {
    cluster.node(node).post([weak = std::weak_ptr(listener)](node::Machine& /*machine*/) {
      if (const auto self = weak.lock()) self->advance();
    });
    cluster.wait(kStep);
  }
  std::vector<Responses> responses = listener->take_responses();
  // Sessions own watches, which must end inside a turn.
  cluster.node(node).post([last = std::move(listener)](node::Machine&) mutable { last.reset(); });
  cluster.wait(kStep);
  return responses;
}

}  // namespace capstan::laws
