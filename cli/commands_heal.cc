// capstan heal-report: what became of the writes accepted while members missed each other (ap).
#include <charconv>
#include <string>
#include <vector>

#include "cli/cli.h"
#include "node/admin/heal_inquiry.h"

namespace capstan::node {
namespace {

void nothing(const Cli& cli, const std::string& why) {
  if (cli.json()) cli.print(R"({"v":1,"type":"heal_report","writes":0,"detail":")" + why + "\"}");
  cli.talk(why);
}

int heal_report_command(Cli& cli) {
  std::size_t back = 1;
  if (!cli.words().empty()) {
    const std::string& word = cli.words()[0];
    const auto [end, wrong] = std::from_chars(word.data(), word.data() + word.size(), back);
    const bool number = wrong == std::errc() && end == word.data() + word.size() && back > 0;
    if (!number || cli.words().size() > 1) {
      return cli.usage(
          "expected at most one positive number: 1 is the latest partition, 2 the previous one.");
    }
  }
  const auto members = cli.members_to_ask();
  if (!members) return members.error();
  const auto keyspaces = cli.ap_keyspaces(*members);
  if (!keyspaces) return keyspaces.error();
  std::vector<Epoch> epochs;
  for (const KeyspaceRule& keyspace : *keyspaces) epochs.push_back(keyspace.epoch);
  HealInquiry everybody(cli.client(), *members, std::move(epochs));
  const std::vector<Cut> cuts = everybody.cuts();
  if (!everybody.anybody() && everybody.refused()) {
    if (everybody.refused()->reply.reason != Reason::kNotSupported) {
      return cli.refuse(*everybody.refused(), true);
    }
    nothing(cli,
            "nothing to report: in CP mode only the majority side accepts writes, so there is "
            "nothing to merge after a partition");
    return kExitDone;
  }
  if (!everybody.anybody()) {
    cli.complain("no response from " + listed(everybody.silent()) +
                 ": cannot read any write ledger.");
    return kExitUnreachable;
  }
  if (cuts.size() < back) {
    std::string why = cuts.empty() ? "nothing to report: no member has been unreachable"
                                   : "no record of that partition; partitions on record: " +
                                         std::to_string(cuts.size());
    for (const std::string& name : everybody.silent()) why += "; " + name + " is unreachable";
    nothing(cli, why);
    return cuts.empty() && back == 1 ? kExitDone : kExitNotFound;
  }
  const HealReport report = everybody.report(cuts[cuts.size() - back]);
  cli.print(cli.json() ? json_of(report) : cli.plain() ? plain_of(report) : text_of(report));
  if (!report.cut.settled) {
    cli.talk(report.cut.ended == 0
                 ? "(the partition is ongoing; these counts may change)"
                 : "(the replicas have not converged yet; these counts may change)");
  }
  return report.broken() ? kExitUnaccounted : kExitDone;
}

}  // namespace

extern const Subcommand kHealReportCommand = {
    .name = "heal-report",
    .group = "Data",
    .summary = "account for writes during a partition (AP)",
    .run = heal_report_command,
    .help = R"(capstan heal-report [N] [flags]    account for writes during a partition (AP)

The report covers the Nth most recent partition (default: 1). It counts each
node's writes as survived, superseded, merged, lost or expired. A command makes
one write to each key that it changes. An unaccounted write exits with 9. Raise
--timeout for millions of keys.
)"};

}  // namespace capstan::node
