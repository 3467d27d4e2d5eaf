#include "lab/run/deployed_cluster.h"

#include <algorithm>
#include <cstdint>
#include <expected>
#include <memory>
#include <optional>
#include <random>
#include <set>
#include <tuple>
#include <utility>
#include <variant>

#include "core/api/key_range.h"
#include "core/util/check.h"
#include "lab/run/child_process_group.h"
#include "lab/run/half.h"
#include "lab/run/process_run.h"
#include "lab/run/typed_commands.h"

namespace capstan::lab {
namespace {

// A keyspace whose faults come from the user's commands, or else from the nodes.
class DeployedNodes final : public Half {
 public:
  DeployedNodes(Cluster& cluster, const KeyspaceRule& rule, const DeployedOptions& options,
                std::string output)
      : Half(cluster, rule), options_(options), output_(std::move(output)) {}

  bool owns_processes() const override { return false; }

  void cut(const Sides& sides, Fault fault, Micros for_micros,
           std::function<void(std::string)> done) override {
    begin_step(std::move(done));
    is_faulted_ = is_injecting_ = true;
    if (options_.lab)
      return Half::cut(sides, fault, for_micros, std::bind_front(&DeployedNodes::end_step, this));
    kind_ = fault == Fault::kCut ? "partition" : to_text(fault);
    affected_.clear();
    for (const std::uint32_t node : sides.front())
      affected_ += (affected_.empty() ? "" : ",") + name_of(node);
    execute(options_.fault_command);
  }

  void heal(std::function<void(std::string)> done) override {
    if (!is_faulted_) return done("");
    is_injecting_ = false;
    begin_step([this, done = std::move(done)](const std::string& failure) {
      is_faulted_ = !failure.empty();
      done(failure);
    });
    options_.lab ? Half::heal(std::bind_front(&DeployedNodes::end_step, this))
                 : execute(options_.heal_command);
  }

  // Call often. Returns true if no step is running.
  bool poll() {
    if (!child_) return !done_;
    const std::optional<int> code = child_->exit_code();
    if (code == 0) {
      child_->release();  // it may have started a node or a proxy
      end_command("");
    } else if (code) {
      if (!is_injecting_) child_->release();
      end_command("exited with code " + std::to_string(*code));
    } else if (now() > deadline_) {
      end_command("did not end within 60 s");
    }
    return !done_;
  }

  // Ends a running fault command, so that it cannot act after the heal.
  void cancel_injection() {
    if (child_ && is_injecting_) end_command("was cancelled");
  }

 private:
  void begin_step(std::function<void(std::string)> done) {
    CAPSTAN_ASSERT(!done_);
    done_ = std::move(done);
  }
  void end_step(const std::string& failure) { std::exchange(done_, {})(failure); }

  void end_command(const std::string& failure) {
    child_.reset();
    end_step(failure.empty()
                 ? ""
                 : '`' + command_ + "` " + failure + '\n' + file_text(output_).substr(0, 2000));
  }

  void execute(const std::string& command) {
    command_ = command;
    deadline_ = now() + 60 * kSecond;
    ProcessGroup::Variables variables = ProcessGroup::inherited_variables();
    std::erase_if(variables, [](const auto& variable) {
      return variable.first.starts_with("CAPSTAN_") || variable.first.starts_with("ETCD_");
    });
    variables["FAULT_KIND"] = kind_;
    variables["FAULT_NODES"] = affected_;
    auto child = ProcessGroup::start({"/bin/sh", "-c", command}, variables, output_);
    if (!child) return end_step(child.error().context);
    child_ = *std::move(child);
  }

  const DeployedOptions& options_;
  std::string output_, kind_, affected_, command_;
  std::unique_ptr<ProcessGroup> child_;
  Micros deadline_ = 0;
  std::function<void(std::string)> done_;
  bool is_faulted_ = false, is_injecting_ = false;
};

class TemporaryKeyspace {
 public:
  TemporaryKeyspace(ProcessRun& run, const DeployedOptions& options, Cluster& cluster)
      : run_(run),
        options_(options),
        cluster_(cluster),
        renewal_(run.loop()),
        prefix_("capstan-compare-" + id_text(std::random_device()()).substr(8) + '/') {}

  // Logs in, and checks that the endpoints are the members of one cluster.
  Status connect();
  Result<KeyspaceRule> create(Mode mode);
  Status remove();

 private:
  using Action = KeyspaceRequest::Action;

