#include "net/http/http_probes.h"

#include <sys/resource.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "net/grpc/grpc_messages.h"

namespace capstan::net {
namespace {

struct KnownCheck {
  std::string_view name;
  std::string_view etcd_name;  // the check of etcd's /readyz that covers it
  std::string_view alarm;      // its name in /health?exclude=
  bool liveness;
};

// A node omits the checks that do not apply to it. They count as passed.
constexpr KnownCheck kKnownChecks[] = {
    {"loop", "serializable_read", "", true},
    {"disk", "serializable_read", "", true},
    {"progress", "linearizable_read", "", false},
    {"quorum", "linearizable_read", "", false},
    {"open", "linearizable_read", "", false},
    {"keyspaces", "linearizable_read", "", false},
    {"reachable", "", "", false},
    {"space", "", "NOSPACE", false},
    {"sound", "data_corruption", "CORRUPT", false},
    {"non_learner", "", "", false},
};

KnownCheck known_check(std::string_view name) {
  const auto* found = std::ranges::find(kKnownChecks, name, &KnownCheck::name);
  return found != std::end(kKnownChecks) ? *found : KnownCheck{name, "", "", false};
}

bool is_selected_by(const KnownCheck& check, std::string_view name) {
  return !name.empty() && (check.name == name || check.etcd_name == name);
}

bool probe_has_check(bool liveness, std::string_view name) {
  return std::ranges::any_of(kKnownChecks, [&](const KnownCheck& check) {
    return (check.liveness || !liveness) && is_selected_by(check, name);
  });
}

// In etcd's words where it has them.
std::string health_failure_reason(const HealthCheck& check) {
  const std::string_view alarm = known_check(check.name).alarm;
  if (!alarm.empty()) return "ALARM " + std::string(alarm);
  return check.name == "quorum" ? "RAFT NO LEADER" : check.detail;
}

}  // namespace

// The format is etcd's. With serializable=true, only this node and the alarms count.
void serve_health(DoorContext& context, HttpRequest&& request, HttpAnswer&& answer) {
  const std::vector<std::string_view> excluded = request.parameters("exclude");
  const bool serializable = request.parameter("serializable") == "true";
  for (const HealthCheck& check : context.admin.health().checks) {
    const KnownCheck known = known_check(check.name);
    const bool counts = known.alarm.empty() ? known.liveness || !serializable
                                            : std::ranges::count(excluded, known.alarm) == 0;
    if (check.ok || !counts) continue;
    const nlohmann::ordered_json json{{"health", "false"},
                                      {"reason", health_failure_reason(check)}};
    return answer({.status = 503,
                   .body = json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace)});
  }
  answer({.body = R"({"health":"true"})"});
}

// The format is that of Kubernetes: failed checks are always listed, passed ones with ?verbose.
void serve_probe(DoorContext& context, HttpRequest&& request, HttpAnswer&& answer) {
  const std::size_t slash = request.path.find('/', 1);
  const std::string probe = request.path.substr(1, slash - 1);
  const bool liveness = probe == "livez";
  const bool single = slash != std::string::npos;
  const std::string only = single ? request.path.substr(slash + 1) : "";
  if (single && !probe_has_check(liveness, only)) {
    return answer(text_reply(404, "404 page not found\n"));
  }
  const std::vector<std::string_view> excluded = request.parameters("exclude");
  Health health = context.admin.health();
  if (only == "non_learner") health.checks = {{only, !health.learner, "this member is a learner"}};
  std::erase_if(health.checks, [&](const HealthCheck& check) {
    const KnownCheck known = known_check(check.name);
    const auto selects = [&](std::string_view name) { return is_selected_by(known, name); };
    if (liveness && !known.liveness) return true;
    return single ? !selects(only) : std::ranges::any_of(excluded, selects);
  });

  const bool passed = std::ranges::all_of(health.checks, &HealthCheck::ok);
  const bool verbose = request.parameter("verbose").has_value();
  if (passed && !verbose) return answer(text_reply(200, "ok\n"));
  std::string body;
  for (const HealthCheck& check : health.checks) {
    if (check.ok && !verbose) continue;
    body += check.ok ? "[+]" : "[-]";
    body += check.name;
    body += check.ok ? " ok" : " failed: " + check.detail;
    body += '\n';
  }
  for (const std::string_view name : excluded) {
    if (probe_has_check(liveness, name)) continue;
    body.append("warn: cannot exclude the unknown check ").append(name).append("\n");
  }
  body += probe + (passed ? " check passed\n" : " check failed\n");
  answer(text_reply(passed ? 200 : 503, std::move(body)));
}

// The variables of etcd that have a meaning here. The command line could contain secrets.
void serve_debug_vars(DoorContext& context, HttpRequest&& request, HttpAnswer&& answer) {
  context.handler.handle(
      {.body = StatusRequest{}, .request_id = {}, .caller = std::move(request.caller)},
      [answer = std::move(answer)](const Reply& reply) mutable {
        auto json = nlohmann::ordered_json::object();
        if (rlimit files{}; getrlimit(RLIMIT_NOFILE, &files) == 0) {
          json["file_descriptor_limit"] = files.rlim_cur;
        }
        if (const StatusResult* status = status_in(reply.body);
            status && status->mode == Mode::kCp) {
          const char* state = status->role == "leader"      ? "StateLeader"
                              : status->role == "candidate" ? "StateCandidate"
                                                            : "StateFollower";
          json["raft.status"] = {{"id", id_text(status->id)},   {"term", status->term},
                                 {"commit", status->committed}, {"lead", id_text(status->leader)},
                                 {"raftState", state},          {"applied", status->applied}};
        }
        answer({.body = json.dump()});
      });
}

void serve_version(DoorContext& context, HttpRequest&&, HttpAnswer&& answer) {
  const nlohmann::ordered_json json{{"etcdserver", kEtcdVersion},
                                    {"etcdcluster", kEtcdClusterVersion},
                                    {"storage", kEtcdClusterVersion},
                                    {"capstan", context.options.version}};
  answer({.body = json.dump()});
}

void serve_metrics(DoorContext& context, HttpRequest&&, HttpAnswer&& answer) {
  answer({.content_type = "text/plain; version=0.0.4; charset=utf-8",
          .body = context.admin.metrics_text()});
}

}  // namespace capstan::net
