// capstan plan: says what a cut would do, and does nothing.
#include <string>

#include <nlohmann/json.hpp>

#include "cli/cli.h"
#include "cli/plan.h"
#include "net/peer/faults.h"

namespace capstan::node {
namespace {

int plan_command(Cli& cli) {
  const std::string verb = cli.words().empty() ? "" : cli.words()[0];
  if (verb != "cut" && verb != "oneway")
    return cli.usage(
        "expected a partition: capstan plan cut n1 / n2,n3, or capstan plan oneway n1 n2");
  const auto answer = cli.get("/api/v1/status");
  if (!answer) return answer.error();
  const auto* status = status_in(answer->reply.body);
  if (status == nullptr) return cli.refuse(*answer, true);
  const std::vector<std::string> names = names_of(status->peers);
  std::string text;
  for (std::size_t i = 1; i < cli.words().size(); ++i) text += cli.words()[i] + ' ';
  const Result<net::Cut> cut =
      verb == "cut" ? net::parse_cut(text, names) : net::parse_oneway(text, names);
  if (!cut) return cli.usage(cut.error().context);
  const std::string would = plan_text(*status, *cut);
  return cli.finish(
      cli.json()
          ? nlohmann::json{{"v", 1}, {"outcome", "ok"}, {"type", "plan"}, {"text", would}}.dump(
                -1, ' ', false, nlohmann::json::error_handler_t::replace)
          : would);
}

}  // namespace

extern const Subcommand kPlanCommand = {
    .name = "plan",
    .group = "Testing",
    .summary = "predict the effect of a partition",
    .verbs = "cut oneway",
    .completes = Completes::kMembers,
    .run = plan_command,
    .help = R"(capstan plan cut|oneway ... [flags]    predict the effect of a partition

    capstan plan cut n1 / n2,n3
)"};

}  // namespace capstan::node
