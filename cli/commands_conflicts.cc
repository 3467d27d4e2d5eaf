// capstan conflicts, restore: what concurrent writes overwrote, and bringing it back (ap).
#include <algorithm>
#include <chrono>
#include <cstdio>
#include <iterator>
#include <optional>
#include <string>
#include <vector>

#include "ap/wire/loss.h"
#include "cli/cli.h"
#include "cli/conflict_list.h"
#include "cli/misrouted_restore.h"
#include "cli/tables.h"
#include "datatypes/data_removals.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"
#include "net/http/json_api.h"
#include "node/config/output.h"

namespace capstan::node {
namespace {

std::string value_of(const std::string& value, bool deletes) {
  return deletes ? "(deleted)" : printable(value);
}

std::string lost_row_text(const std::string& name) {
  if (!is_expiry(name)) return row_text(name);
  return printable(key_of_row(name)) + (data::removal_of(name) ? " set removal" : " expiry time");
}

// The rows of sets, sketches and registers have their data in the name.
std::string late_write_text(const Conflict& write) {
  const std::string key = printable(key_of_row(write.key));
  const DataType type = is_element(write.key) ? collection_of(write.key).type : DataType::kHash;
  if (type == DataType::kSketch) return key + "  (HyperLogLog register)";
  const bool is_register = type == DataType::kRegister && !data::added_element(write.key);
  if (is_register && write.loser_deletes) return key + "  (an earlier value is removed)";
  const bool is_named =
      type == DataType::kSet || type == DataType::kRegister || is_expiry(write.key);
  const auto commands = is_named ? commands_of({write}) : std::vector<DataRequest>();
  if (commands.empty()) {
    return lost_row_text(write.key) + "  " + value_of(write.loser_value, write.loser_deletes);
  }
  const std::vector<std::string>& words = commands.front().args;
  return key + "  " + words[0] + (words.size() > 2 ? " " + printable(words[2]) : "");
}

int conflicts_command(Cli& cli) {
  if (cli.words().size() > 1) {
    return cli.usage("expected at most one key: capstan conflicts [KEY]");
  }
  const auto all = read_conflicts(cli);
  if (!all) return all.error();
  std::vector<const Conflict*> shown;
  for (const auto& [id, conflict] : all->entries) {
    const bool wanted = cli.words().empty() || conflict.key == cli.words()[0] ||
                        key_of_row(conflict.key) == cli.words()[0];
    if (wanted) shown.push_back(&conflict);
  }
  std::ranges::stable_sort(shown, {}, &Conflict::loser_wall);
  std::vector<ConditionConflict> conditions = all->conditions;
  std::erase_if(conditions, [&](const ConditionConflict& one) {
    return !cli.words().empty() && one.key != cli.words()[0];
  });
  if (cli.json()) {
    ConflictsResult result;
    result.conditions = std::move(conditions);
    result.total = shown.size();
    result.dropped = all->dropped + all->evicted;
    for (const Conflict* one : shown) {
      Conflict& told = result.conflicts.emplace_back(*one);
      if (!told.type.empty()) told.row = std::exchange(told.key, told.collection);
    }
    return cli.finish(net::encode_api_summary(result));
  }
  for (const Conflict* one : shown) {
    const std::string lost = value_of(one->loser_value, one->loser_deletes);
    const std::string won =
        value_of(one->winner_value, one->winner_deletes && one->winner_value != ap::kExpiredWinner);
    if (cli.plain()) {
      cli.print(lost_row_text(one->key) + "\t" + one->loser_id + "\t" + lost + "\t" +
                one->winner_id + "\t" + won);
    } else if (one->rule == kOrphanRule) {
      cli.print(lost_row_text(one->key) + "  " + lost + "  " + won + "  " + one->loser_id);
    } else if (is_misrouted(*one) || is_list_edit(*one)) {
      cli.print(late_write_text(*one) + "  " + won + "  " + time_ago(one->loser_wall) + "  " +
                one->loser_id);
    } else {
      cli.print(row_text(one->key) + "  " + lost + "  lost to  " + won + "  " +
                time_ago(one->loser_wall) + "  " + one->loser_id);
    }
  }
  for (const auto& [key, first, second] : conditions) {
    cli.print(cli.plain()
                  ? printable(key) + "\t" + first + "\t(condition)\t" + second + "\t(condition)"
                  : printable(key) + "  two conditional writes both succeeded  " + first + "  " +
                        second);
  }
  if (shown.empty() && conditions.empty()) cli.talk("(no write was lost to a concurrent write)");
  const auto misrouted = [](const Conflict* one) { return is_misrouted(*one); };
  if (std::ranges::any_of(shown, misrouted)) {
    cli.talk(
        "(a misrouted write was accepted by a node that did not know its keyspace; capstan restore "
        "ID repeats all misrouted or all renewed entries of that key, so run it once per key)");
  } else if (std::ranges::any_of(shown, [](const auto* one) { return !is_element(one->key); })) {
    cli.talk("(capstan restore ID reapplies a lost write as a new write)");
  }
  if (std::ranges::count(shown, kOrphanRule, &Conflict::rule) > 0) {
    cli.talk("(capstan keyspace merge-orphans PREFIX applies the orphaned writes)");
  }
  if (all->dropped > 0) {
    cli.talk("(older conflicts with only their IDs retained: " + std::to_string(all->dropped) +
             ")");
  }
  if (all->evicted > 0) {
    cli.talk("(older conflicts that have left the log: " + std::to_string(all->evicted) + ")");
  }
  return kExitDone;
}

// Cli::complain() is silent with --json, and these failures have no reply to print instead.
void report_not_restored(const std::string& text) { write_text(stderr, text + "\n"); }

std::string restore_advice(const std::string& element) {
  if (data::added_element(element)) return "a set element; use RW.ADD";
  const DataType type = collection_of(element).type;
  if (type == DataType::kList) return "a list element; use LSET, LINSERT or LREM";
  if (type == DataType::kSortedSet) return "a score; use ZADD";
  return type == DataType::kDocument ? "a JSON value; use JSON.SET" : "a hash field; use HSET";
}

// Sends as many commands in one transaction as the default limits allow.
int repeat_writes(Cli& cli, const std::vector<Conflict>& writes) {
  constexpr std::size_t kBytesAtOnce = 256 * 1024;
  const std::string key = printable(key_of_row(writes.front().key));
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  if (deadline_of(writes).value_or(kNever) <= now / std::chrono::milliseconds(1)) {
    report_not_restored("the TTL of these writes to " + key + " has ended. Nothing changed.");
    return kExitRefused;
  }
  OrExit<std::int64_t> deadline = -2;
  if (std::ranges::any_of(writes, &Conflict::loser_deletes) || is_renewed(writes.front())) {
    deadline = read_deadline(cli, key_of_row(writes.front().key));
  }
  if (!deadline) return deadline.error();
  std::vector<DataRequest> commands = commands_of(writes, *deadline);
  for (auto next = commands.begin(); next != commands.end();) {
    TxnRequest txn;
    txn.in_order = true;
    const auto done = next - commands.begin();
    for (std::size_t bytes = 0; next != commands.end(); ++next) {
      for (const std::string& word : next->args) bytes += word.size() + sizeof word;
      if (bytes > kBytesAtOnce && !txn.success.empty()) break;
      txn.success.push_back({std::move(*next)});
    }
    const auto answer = cli.ask(std::move(txn));
    const auto* result = answer ? std::get_if<TxnResult>(&answer->reply.body) : nullptr;
    if (result == nullptr) {
      if (done > 0)
        report_not_restored(std::to_string(done) + " writes to " + key + " were restored.");
      return answer ? cli.say_written(*answer, key + " restored") : answer.error();
    }
    for (const ResponseOp& response : result->responses) {
      const auto* data = std::get_if<DataResult>(&response.result);
      if (const auto* error = data != nullptr ? std::get_if<DataError>(&data->value) : nullptr) {
        report_not_restored("not all writes to " + key + " were restored: " + error->text);
        return kExitRefused;
      }
    }
    if (next == commands.end()) {
      return cli.say_written(*answer,
                             key + " restored, writes: " + std::to_string(commands.size()));
    }
  }
  return cli.finish("These writes left " + key + " unchanged.");
}

int restore_command(Cli& cli) {
  if (cli.words().size() != 1) {
    return cli.usage(
        "expected the ID of a lost write: capstan restore n1:3:17 (see capstan conflicts).");
  }
  const auto all = read_conflicts(cli);
  if (!all) return all.error();
  const auto [found, end] = all->entries.equal_range(cli.words()[0]);
  if (found == end) {
    report_not_restored("write " + printable(cli.words()[0]) +
                        " is not in the conflict log; see capstan conflicts.");
    return kExitNotFound;
  }
  const Conflict& lost = found->second;
  const auto twin = std::find_if(found, end, [&](const auto& entry) {
    const Conflict& other = entry.second;
    return other.keyspace != lost.keyspace || key_of_row(other.key) != key_of_row(lost.key);
  });
  if (twin != end) {
    return cli.usage("this write ID exists in several keyspaces, for the keys " +
                     row_text(lost.key) + " and " + row_text(twin->second.key) +
                     ". Select one with --keyspace=PREFIX. Nothing changed.");
  }
  if (lost.rule == kOrphanRule) {
    report_not_restored("this write is an orphan; apply it with capstan keyspace merge-orphans " +
                        keyspace_argument(lost.keyspace) + ". Nothing changed.");
    return kExitUsage;
  }
  if (is_misrouted(lost)) {
    std::vector<Conflict> writes;
    std::size_t edits = 0;
    for (const auto& [id, other] : all->entries) {
      if (are_restored_together(lost, other)) writes.push_back(other);
      edits += is_list_edit(other) && key_of_row(other.key) == key_of_row(lost.key) ? 1 : 0;
    }
    if (edits > 0) {
      report_not_restored("edits inside this list that must be repeated manually: " +
                          std::to_string(edits) + " (see capstan conflicts)");
    }
    return repeat_writes(cli, writes);
  }
  if (lost.winner_id.empty() && lost.winner_value == ap::kPartlyApplied) {
    report_not_restored("the cluster has counted an unknown part of the amount " +
                        printable(lost.loser_value) + ". Check " + row_text(lost.key) +
                        " and add the rest yourself. Nothing changed.");
    return kExitRefused;
  }
  if (is_lost_increment(lost) && !is_element(lost.key)) return repeat_writes(cli, {lost});
  if (is_element(lost.key)) {
    for (const auto& [id, part] : std::ranges::subrange(found, end)) {
      const std::string advice =
          is_lost_increment(part) ? "an increment; add it again" : restore_advice(part.key);
      report_not_restored("cannot restore " + advice + " in redis-cli for " + row_text(part.key) +
                          " " + value_of(part.loser_value, part.loser_deletes));
    }
    return kExitUsage;
  }
  RequestBody again = PutRequest{.key = lost.key, .value = lost.loser_value};
  if (lost.loser_expires_ms != 0) {
    const auto now = std::chrono::system_clock::now().time_since_epoch();
    if (lost.loser_expires_ms <= now / std::chrono::milliseconds(1)) {
      report_not_restored("the TTL of this write to " + row_text(lost.key) +
                          " has ended. Nothing changed.");
      return kExitRefused;
    }
    const std::string deadline = std::to_string(lost.loser_expires_ms);
    again = TxnRequest{
        {}, {{DataRequest{{"set", lost.key, lost.loser_value, "pxat", deadline}}}}, {}, true};
  }
  if (lost.loser_deletes) again = DeleteRangeRequest{.range = {lost.key, ""}};
  const auto answer = cli.ask(std::move(again));
  if (!answer) return answer.error();
  return cli.say_written(*answer, row_text(lost.key) + " restored to " +
                                      value_of(lost.loser_value, lost.loser_deletes));
}

}  // namespace

extern const Subcommand kConflictsCommand = {
    .name = "conflicts",
    .group = "Data",
    .summary = "show the conflict log (AP)",
    .completes = Completes::kKey,
    .run = conflicts_command,
    .help = R"(capstan conflicts [KEY] [flags]    show the conflict log (AP)

Lists the acknowledged writes that are not in the data: those that lost to a
concurrent write, and those that missed a keyspace change. It includes keyspaces
that have left AP mode. With --plain, the columns are key, losing ID, losing
value, winning ID and winning value.
)"};

extern const Subcommand kRestoreCommand = {
    .name = "restore",
    .group = "Data",
    .summary = "reapply a write that lost a conflict (AP)",
    .run = restore_command,
    .help = R"(capstan restore ID [flags]    reapply a write that lost a conflict (AP)

The value is written again, with its last known TTL, and replaces the current
one. A lost increment is added again. For a misrouted write, the command repeats
all misrouted writes of that node to the key. An ID that is not in capstan
conflicts exits with 3. For a field or element that lost to a concurrent write,
the command only names the Redis command to use, and exits with 2.
The deadline of a lease returns as a TTL.
)"};

}  // namespace capstan::node
