#include "node/startup/start_plan.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "core/util/check.h"
#include "node/config/terminal.h"

namespace capstan::node {
namespace {

std::optional<std::string> name_taken(const ServeConfig& config,
                                      const std::vector<ConfiguredMember>& members) {
  for (const ConfiguredMember& member : members) {
    if (member.name != config.name || is_own_address(config, member.peer)) continue;
    return "the cluster already has a member named " + config.name + " at " + to_text(member.peer) +
           "; give this node a unique --name";
  }
  return std::nullopt;
}

std::optional<std::string> other_kind(const ServeConfig& config,
                                      const std::vector<ConfiguredMember>& members) {
  const auto flagged = std::ranges::find(config.members, true, &ConfiguredMember::witness);
  if (flagged == config.members.end() || !is_own_address(config, flagged->peer))
    return std::nullopt;
  for (const ConfiguredMember& member : members) {
    if (!is_own_address(config, member.peer) || member.witness) continue;
    return "the cluster lists " + config.name +
           " as a data member. Start it without --witness, or remove it and add it again: capstan "
           "members add " +
           to_text(member.peer) + " --as-witness";
  }
  return std::nullopt;
}

std::optional<std::string> other_mode(const ServeConfig& config, Mode of_cluster) {
  if (of_cluster == config.mode) return std::nullopt;
  return config.name + " was started with --mode=" + std::string(to_text(config.mode)) +
         ", but the cluster uses --mode=" + std::string(to_text(of_cluster)) +
         ". All nodes must use the same --mode. To set the mode of a key prefix, use capstan "
         "keyspace create";
}

std::optional<std::string> join_obstacle(const ServeConfig& config, const ClusterAnswer& answer) {
  const std::optional<std::string> taken = name_taken(config, answer.members);
  return taken ? taken : other_kind(config, answer.members);
}

std::vector<std::string> sorted_member_names(const std::vector<ConfiguredMember>& members) {
  std::vector<std::string> names(members.size());
  std::ranges::transform(members, names.begin(), &ConfiguredMember::name);
  std::ranges::sort(names);
  return names;
}

class StartPlanner {
 public:
  StartPlanner(const NodeFiles& found, const ServeConfig& flags, const StartAnswers& answers)
      : found_(found), answers_(answers), plan_{flags} {}

  StartDecision decide() {
    if (Stop stop = find_cluster()) return *std::move(stop);
    plan_.listed = config_.members;
    plan_.address = plan_.bootstrap.address = own_entry().peer;
    plan_.announces_address = config_.mode == Mode::kAp && config_.peer_address_given;
    plan_.bootstrap.joined = config_.joins;
    // Opening the store refuses another name.
    if (found_.identity && found_.identity->member && found_.identity->name == config_.name) {
      resume(*found_.identity);
    }
    return std::move(plan_);
  }

 private:
  using enum StartQuestion::Kind;
  using Stop = std::optional<StartDecision>;  // a question or a refusal

  const StartAnswer* answer_to(StartQuestion::Kind kind) const {
    const auto answer = answers_.find(kind);
    return answer != answers_.end() ? &answer->second : nullptr;
  }
  StartQuestion ask_peers(bool retries) const {
    return {kPeers, other_members(config_), config_.self, retries, {}, !found_.identity};
  }
  ConfiguredMember& own_entry() {
    const auto self = std::ranges::find(config_.members, config_.name, &ConfiguredMember::name);
    CAPSTAN_ASSERT(self != config_.members.end());
    return *self;
  }
  const ConfiguredMember* own_entry_in(const ClusterAnswer& answer) const {
    const auto self = std::ranges::find_if(answer.members, [this](const ConfiguredMember& member) {
      return is_own_address(config_, member.peer);
    });
    return self != answer.members.end() ? &*self : nullptr;
  }

  // Returns false if the cluster does not list this node's address.
  bool join(const ClusterAnswer& answer) {
    const ConfiguredMember* listed = own_entry_in(answer);
    if (listed == nullptr) return false;
    config_.joins = true;
    config_.cluster = answer.cluster;
    config_.self = listed->id;
    config_.members = answer.members;
    config_.joined_through = answer.answered_by;
    const auto self = std::ranges::find(config_.members, config_.self, &ConfiguredMember::id);
    self->name = config_.name;
    self->client_urls = config_.advertise_client;
    if (!answer.has_switched) config_.mode = answer.mode;
    return true;
  }

