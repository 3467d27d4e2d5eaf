// capstan txn: several operations at once, if what they rest on still holds.
#include <string>
#include <vector>

#include "cli/cli.h"
#include "cli/txn_words.h"
#include "node/config/words.h"

namespace capstan::node {
namespace {

int say_failed(const Cli& cli, const ApiAnswer& answer, const std::vector<Compare>& asked,
               const TxnResult& result) {
  if (cli.json()) {
    cli.print(answer.json);
    return kExitCondition;
  }
  std::vector<std::string> facts;
  for (std::size_t i = 0; i < asked.size() && i < result.responses.size(); ++i) {
    const auto* read = std::get_if<RangeResult>(&result.responses[i].result);
    const bool there = read != nullptr && !read->kvs.empty();
    facts.push_back(fact(asked[i], there ? &read->kvs[0] : nullptr));
  }
  // Of a request that is repeated only the answer is known, not what was there.
  const std::string found = facts.empty() ? "" : "; found " + listed(facts);
  cli.complain(outcome_sign(Outcome::kFailed, ink_of(2, cli.flags().on("no-color"))) +
               "refused: condition failed" + found + ". Not applied.");
  return kExitCondition;
}

int txn_command(Cli& cli) {
  std::vector<std::string> words = cli.words();
  if (words.empty()) {
    return cli.usage(
        "expected a transaction: capstan txn if value KEY = OLD then put KEY NEW (use - to read it "
        "from standard input).");
  }
  if (words == std::vector<std::string>{"-"}) {
    auto read = split_words(read_stdin());
    if (!read) return cli.usage("unterminated quote in standard input.");
    words = std::move(*read);
  }
  auto txn = parse_txn(words);
  if (!txn) return cli.usage(txn.error().sentence);

  const std::vector<Compare> asked = txn->compare;
  const bool has_else = !txn->failure.empty();
  // Who has nothing else to do will want to know what is there instead.
  for (const Compare& each : asked) {
    if (has_else) break;
    txn->failure.emplace_back().op =
        RangeRequest{.range = each.range, .keys_only = each.target != CompareTarget::kValue};
  }
  const auto answer = cli.ask_for<TxnResult>(std::move(*txn), false);
  if (!answer) return answer.error();
  const TxnResult& result = answer->result();
  if (!result.succeeded && !has_else) return say_failed(cli, *answer, asked, result);
  if (cli.json()) return cli.say_written(*answer, "");

  bool wrote = false;
  for (const ResponseOp& each : result.responses) {
    const auto* found = std::get_if<RangeResult>(&each.result);
    wrote = wrote || found == nullptr;
    if (found == nullptr) continue;
    for (const KeyValue& kv : found->kvs) cli.print(cli.shown(kv.key) + "\t" + cli.shown(kv.value));
  }
  const std::string held = asked.empty()      ? ""
                           : result.succeeded ? "condition succeeded"
                                              : "condition failed";
  if (wrote) return cli.say_written(*answer, held);
  if (!held.empty()) cli.talk("(" + held + ")");
  return kExitDone;
}

}  // namespace

extern const Subcommand kTxnCommand = {
    .name = "txn",
    .group = "Data",
    .summary = "run a transaction",
    .verbs = "if put get del",
    .run = txn_command,
    .help = R"(capstan txn [if CONDITION...] [then] OPERATION... [else OPERATION...] [flags]

    capstan txn if version lock = 0 then put lock me else get lock
    capstan txn if mod a = 17 and mod b = 20 then put a 1 and del b
    capstan txn - < file                  read from standard input

The operations apply atomically. A condition is value KEY = TEXT or
version|create|mod KEY = NUMBER; !=, '<' and '>' also work. The numbers are the
key's write count, creation revision and last revision, or 0 for a missing key.
A failed condition without else exits with 6. Conditions require CP mode.
)"};

}  // namespace capstan::node
