#include "node/startup/start.h"

#include <algorithm>
#include <utility>

#include "ap/engine/engine.h"
#include "ap/gossip/members.h"
#include "cp/engine/engine.h"
#include "node/startup/state_file.h"

namespace capstan::node {
namespace {

DataDirOptions options_in_mode(const ServeConfig& config, Mode mode) {
  return {.path = config.data_dir,
          .want = {mode, config.cluster, config.name, config.list_text, config.self,
                   config.token_hash(), config.max_cluster_version},
          .segment_bytes = config.wal_segment_bytes,
          .refills = config.joins || config.members.size() > (mode == Mode::kCp ? 2 : 1),
          .serves = true};
}

// False if the engine has taken its members from the flags.
bool stores_membership(const Machine& machine, const std::vector<ConfiguredMember>& listed) {
  const cp::Engine* log = machine.cp_engine();
  if (log == nullptr) return machine.ap_engine()->members().kept();
  if (log->checkpointed()) return true;
  const cp::Raft& raft = log->raft();
  const auto is_listed = [&](const Member& member) {
    return std::ranges::count(listed, member.name, &ConfiguredMember::name) > 0;
  };
  return raft.config_index() && (raft.config_index() <= raft.commit() ||
                                 std::ranges::all_of(raft.config().members, is_listed));
}

std::vector<ConfiguredMember> stored_members(const ServeConfig& config, const Machine& machine) {
  std::vector<ConfiguredMember> members{
      *std::ranges::find(config.members, config.self, &ConfiguredMember::id)};
  for (const Member& each : machine.members()) {
    const std::optional<PeerUrls> at = peer_urls_of(each.peer);
    // This node keeps its position, and is recorded even if it was removed.
    if (each.id == config.self) std::ranges::rotate(members, members.begin() + 1);
    if (each.id == config.self || !at) continue;
    members.push_back({each.id, each.name, *at, each.client_urls, each.witness});
  }
  return members;
}

StartAddresses start_addresses(const StartPlan& plan) {
  StartAddresses addresses{.own = {to_text(plan.address)}};
  for (const ConfiguredMember& member : plan.config.members) {
    addresses.first.push_back({member.id, to_text(member.peer)});
    const auto given = std::ranges::find(plan.listed, member.name, &ConfiguredMember::name);
    if (given == plan.listed.end() || member.name.empty()) continue;
    addresses.flagged.push_back({member.id, to_text(given->peer)});
  }
  return addresses;
}

}  // namespace

Result<StartPlan> prepare_start(FileSystem& files, ServeConfig flags, const AskCluster& ask) {
  StartAnswers answers;
  std::unique_ptr<FileLock> lock;
  for (;;) {
    const Result<NodeFiles> found = read_node_files(files, flags.data_dir);
    if (!found) return std::unexpected(found.error());
    StartDecision decision = plan_start(*found, flags, answers);
    if (auto* plan = std::get_if<StartPlan>(&decision)) {
      for (const StartPlan::LogLine& line : plan->log) trace(line.level, line.event, line.text);
      return std::move(*plan);
    }
    if (const auto* refusal = std::get_if<StartRefusal>(&decision)) {
      return fail(ErrorCode::kIo, refusal->text);
    }
    if (const auto* question = std::get_if<StartQuestion>(&decision)) {
      answers.emplace(question->kind, ask(*question, flags));
    } else if (!lock) {  // the conversion is planned again under the lock
      Result<std::unique_ptr<FileLock>> locked = lock_store(files, flags.data_dir);
      if (!locked) return std::unexpected(locked.error());
      lock = *std::move(locked);
    } else {
      const auto& conversion = std::get<ModeConversion>(decision);
      for (const FileStep& step : conversion.steps) {
        if (Status done = run_file_step(files, step); !done) return std::unexpected(done.error());
      }
      flags.mode = conversion.mode;
    }
  }
}

DataDirOptions store_options(const ServeConfig& config) {
  return options_in_mode(config, config.mode);
}

DataDirOptions keyspace_store_options(const ServeConfig& config, const Identity& node, GroupId id) {
  DataDirOptions options = options_in_mode(config, group_mode(id));
  options.path = keyspace_store_path(config.data_dir, id);
  options.receipt = keyspace_receipt_path(config.data_dir, id);
  options.want.cluster = node.cluster;
  options.want.member = node.member;
  options.want.token_hash = node.token_hash;
  if (group_mode(id) == Mode::kAp) {
    options.segment_bytes = std::min(options.segment_bytes, kWalSegmentBytesKeyspace);
  }
  return options;
}

std::string keyspace_store_path(const std::string& data_dir, GroupId id) {
  return data_dir + "/keyspaces/" + std::to_string(id.value);
}

std::string keyspace_receipt_path(const std::string& data_dir, GroupId id) {
  return data_dir + "/keyspace-" + std::to_string(id.value) + ".created";
}

MachineConfig machine_config(FileSystem& files, const StartPlan& plan, const Identity& identity) {
  const ServeConfig& config = plan.config;
  MachineConfig with;
  with.mode = config.mode;
  with.versions = {config.max_cluster_version, identity.cluster_version};
  with.engine.cluster = identity.cluster;
  with.engine.self = identity.member;
  with.engine.name = config.name;
  with.engine.node = identity.node;
  with.engine.incarnation = identity.incarnation;
  // No Raft entry adds an initial member, so it must not wait for one. Raft forms only with all
  // members, so the node still cannot found a cluster beside the one that it has asked.
  const bool is_initial_voter =
      config.mode == Mode::kCp && config.members.size() > 1 && lists_initial_members(config);
  with.engine.joins = config.joins && !is_initial_voter;
  std::vector<std::string> names;
  for (const ConfiguredMember& member : config.members) {
    with.engine.members.push_back(
        {member.id, member.name, to_text(member.peer), member.client_urls, member.witness});
    with.order.push_back(member.id);
    names.push_back(member.name);
  }
  std::ranges::sort(with.engine.members, {}, &Member::id);
  const bool is_fixed = plan.address.port != 0 || socket_path(plan.address.host);
  if (plan.announces_address && is_fixed && !any_address(plan.address.host)) {
    with.new_address = to_text(plan.address);
  }

  SavedBytes access = open_state_file(config.data_dir, kAccessFile, identity.node, files);
  with.access = {std::move(access.bytes), std::move(access.save)};
  SavedBytes record = open_state_file(config.data_dir, kLifecycleFile, identity.node, files);
  if (record.unreadable) record.bytes.emplace();
  with.lifecycle = {.record = std::move(record.bytes),
                    .save = std::move(record.save),
                    .accepted = config.mode == Mode::kAp && plan.bootstrap.accepted,
                    .removed = plan.bootstrap.removed,
                    .id_from_flags = identity.cluster == cluster_id(config.token, names),
                    .holder = plan.holder,
                    .addresses = start_addresses(plan),
                    .has_cluster_list = config.joins};
  return with;
}

Result<bool> complete_bootstrap(StartPlan& plan, const Identity& identity, const Machine& machine) {
  const ServeConfig& config = plan.config;
  if (!plan.knows_first_members && !stores_membership(machine, config.members)) {
    if (config.joins) return false;
    return fail(ErrorCode::kMismatch,
                "the data directory " + config.data_dir +
                    " has no stored membership, and was created with another token or member list "
                    "than the one given (" +
                    config.list_text + "). Start it once with its original flags");
  }
  plan.bootstrap.cluster = identity.cluster;
  plan.bootstrap.self = identity.member;
  plan.bootstrap.members =
      plan.knows_first_members ? config.members : stored_members(config, machine);
  return true;
}

void follow_bootstrap(StartPlan& plan, const Machine& machine) {
  const auto set = [&plan](auto& field, const auto& value) {
    if (field == value) return;
    field = value;
    plan.bootstrap_is_stored = false;
  };
  if (machine.lifecycle().formed()) set(plan.bootstrap.accepted, true);
  if (!machine.announces_address()) set(plan.bootstrap.address, plan.address);
  set(plan.bootstrap.removed, machine.lifecycle().reported_removed());
}

}  // namespace capstan::node
