#include "net/http/http_probes.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "net/grpc/grpc_messages.h"

namespace capstan::net {

// The format is etcd's.
void serve_health(DoorContext& context, HttpRequest&& request, HttpAnswer&& answer) {
  const bool ignores_space = request.query.contains("exclude=NOSPACE");
  const bool ready =
      std::ranges::all_of(context.admin.health().checks, [&](const HealthCheck& check) {
        return check.ok || (ignores_space && check.name == "space");
      });
  answer({.status = ready ? 200 : 503,
          .body = ready ? R"({"health":"true"})" : R"({"health":"false"})"});
}

// The format is that of Kubernetes: failed checks are always listed, passed ones with ?verbose.
void serve_probe(DoorContext& context, HttpRequest&& request, HttpAnswer&& answer) {
  const Health health = context.admin.health();
  const bool passed = request.path == "/livez" ? health.live : health.ready;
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
  body += request.path.substr(1) + (passed ? " check passed\n" : " check failed\n");
  answer(text_reply(passed ? 200 : 503, std::move(body)));
}

void serve_version(DoorContext& context, HttpRequest&&, HttpAnswer&& answer) {
  const nlohmann::ordered_json json{
      {"etcdserver", kEtcdVersion}, {"etcdcluster", "3.4.0"}, {"capstan", context.options.version}};
  answer({.body = json.dump()});
}

void serve_metrics(DoorContext& context, HttpRequest&&, HttpAnswer&& answer) {
  answer({.content_type = "text/plain; version=0.0.4; charset=utf-8",
          .body = context.admin.metrics_text()});
}

}  // namespace capstan::net
