// capstan put, get, list, del, compact.
#include <algorithm>
#include <charconv>
#include <cstdint>
#include <cstdio>
#include <string>
#include <vector>

#include "cli/cli.h"
#include "net/service/json_text.h"

namespace capstan::node {
namespace {

KeyRange range_of(const Cli& cli) {
  const std::string key = cli.words().empty() ? std::string{} : cli.words()[0];
  return cli.range_of(key);
}

// What a person should know about where and how old the answer is; empty: nothing.
std::string view_note(const ApiAnswer& answer, bool found, const std::string& alone) {
  const Reply& reply = answer.reply;
  const std::string revision = std::to_string(reply.header.revision.value);
  const std::string age = reply.age_at_least > 0
                              ? ", at least " + duration_text(reply.age_at_least) + " old"
                              : std::string{};
  if (!found) return "(not found at revision " + revision + age + alone + ")";
  if (!age.empty()) return "(as of revision " + revision + age + ")";
  if (!alone.empty()) return "(" + alone.substr(2) + ")";
  return {};
}

// In AP mode an answer is one node's view: "; n1's view, n2 and n3 not heard for 4.1 s" during a
// cut.
std::string alone_note(Cli& cli, const ApiAnswer& answer) {
  if (answer.reply.level >= ConsistencyLevel::kQuorum) return {};
  const ApiAnswer asked = cli.client().ask({answer.at, "GET", "/api/v1/status", ""});
  const auto* status = status_in(asked.reply.body);
  if (status == nullptr || status->mode != Mode::kAp || status->alone_for < 0) return {};
  std::vector<std::string> missing;
  for (const PeerStatus& peer : status->peers) {
    if (peer.self || peer.reachable) continue;
    missing.push_back(peer.name.empty() ? id_text(peer.id) : peer.name);
  }
  if (missing.empty()) return {};
  return "; " + status->name + "'s view, " + listed(missing) + " unreachable for " +
         duration_text(status->alone_for);
}

std::string shown(const Cli& cli, const KeyValue& kv, bool with_key) {
  if (cli.flags().on("keys-only")) return cli.shown(kv.key);
  if (!with_key && !cli.plain()) return cli.shown(kv.value);
  return cli.shown(kv.key) + "\t" + cli.shown(kv.value);
}

// Keys asked for at a time where many may come.
constexpr std::int64_t kPageKeys = 1000;

void say_details(Cli& cli, const ApiAnswer& answer, const std::vector<KeyValue>& kvs) {
  for (const KeyValue& kv : kvs) {
    cli.talk(printable(kv.key) + ": create revision " + std::to_string(kv.create_revision.value) +
             ", mod revision " + std::to_string(kv.mod_revision.value) + ", version " +
             std::to_string(kv.version));
  }
  cli.talk(served_by(answer));
}

int put_command(Cli& cli) {
  if (cli.words().size() != 2) {
    return cli.usage(
        "expected a key and a value: capstan put KEY VALUE (use - to read the value from standard "
        "input).");
  }
  const std::string lease = cli.flags().text("lease");
  const auto id = lease.empty() ? std::optional<std::int64_t>(0) : id_of_text(lease);
  if (!id) {
    return cli.usage("--lease=" + lease +
                     " is not a hexadecimal lease ID; see capstan lease list.");
  }
  const auto answer =
      cli.ask(PutRequest{.key = cli.words()[0],
                         .value = cli.words()[1] == "-" ? read_stdin() : cli.words()[1],
                         .lease = *id});
  return answer ? cli.say_written(*answer, "") : answer.error();
}

int del_command(Cli& cli) {
  if (cli.words().size() != 1) return cli.usage("expected one key: capstan del KEY [--prefix]");
  const auto answer = cli.ask(DeleteRangeRequest{.range = range_of(cli)});
  if (!answer) return answer.error();
  const auto* result = std::get_if<DeleteRangeResult>(&answer->reply.body);
  const std::int64_t deleted = result == nullptr ? 0 : result->deleted;
  const int code =
      cli.say_written(*answer, std::to_string(deleted) + (deleted == 1 ? " key" : " keys"));
  return code == kExitDone && deleted == 0 ? int{kExitNotFound} : code;
}

int compact_command(Cli& cli) {
  std::int64_t revision = 0;
  const std::string word = cli.words().size() == 1 ? cli.words()[0] : "";
  const auto read = std::from_chars(word.data(), word.data() + word.size(), revision);
  if (word.empty() || read.ec != std::errc{} || read.ptr != word.data() + word.size()) {
    return cli.usage(
        "expected a revision: capstan compact REVISION (capstan status --json shows the current "
        "revision).");
  }
  const auto answer = cli.ask(CompactRequest{revision, cli.flags().on("physical")});
  return answer ? cli.say_written(*answer, "compacted to revision " + word) : answer.error();
}

int get_command(Cli& cli) {
  const bool prefix = cli.flags().on("prefix");
  if (cli.words().size() != 1 && !(prefix && cli.words().empty())) {
    return cli.usage("expected one key: capstan get KEY [--prefix] [--stale]");
  }
  RangeRequest range;
  range.range = range_of(cli);
  range.revision = cli.flags().number("rev");
  range.serializable = cli.flags().on("stale");
  range.keys_only = cli.flags().on("keys-only");
  // JSON is one document; lines come page by page, all of the first one's revision.
  const std::int64_t limit = cli.flags().number("limit");
  const bool paged = prefix && !cli.json();
  std::int64_t left = limit > 0 ? limit : INT64_MAX;
  std::int64_t page_keys = kPageKeys;
  bool found = false, more = true;
  bool pins_revision = range.revision == 0;
  while (more && left > 0) {
    const bool first = !found;
    range.limit = paged ? std::min(left, page_keys) : limit;
    const auto answer = cli.ask(range);
    if (!answer) return answer.error();
    const Reply& reply = answer->reply;
    if (paged && reply.reason == Reason::kLimitExceeded && range.limit > 1) {
      page_keys = (range.limit + 7) / 8;
      continue;
    }
    // A range that includes AP keys has no common revision.
    if (pins_revision && range.revision != 0 &&
        (reply.reason == Reason::kNotInAp || reply.reason == Reason::kNotSupported)) {
      pins_revision = false;
      range.revision = 0;
      continue;
    }
    if (!succeeded(reply.outcome)) return cli.refuse(*answer, true);
    const auto* result = std::get_if<RangeResult>(&reply.body);
    const std::vector<KeyValue> none;
    const std::vector<KeyValue>& kvs = result != nullptr ? result->kvs : none;
    found = found || !kvs.empty();
    more = paged && result != nullptr && result->more && !kvs.empty();
    left -= static_cast<std::int64_t>(kvs.size());
    if (cli.json()) {
      cli.print(answer->json);
      break;
    }
    std::string out;
    for (const KeyValue& kv : kvs) out += shown(cli, kv, prefix) + "\n";
    if (!out.empty()) cli.print(out);
    if (result != nullptr && result->more && (!more || left == 0)) {
      cli.talk("(more keys follow; raise --limit)");
    }
    if (first && !cli.quiet() && !cli.plain()) {
      const std::string note = view_note(*answer, found, alone_note(cli, *answer));
      if (!note.empty()) cli.talk(note);
    }
    if (cli.verbose() && !kvs.empty()) say_details(cli, *answer, kvs);
    if (!more) break;
    range.range.key = kvs.back().key + '\0';
    if (pins_revision && reply.mode == Mode::kCp && range.revision == 0) {
      range.revision = static_cast<std::int64_t>(reply.header.revision.value);
    }
  }
  return found ? kExitDone : kExitNotFound;
}

int list_command(const Invocation& call) {
  std::vector<std::string> words(call.args.begin(), call.args.end());
  words.insert(words.begin(), {"--prefix", "--keys-only"});
  return run_subcommand({*find_subcommand(call.registry, "get"), words, call.registry});
}

}  // namespace

extern const Subcommand kPutCommand = {.name = "put",
                                       .group = "Data",
                                       .summary = "write, read and delete keys",
                                       .completes = Completes::kKey,
                                       .run = put_command,
                                       .help = R"(capstan put KEY VALUE [flags]    write a key

    capstan put greeting hello
    capstan put config - < file           read the value from standard input
)"};

extern const Subcommand kDelCommand = {
    .name = "del",
    .group = "Data",
    .completes = Completes::kKey,
    .run = del_command,
    .help = R"(capstan del KEY [flags]    delete a key or a key prefix

    capstan del user/ --prefix
)"};

extern const Subcommand kCompactCommand = {
    .name = "compact",
    .group = "Data",
    .summary = "discard old revisions (CP)",
    .run = compact_command,
    .help = R"(capstan compact REVISION [flags]    discard old revisions (CP)

Each key keeps its newest version at or below REVISION. Reads and watches at
older revisions then fail. Nodes reclaim the space in the background.
)"};

extern const Subcommand kGetCommand = {
    .name = "get",
    .group = "Data",
    .completes = Completes::kKey,
    .run = get_command,
    .help = R"(capstan get KEY [flags]    read a key or a key prefix

    capstan get greeting
    capstan get user/ --prefix            print tab-separated keys and values

If the key does not exist, the command prints no value and exits with 3.
)"};

extern const Subcommand kListCommand = {.name = "list",
                                        .group = "Data",
                                        .summary = "list keys and stream changes",
                                        .completes = Completes::kKey,
                                        .run = list_command,
                                        .help = R"(capstan list [PREFIX] [flags]    list keys

    capstan list user/ --limit=20
)"};

}  // namespace capstan::node
