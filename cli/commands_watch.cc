// capstan watch.
#include <cstdio>
#include <nlohmann/json.hpp>
#include <string>

#include "cli/cli.h"
#include "core/util/json_depth.h"
#include "net/client/http_client.h"
#include "net/io/uv_loop.h"
#include "net/service/json_text.h"
#include "node/config/output.h"

namespace capstan::node {
namespace {

using Json = nlohmann::json;

std::string bytes_in(const Json& kv, const char* name) {
  return net::base64_decoded(kv.value(name, std::string())).value_or("");
}

// "put greeting hello", "delete greeting"; fields parted by tabs where a program reads them.
void say(const Cli& cli, const Json& event) {
  const Json& kv = event.contains("kv") ? event["kv"] : Json::object();
  const bool deleted = event.value("type", std::string()) == "DELETE";
  const std::string key = bytes_in(kv, "key"), value = bytes_in(kv, "value");
  const std::string part = cli.plain() || !cli.out_ink().terminal ? "\t" : " ";
  std::string line = (deleted ? "delete" : "put") + part + cli.shown(key);
  if (!deleted) line += part + cli.shown(value);
  cli.print(line);
}

int watch_command(Cli& cli) {
  if (cli.words().size() != 1) return cli.usage("expected one key: capstan watch KEY [--prefix]");
  // Also finds out who answers, and logs in.
  const auto there = cli.get("/api/v1/status");
  if (!there) return there.error();
  const KeyRange range = cli.range_of(cli.words()[0]);
  Json create{{"key", net::base64_encoded(range.key)}};
  if (!range.end.empty()) create["range_end"] = net::base64_encoded(range.end);
  if (const std::int64_t from = cli.flags().number("rev")) create["start_revision"] = from;

  net::Loop loop;
  const auto http = net::HttpClient::create(loop);
  net::HttpCall call = cli.client().call_to(there->at);
  call.method = "POST";
  call.path = "/v3/watch";
  call.body = Json{{"create_request", create}}.dump();
  call.timeout = 0;
  std::string rest;
  int code = kExitDone;
  const auto take = [&](const Json& line) {
    if (cli.json()) cli.print(line.dump());
    const Json& problem = line.contains("error") ? line["error"] : Json();
    const Json& result = line.contains("result") ? line["result"] : Json::object();
    if (problem.is_object() || result.value("canceled", false)) {
      const std::string oldest = result.value("compact_revision", std::string());
      const std::string why =
          oldest.empty() ? "?" : "the revision has been compacted; history begins at " + oldest;
      cli.complain("watch ended: " + (problem.is_object() ? problem.value("message", why)
                                                          : result.value("cancel_reason", why)));
      code = kExitRefused;
    }
    if (cli.json() || !result.contains("events")) return;
    for (const Json& event : result["events"]) say(cli, event);
  };
  call.on_body = [&](std::string_view piece) {
    rest += piece;
    for (std::size_t end; (end = rest.find('\n')) != std::string::npos; rest.erase(0, end + 1)) {
      const Json line = Json::parse(depth_limited({rest.data(), end}), nullptr, false);
      if (line.is_object()) take(line);
    }
    if (output_failed()) loop.stop();
  };
  http->call(std::move(call), [&](Result<net::HttpResponse> response) {
    if (!response) {
      cli.complain("watch ended: " + response.error().context +
                   ". Restart the watch and read the keys again.");
      code = kExitUnreachable;
    }
    loop.stop();
  });
  loop.run();
  return code;
}

}  // namespace

extern const Subcommand kWatchCommand = {
    .name = "watch",
    .group = "Data",
    .completes = Completes::kKey,
    .run = watch_command,
    .help = R"(capstan watch KEY [flags]    stream changes, one per line

    capstan watch user/ --prefix

In AP mode, the stream includes changes merged from other replicas.
)"};

}  // namespace capstan::node
