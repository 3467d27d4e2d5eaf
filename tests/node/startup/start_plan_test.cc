// Every combination of directory, flags and answers, and every interruption of a mode conversion.
#include "node/startup/start_plan.h"

#include <doctest/doctest.h>

#include <tuple>

#include "node/startup/start.h"
#include "tests/node/startup/interruptions.h"

namespace capstan::node::start_plan_test {

using enum StartQuestion::Kind;

constexpr ClusterId kOfFlags{1}, kRunning{2}, kStored{3};
const ConfiguredMember kSelf{{1}, "n1", {"h1", 2380}, {}}, kOther{{2}, "n2", {"h2", 2380}, {}};

ServeConfig flags_of(const std::string& kind, Mode mode) {
  ServeConfig flags;
  flags.mode = mode;
  flags.name = "n1";
  flags.data_dir = "d";
  flags.wal_segment_bytes = std::size_t{16} * 1024;
  flags.members = {kSelf};
  if (kind == "list" || kind == "existing") flags.members.push_back(kOther);
  if (kind == "join") flags.join_through = {{"h2", 2379}};
  flags.joins = kind == "existing" || kind == "join";
  if (!flags.joins) std::tie(flags.cluster, flags.self) = std::pair(kOfFlags, kSelf.id);
  return flags;
}

// A cluster that was founded in CP mode, and is in AP mode if it has switched.
struct RunningCluster {
  StartAnswer answer(const StartQuestion& question, Mode asker) {
    if (state == "silent") return std::unexpected("no response");
    if (question.kind == kAddMember) {
      state = "lists it";
      ++additions;
    }
    if (question.kind == kDialler && state == "lacks it") return std::unexpected("no dialler");
    if (question.kind == kPeers && asker != Mode::kCp && !has_switched) {
      return std::unexpected("wrong mode");
    }
    ClusterAnswer answer{kRunning, {kOther}, Mode::kCp};
    if (question.kind == kDialler) return answer;
    if (state == "lists it") answer.members.push_back({{9}, "n1", kSelf.peer, {}});
    if (state == "name taken") answer.members.push_back({{9}, "n1", {"h9", 2380}, {}});
    answer.has_switched = has_switched && question.kind != kPeers;
    if (answer.has_switched) answer.mode = Mode::kAp;
    return answer;
  }
  std::optional<ServeConfig> start(const NodeFiles& found, const ServeConfig& flags) {
    for (StartAnswers answers;;) {
      const StartDecision decision = plan_start(found, flags, answers);
      if (const auto* plan = std::get_if<StartPlan>(&decision)) return plan->config;
      if (std::holds_alternative<StartRefusal>(decision)) return std::nullopt;
      const auto& question = std::get<StartQuestion>(decision);
      answers.emplace(question.kind, answer(question, flags.mode));
    }
  }