  Stop find_cluster() {
    if (found_.identity) return choose_mode(found_.identity->mode);
    if (config_.joins) return config_.join_through.empty() ? join_by_peers() : join_by_clients();
    return config_.members.size() == 1 ? rejoin_if_dialled() : rejoin_if_listed();
  }

  // The node may have been down during a switch. A member answers a node of the other mode only if
  // the default keyspace has switched. Otherwise opening the store fails.
  Stop choose_mode(Mode stored) {
    if (found_.has_switched) config_.mode = stored;
    if (config_.mode == stored || other_members(config_).empty()) return {};
    const StartAnswer* answer = answer_to(kPeers);
    if (answer == nullptr) return ask_peers(false);
    if (*answer && (*answer)->mode == stored) config_.mode = stored;
    return {};
  }

  // Cluster and member IDs derive from the first member list. A member that lost its disk may have
  // a newer list, so it takes its IDs from a running cluster that lists its name and address.
  Stop rejoin_if_listed() {
    const StartAnswer* answer = answer_to(kPeers);
    if (answer == nullptr) return ask_peers(false);
    if (!*answer) return {};
    const ClusterAnswer& cluster = **answer;
    for (const ConfiguredMember& member : other_members(config_)) {
      if (member.name == cluster.responder) plan_.holder = member.id;
    }
    if (join_obstacle(config_, cluster)) return {};
    const ConfiguredMember* self = own_entry_in(cluster);
    if (self == nullptr || (self->name != config_.name && !self->name.empty())) return {};
    config_.mode = cluster.mode;
    if (cluster.cluster == config_.cluster && self->id == config_.self) return {};
    join(cluster);
    plan_.log.push_back(
        {Level::kInfo, "rejoining",
         config_.name + " has no data and is a member of a running cluster; joining that cluster"});
    return {};
  }

  // The first member of a cluster that grew from one node lists no peer to ask. If it has lost its
  // disk, the other members are dialling it.
  Stop rejoin_if_dialled() {
    const StartAnswer* dialled = answer_to(kDialler);
    if (dialled == nullptr) return StartQuestion{kDialler};
    if (!*dialled) return {};
    const ConfiguredMember& dialler = (*dialled)->members.at(0);
    const bool same_mode = (*dialled)->mode == config_.mode;  // otherwise a refusal is final
    const StartAnswer* answer = answer_to(kPeers);
    if (answer == nullptr) return StartQuestion{kPeers, {dialler}, {}, same_mode};
    const std::string expected = config_.name + " has no data, but " + dialler.name + " at " +
                                 to_text(dialler.peer.shortened(config_.usual_peer_tls)) +
                                 " expects it as a member of a running cluster. ";
    if (!*answer && !same_mode) return {};
    if (!*answer) return StartRefusal{expected + "Joining failed: " + answer->error()};
    const std::vector<ConfiguredMember>& members = (*answer)->members;
    const auto self = std::ranges::find(members, config_.name, &ConfiguredMember::name);
    if (self == members.end()) return {};
    if (!is_own_address(config_, self->peer)) {
      return StartRefusal{expected + "To rejoin, advertise the peer address " +
                          to_text(self->peer) +
                          ". To create a new cluster, use another --initial-cluster-token."};
    }
    join(**answer);
    plan_.log.push_back({Level::kInfo, "rejoining", expected + "Joining that cluster"});
    return {};
  }

  StartRefusal not_listed(const ClusterAnswer& answer) const {
    const std::string known = separated_by(
        ", ", answer.members,
        [](const ConfiguredMember& member) { return member.name + " at " + to_text(member.peer); });
    return {"the cluster does not know the peer address of " + config_.name + "; its members are " +
            known + ". Add this node first: etcdctl member add " + config_.name +
            " --peer-urls=URL, or capstan members add HOST:PORT."};
  }

  Stop join_by_peers() {
    const StartAnswer* answer = answer_to(kPeers);
    if (answer == nullptr) return ask_peers(true);
    if (!*answer) {
      return StartRefusal{"cannot fetch the membership from any node in --initial-cluster: " +
                          answer->error() + ". Check that at least one is running."};
    }
    if (const auto obstacle = join_obstacle(config_, **answer)) return StartRefusal{*obstacle};
    if (!join(**answer)) return not_listed(**answer);
    return {};
  }