  Result<Reply> call(std::uint32_t node, RequestBody body);
  Result<std::optional<KeyspaceRule>> change(std::uint32_t node, Action action,
                                             Mode mode = Mode::kAp);
  Status delete_keys();
  Status check_member(std::uint32_t node, std::set<MemberId>& seen, ClusterId& cluster);
  // Repeats `attempt` until it succeeds, for up to 30 s.
  Status insist(const std::function<Status()>& attempt);
  // Repeats it only after kBusy, for example during an election.
  auto while_busy(const auto& attempt) {
    std::optional<decltype(attempt())> result;
    std::ignore = insist([&]() -> Status {
      result = attempt();
      if (*result || result->error().code != ErrorCode::kBusy) return {};
      return std::unexpected(result->error());
    });
    return *result;
  }
  void attach(std::uint32_t node, std::string name) {
    NodeAddress address = options_.endpoints[node];
    address.login_token = token_;
    cluster_.attach(node, address, std::move(name));
  }
  std::unexpected<Error> error_at(std::uint32_t node, const std::string& text,
                                  ErrorCode code = ErrorCode::kInvalid) const {
    return fail(code, options_.endpoints[node].host_and_port() + ": " + text);
  }

  ProcessRun& run_;
  const DeployedOptions& options_;
  Cluster& cluster_;
  net::Timer renewal_;
  std::shared_ptr<std::string> token_ = std::make_shared<std::string>();
  const std::string prefix_;
  bool may_exist_ = false;
};

// A refusal is kBusy if it can end by itself, and otherwise kInvalid. An unknown outcome is kIo.
Result<Reply> TemporaryKeyspace::call(std::uint32_t node, RequestBody body) {
  std::optional<Result<net::ApiReply>> got;
  const auto keep = [&](Result<net::ApiReply> reply) { got = std::move(reply); };
  std::holds_alternative<StatusRequest>(body) ? cluster_.get(node, "/api/v1/status", keep)
                                              : cluster_.post(node, std::move(body), keep);
  run_.wait_until([&] { return got.has_value(); });
  if (!*got) return error_at(node, got->error().context, ErrorCode::kIo);
  Reply& reply = (*got)->reply;
  if (reply.outcome == Outcome::kOk || reply.outcome == Outcome::kOkLocal) return std::move(reply);
  if (reply.outcome == Outcome::kUnknown) return error_at(node, reply.detail, ErrorCode::kIo);
  return error_at(node, reply.detail,
                  reply.reason <= Reason::kUnreachable ? ErrorCode::kBusy : ErrorCode::kInvalid);
}

Result<std::optional<KeyspaceRule>> TemporaryKeyspace::change(std::uint32_t node, Action action,
                                                              Mode mode) {
  const MergeRule merge = mode == Mode::kAp ? MergeRule::kLww : MergeRule::kNone;
  const Result<Reply> reply =
      call(node, KeyspaceRequest{.action = action, .rule = {prefix_, mode, merge}});
  if (!reply) return std::unexpected(reply.error());
  const auto* list = std::get_if<KeyspacesResult>(&reply->body);
  if (list == nullptr) return error_at(node, "invalid keyspace list", ErrorCode::kIo);
  const auto rule = std::ranges::find(list->rules, prefix_, &KeyspaceRule::prefix);
  return rule == list->rules.end() ? std::nullopt : std::optional(*rule);
}

Status TemporaryKeyspace::insist(const std::function<Status()>& attempt) {
  for (const Micros deadline = cluster_.now() + 30 * kSecond;;) {
    if (Status ok = attempt(); ok || cluster_.now() > deadline) return ok;
    run_.wait_until(
        [&, next = cluster_.now() + 50 * kMillisecond] { return cluster_.now() >= next; });
  }
}

Status TemporaryKeyspace::connect() {
  for (std::uint32_t node = 0; node < cluster_.size(); ++node) attach(node, "");
  if (!options_.user.empty()) {
    Password password = options_.password;
    const auto login = [&] { return AuthenticateRequest{options_.user, password.text()}; };
    const auto keep = [token = token_](const Reply& reply) {
      if (const auto* got = std::get_if<AuthenticateResult>(&reply.body)) *token = got->token;
    };
    const auto log_in = [&] { return while_busy([&] { return call(0, login()); }); };
    Result<Reply> first = log_in();
    if (!first && first.error().code == ErrorCode::kInvalid && password.fall_back())
      first = log_in();
    if (!first) return std::unexpected(first.error());
    keep(*first);
    renewal_.every(20 * kSecond, [this, again = login(), keep, turn = 0U]() mutable {
      cluster_.post(++turn % cluster_.size(), again, [keep](const Result<net::ApiReply>& got) {
        if (got) keep(got->reply);
      });
    });
  }
  std::set<MemberId> seen;
  ClusterId id;
  for (std::uint32_t node = 0; node < cluster_.size(); ++node) {
    if (Status ok = while_busy([&] { return check_member(node, seen, id); }); !ok) return ok;
  }
  return {};
}

Status TemporaryKeyspace::check_member(std::uint32_t node, std::set<MemberId>& seen,
                                       ClusterId& cluster) {
  const Result<Reply> reply = call(node, StatusRequest{});
  if (!reply) return std::unexpected(reply.error());
  const StatusResult* status = status_in(reply->body);
  if (status == nullptr || status->cluster_version < 3)
    return error_at(node, "compare requires cluster version 3");
  if (node == 0) cluster = status->cluster;
  const auto members = std::ranges::count(status->peers, false, &PeerStatus::witness);
  if (status->cluster != cluster || seen.contains(status->id) || members != cluster_.size()) {
    return error_at(node, "--endpoints must name each of the " + std::to_string(members) +
                              " members of one cluster once, without witnesses");
  }
  const auto absent = std::ranges::find(status->peers, false, &PeerStatus::reachable);
  if (absent != status->peers.end())
    return error_at(node, absent->name + " is unreachable; compare requires a healthy cluster",
                    ErrorCode::kBusy);
  seen.insert(status->id);
  attach(node, status->name);
  return {};
}

Result<KeyspaceRule> TemporaryKeyspace::create(Mode mode) {
  auto rule = while_busy([&] { return change(0, Action::kCreate, mode); });
  may_exist_ = rule || rule.error().code == ErrorCode::kIo;
  if (!may_exist_) return std::unexpected(rule.error());
  for (std::uint32_t node = 0; node < cluster_.size(); ++node) {
    const Status ok = insist([&]() -> Status {
      rule = change(node, Action::kList);
      if (!rule) return std::unexpected(rule.error());
      if (*rule && (*rule)->mode == mode && !(*rule)->is_changing() && !(*rule)->within) return {};
      return error_at(node, "the keyspace " + prefix_ + " did not become ready");
    });
    if (!ok) return std::unexpected(ok.error());
  }
  return **rule;
}

Status TemporaryKeyspace::delete_keys() {
  for (std::string from = prefix_;;) {
    const Result<Reply> reply = call(0, single_command({"flush", from, end_of_prefix(prefix_)}));
    if (!reply) return std::unexpected(reply.error());
    const auto* txn = std::get_if<TxnResult>(&reply->body);
    const auto* result = txn == nullptr || txn->responses.empty()
                             ? nullptr
                             : std::get_if<DataResult>(&txn->responses[0].result);
    if (result == nullptr) return error_at(0, "invalid response to a deletion", ErrorCode::kIo);
    if (const auto* error = std::get_if<DataError>(&result->value)) return error_at(0, error->text);
    const auto* next = std::get_if<std::string>(&result->value);
    if (next == nullptr) return {};
    CAPSTAN_ASSERT(next->starts_with(prefix_));
    from = *next;
  }
}

// Only the drop of an AP keyspace deletes all its keys, including late writes. A CP keyspace is
// emptied before its switch, because AP mode cannot hold every type.
Status TemporaryKeyspace::remove() {
  if (!may_exist_) return {};
  const Status ok = insist([&]() -> Status {
    auto rule = change(0, Action::kList);
    if (rule && *rule && !(*rule)->is_changing()) {
      const bool is_ap = (*rule)->mode == Mode::kAp;
      if (Status emptied = is_ap ? Status() : delete_keys(); !emptied) return emptied;
      rule = change(0, is_ap ? Action::kDrop : Action::kSwitch);
    }
    if (!rule) return std::unexpected(rule.error());
    return *rule ? error_at(0, "its switch to AP mode has not ended") : Status();
  });
  if (ok) return {};
  return fail(ErrorCode::kBusy, "the temporary keyspace remains: " + ok.error().context +
                                    "\nWhen all members are up, run:\n  capstan switch-mode " +
                                    prefix_ + " --mode=ap\n  capstan keyspace drop " + prefix_ +
                                    " --confirm=" + prefix_);
}

Status both(const Status& first, const Status& second) {
  if (first || second) return first ? second : first;
  return fail(first.error().code, first.error().context + '\n' + second.error().context);
}

}  // namespace

Status with_temporary_keyspace(ProcessRun& run, const DeployedOptions& options, Mode mode,
                               const ClusterUser& use) {
  ClusterOptions settings = run.cluster_options(mode);
  settings.lab_token = options.lab_token;
  Cluster cluster(run.loop(), settings);
  TemporaryKeyspace keyspace(run, options, cluster);
  if (Status ok = keyspace.connect(); !ok) return ok;
  const Result<KeyspaceRule> rule = keyspace.create(mode);
  if (!rule) return both(std::unexpected(rule.error()), keyspace.remove());
  DeployedNodes nodes(cluster, *rule, options, settings.directory + "/command.out");
  // The cleanup runs inside `use`, whose callbacks can still arrive.
  return use(nodes, [&](const std::function<bool()>& tick) {
    std::ignore = run.drive([&] {
      nodes.poll();
      return tick();
    });
    nodes.cancel_injection();
    const auto is_idle = [&] { return nodes.poll(); };
    run.wait_until(is_idle);
    Status healed;
    nodes.heal([&](const std::string& failure) {
      if (!failure.empty()) healed = fail(ErrorCode::kIo, "the fault may remain: " + failure);
    });
    run.wait_until(is_idle);
    const Status cleaned = both(healed, keyspace.remove());
    return cleaned ? run.check_interrupt() : cleaned;
  });
}

}  // namespace capstan::lab