  std::string state;
  bool has_switched;
  int additions = 0;
};

void each_start(const std::function<void(const std::string&, Mode, RunningCluster)>& check) {
  for (const std::string flags : {"alone", "list", "existing", "join"}) {
    for (const std::string state : {"silent", "lists it", "lacks it", "name taken"}) {
      for (const Mode mode : {Mode::kCp, Mode::kAp}) {
        for (const bool has_switched : {false, true}) {
          INFO(flags, ", ", state, ", AP: ", mode == Mode::kAp, ", switched: ", has_switched);
          check(flags, mode, {state, has_switched});
        }
      }
    }
  }
}

TEST_CASE("start plan: an empty node joins a cluster that takes it, and adds itself only then") {
  each_start([](const std::string& kind, Mode mode, RunningCluster cluster) {
    const ServeConfig flags = flags_of(kind, mode);
    const bool mode_fits = mode == Mode::kCp || cluster.has_switched;
    const bool is_added = mode_fits && kind == "join" && cluster.state == "lacks it";
    const bool joins = is_added || (mode_fits && cluster.state == "lists it");
    const bool is_expected_elsewhere =
        mode_fits && kind == "alone" && cluster.state == "name taken";
    const std::optional<ServeConfig> config = cluster.start({}, flags);
    CHECK(cluster.additions == (is_added ? 1 : 0));
    REQUIRE(config.has_value() == (joins || (!flags.joins && !is_expected_elsewhere)));
    if (!config) return;
    CHECK(config->joins == joins);
    CHECK(config->cluster == (joins ? kRunning : kOfFlags));
    CHECK(config->self == (joins ? MemberId{9} : kSelf.id));
    CHECK(config->mode == (joins ? Mode::kCp : mode));
  });
}

TEST_CASE("start plan: a node with data keeps its identity, whatever the flags and the peers say") {
  each_start([](const std::string& kind, Mode mode, RunningCluster cluster) {
    for (const int files : {0, 1, 2, 3}) {
      NodeFiles found;
      found.identity = {Mode::kCp, kStored, "n1", {7}, 1, {5}, 77};
      found.has_switched = (files & 1) != 0;
      if ((files & 2) != 0) {
        found.bootstrap = BootstrapRecord{kStored, {5}, {{{5}, "n1", kSelf.peer, {}}}, kSelf.peer};
      }
      const ServeConfig flags = flags_of(kind, mode);
      const std::optional<ServeConfig> config = cluster.start(found, flags);
      REQUIRE(config);
      CHECK((config->self == MemberId{5} && config->token_hash() == 77 && cluster.additions == 0));
      if (found.bootstrap) CHECK((config->cluster == kStored && config->members.size() == 1));
      const bool hears_of_switch =
          cluster.has_switched && cluster.state != "silent" && flags.members.size() > 1;
      CHECK(config->mode == (found.has_switched || hears_of_switch ? Mode::kCp : mode));
    }
  });
}

TEST_CASE("start plan: a node that may found remembers the member that has answered it") {
  for (const std::vector<ConfiguredMember>& members : {std::vector{kOther}, {kSelf, kOther}}) {
    const StartAnswers answers{{kPeers, ClusterAnswer{kOfFlags, members, Mode::kAp, false, "n2"}}};
    const auto plan = std::get<StartPlan>(plan_start({}, flags_of("list", Mode::kAp), answers));
    CHECK((!plan.config.joins && plan.holder == kOther.id));
  }
}

TEST_CASE("start plan: a list is initial only if it gives the IDs of the cluster and its members") {
  ServeConfig initial = flags_of("existing", Mode::kCp);
  for (ConfiguredMember& member : initial.members) member.id = member_id("", member.name);
  initial.cluster = cluster_id("", {"n1", "n2"});
  CHECK(lists_initial_members(initial));
  ServeConfig restored = initial, shrunk = initial, replaced = initial;
  restored.cluster = kRunning;
  shrunk.members.pop_back();
  replaced.members.front().id = {9};
  for (const ServeConfig& config : {restored, shrunk, replaced})
    CHECK(!lists_initial_members(config));
}

// Starts beside a cluster of the other mode, and opens the default keyspace.
Result<DataDir> start_converted(FaultFileSystem& files, Mode mode) {
  const Mode founded_in = mode == Mode::kAp ? Mode::kCp : Mode::kAp;
  const Result<StartPlan> plan =
      prepare_start(files, flags_of("list", mode), [&](const auto&, const auto&) {
        return ClusterAnswer{kOfFlags, {kSelf, kOther}, founded_in};
      });
  if (!plan) return std::unexpected(plan.error());
  Result<DataDir> root = open_data_dir(store_options(plan->config), files);
  if (!root || root->identity.mode == Mode::kAp) return root;
  const DataDirOptions options = keyspace_store_options(plan->config, root->identity, {3});
  const Status adopted = adopt_converted_store(files, "d", {3}, options);
  return adopted ? open_data_dir(options, files) : std::unexpected(adopted.error());
}

TEST_CASE_FIXTURE(CapturedLog, "start plan: an interrupted mode conversion keeps the AP writes") {
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    FaultFileSystem initial;
    const Result<DataDir> first = open_data_dir(store_options(flags_of("list", mode)), initial);
    REQUIRE((first && first->base->commit({{Space::kMeta, "k", "v"}})));
    REQUIRE(begin_mode_conversion(initial, "d", first->identity.node, {3}));
    const auto start = [mode](FaultFileSystem& files) {
      std::ignore = start_converted(files, mode);
    };
    each_interruption(initial, start, [&](FaultFileSystem& files) {
      const Result<DataDir> data = start_converted(files, mode);
      REQUIRE_MESSAGE(data.has_value(), (data ? "" : data.error().context));
      REQUIRE(read_node_files(files, "d")->identity->mode != mode);
      REQUIRE(!data->log.impaired);
      REQUIRE(data->base->get(Space::kMeta, "k")->has_value() == (mode == Mode::kAp));
    });
  }
}

}  // namespace capstan::node::start_plan_test