  Stop join_by_clients() {
    const StartAnswer* added = answer_to(kAddMember);
    const StartAnswer* answer = added != nullptr ? added : answer_to(kListMembers);
    if (answer == nullptr) return StartQuestion{kListMembers};
    if (!*answer) return StartRefusal{answer->error()};
    const ClusterAnswer& cluster = **answer;
    if (const auto other = other_mode(config_, cluster.mode); other && !cluster.has_switched) {
      return StartRefusal{*other};
    }
    if (const auto obstacle = join_obstacle(config_, cluster)) return StartRefusal{*obstacle};
    if (!join(cluster)) {
      if (added != nullptr) return not_listed(cluster);
      return StartQuestion{
          .kind = kAddMember, .members = cluster.members, .cluster = cluster.cluster};
    }
    if (!cluster.has_switched) return {};
    const StartAnswer* peers = answer_to(kPeers);
    if (peers == nullptr) return ask_peers(true);
    if (!*peers) return StartRefusal{"cannot reach the peer port of a member: " + peers->error()};
    config_.mode = (*peers)->mode;
    return {};
  }

  void resume(const Identity& identity) {
    bool differs = identity.token_hash != config_.token_hash();
    config_.stored_token_hash = identity.token_hash;
    const Result<BootstrapRecord>& record = found_.bootstrap;
    if (record && record->cluster == identity.cluster && record->self == identity.member) {
      differs = differs || config_.joins != record->joined ||
                (config_.join_through.empty() &&
                 sorted_member_names(plan_.listed) != sorted_member_names(record->members));
      apply(*record);
    } else {
      plan_.knows_first_members = config_.cluster == identity.cluster;
      plan_.bootstrap.accepted = config_.mode == Mode::kAp;
    }
    config_.self = own_entry().id = identity.member;
    if (!record && record.error().code != ErrorCode::kNotFound) {
      plan_.log.push_back(
          {Level::kWarn, "bootstrap_unreadable", record.error().context + "; rewriting the file"});
    }
    if (!differs && plan_.knows_first_members) return;
    plan_.log.push_back(
        {differs ? Level::kWarn : Level::kInfo, "bootstrap_ignored",
         "using the membership and token stored in " + config_.data_dir +
             "; --join, --witness and the --initial-cluster flags apply only to the first start"});
  }

  void apply(const BootstrapRecord& record) {
    plan_.bootstrap = record;
    plan_.bootstrap_is_stored = record.accepted;
    PeerUrls& address = plan_.address;
    const bool implied = !config_.peer_address_given && address.port == record.address.port;
    const bool unchanged = record.address.shortened(config_.usual_peer_tls) == address;
    if (implied || unchanged || any_address(address.host)) address = record.address;
    plan_.announces_address = address != record.address;
    config_.cluster = record.cluster;
    config_.self = record.self;
    config_.joins = record.joined;
    config_.members = record.members;
    for (ConfiguredMember& member : config_.members) {
      if (member.id == config_.self) member.client_urls = config_.advertise_client;
      // Until the cluster has formed, a restart can correct a mistyped address.
      const auto given = std::ranges::find(plan_.listed, member.name, &ConfiguredMember::name);
      if (record.accepted || given == plan_.listed.end()) continue;
      member.peer = member.id == config_.self ? address : given->peer;
      member.client_urls = given->client_urls;
    }
  }

  const NodeFiles& found_;
  const StartAnswers& answers_;
  StartPlan plan_;
  ServeConfig& config_ = plan_.config;
};

}  // namespace

StartDecision plan_start(const NodeFiles& found, const ServeConfig& flags,
                         const StartAnswers& answers) {
  if (auto conversion = plan_mode_conversion(found, flags.data_dir)) return *std::move(conversion);
  StartDecision decision = StartPlanner(found, flags, answers).decide();
  const auto* plan = std::get_if<StartPlan>(&decision);
  CAPSTAN_ASSERT(plan == nullptr || found.identity || !flags.joins || plan->config.joins);  // P2
  const auto* question = std::get_if<StartQuestion>(&decision);
  CAPSTAN_ASSERT(question == nullptr || !answers.contains(question->kind));  // P4
  return decision;
}

bool lists_initial_members(const ServeConfig& config) {
  const auto has_initial_id = [&](const ConfiguredMember& member) {
    return member.id == member_id(config.token, member.name);
  };
  return config.cluster == initial_cluster_id(config) &&
         std::ranges::all_of(config.members, has_initial_id);
}

bool is_own_address(const ServeConfig& config, const PeerUrls& peer) {
  const auto self = std::ranges::find(config.members, config.name, &ConfiguredMember::name);
  return self->peer.overlaps(peer);
}

std::vector<ConfiguredMember> other_members(const ServeConfig& config) {
  std::vector<ConfiguredMember> others = config.members;
  std::erase_if(others, [&](const auto& member) { return is_own_address(config, member.peer); });
  return others;
}

}  // namespace capstan::node
