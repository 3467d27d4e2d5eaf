// capstan outcome: what became of a write that was answered `unknown`.
#include <string>

#include "cli/cli.h"

namespace capstan::node {
namespace {

int outcome_command(Cli& cli) {
  OutcomeRequest request;
  request.of_request = cli.flags().text("of-request");
  if (cli.words().size() == 1) request.write = cli.words()[0];
  if (cli.words().size() > 1 || request.write.empty() == request.of_request.empty()) {
    return cli.usage(
        "expected either one write ID (capstan outcome n1:3:1204) or --of-request=ID.");
  }
  const auto answer = cli.ask_for<OutcomeResult>(request, false);
  if (!answer) return answer.error();
  const OutcomeResult& result = answer->result();
  if (cli.json()) cli.print(answer->json);
  const bool applied = result.fate == Fate::kApplied;
  if (!cli.json()) {
    cli.print(
        applied ? outcome_sign(Outcome::kOk, cli.out_ink()) + "applied" +
                      (result.revision ? ", revision " + std::to_string(result.revision.value) : "")
        : result.fate == Fate::kNotApplied
            ? outcome_sign(Outcome::kFailed, cli.out_ink()) +
                  "not applied, and never will be; safe to retry"
            : outcome_sign(Outcome::kUnknown, cli.out_ink()) +
                  "the outcome is no longer retained; read the key to check");
  }
  return applied ? kExitDone : result.fate == Fate::kNotApplied ? kExitRefused : kExitUnknown;
}

}  // namespace

extern const Subcommand kOutcomeCommand = {
    .name = "outcome",
    .group = "Data",
    .summary = "resolve a write with an unknown outcome (CP)",
    .run = outcome_command,
    .help = R"(capstan outcome ID [flags]    resolve a write with an unknown outcome (CP)

    capstan outcome n1:3:17

Exit code 0 means that the write was applied. If it was not, the query fences it
permanently and exits with 4. Without a quorum, the command reports that reason
and exits with 4 or 5. A write that is too old to look up exits with 5.
)"};

}  // namespace capstan::node
