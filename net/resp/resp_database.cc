#include "net/resp/resp_database.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "core/util/check.h"
#include "datatypes/data_command.h"

namespace capstan::net {
namespace {

// Plans have no comparisons and no nested transactions from cluster version 2 on.
template <class Visit>
void each_planned_key(TxnRequest& request, const Visit& visit) {
  CAPSTAN_ASSERT(request.compare.empty() && request.failure.empty());
  for (RequestOp& operation : request.success) {
    if (auto* data = std::get_if<DataRequest>(&operation.op)) {
      const DataCommand* command = command_of(*data);
      CAPSTAN_ASSERT(command != nullptr && command->first_key > 0);
      command->each_key(data->args, visit);
    } else if (auto* put = std::get_if<PutRequest>(&operation.op)) {
      visit(put->key);
    } else {
      visit(std::get<RangeRequest>(operation.op).range.key);
    }
  }
}

bool is_multi_key_pop(ByteView command) {
  return command == "lmpop" || command == "zmpop" || command == "redelivery.pop";
}
bool is_stream_command(ByteView command) { return command.starts_with('x'); }

}  // namespace

std::expected<std::size_t, std::string> Database::parse(ByteView text) {
  const std::optional<std::int64_t> number = resp_number(text);
  if (!number) return not_a_number();
  if (*number < 0 || std::cmp_greater_equal(*number, kDatabases)) {
    return resp_error("ERR DB index is out of range");
  }
  return static_cast<std::size_t>(*number);
}

bool Database::contains(ByteView stored_key) const {
  return number_ == 0U ? !in_database_area(stored_key) : stored_key.starts_with(prefix());
}

std::optional<PlanError> Database::translate(std::string& key) const {
  if (contains(key.insert(0, prefix()))) return std::nullopt;
  PlanError error(std::string("ERR ") + kReservedKey);
  error.names_reserved_key = true;
  return error;
}

std::optional<PlanError> Database::translate(TxnRequest& request) const {
  std::optional<PlanError> error;
  each_planned_key(request, [&](std::string& key) {
    if (!error) error = translate(key);
  });
  return error;
}

void Database::translate(ByteView command, DataResult& result) const {
  if (prefix().empty()) return;
  const auto translate_first = [this](DataResult& list) {
    auto& key = std::get<std::string>(std::get<std::vector<DataResult>>(list.value).at(0).value);
    CAPSTAN_ASSERT(contains(key));
    key.erase(0, prefix().size());
  };
  if (auto* items = std::get_if<std::vector<DataResult>>(&result.value)) {
    if (is_multi_key_pop(command)) translate_first(result);
    if (command.starts_with("xread")) std::ranges::for_each(*items, translate_first);
  } else if (auto* error = std::get_if<DataError>(&result.value)) {  // NOGROUP quotes the key
    const std::size_t at = error->text.find(prefix());
    if (at != std::string::npos) error->text.erase(at, prefix().size());
  }
}

const RespCommand* Database::find_command(ByteView name) const {
  const RespCommand* command = find_resp_command(name);
  const bool is_new = command != nullptr && (command->flags & RespCommand::kSharded) != 0;
  return is_new && !number_ ? nullptr : command;
}

void Database::select(ByteView number, RespWriter& out) {
  const auto parsed = parse(number);
  if (!parsed) return out.error(parsed.error());
  number_ = *parsed;
  out.simple("OK");
}

bool Database::may_translate(const RespArgs& args) const {
  return number_ && (*number_ > 0 || std::any_of(args.begin() + 1, args.end(), in_database_area));
}

Planned Database::plan(const RespCommand& command, const RespArgs& args) const {
  const bool translates_itself = number_ && command.database_plan != nullptr;
  Planned plan = translates_itself ? command.database_plan(args, *this) : command.plan(args);
  if (!translates_itself && may_translate(args)) translate(plan);
  return plan;
}

void Database::translate(Planned& plan) const {
  if (!plan) return;
  if (auto error = translate(plan->ask)) {
    plan = std::unexpected(*std::move(error));
    return;
  }
  if (std::optional<RespPieces>& pieces = plan->pieces) {  // they name the same keys
    translate(pieces->first);
    pieces->next = [*this, next = std::move(pieces->next)](TxnResult& answer) mutable {
      std::optional<TxnRequest> more = next(answer);
      if (more) translate(*more);
      return more;
    };
  }
  const auto* data = std::get_if<DataRequest>(&plan->ask.success.front().op);
  const ByteView command = data != nullptr ? command_of(*data)->name : "";
  if (!is_multi_key_pop(command) && !is_stream_command(command)) return;
  plan->say = [*this, command, say = std::move(plan->say)](RespWriter& out,
                                                           TxnResult& txn) mutable {
    translate(command, std::get<DataResult>(txn.responses.at(0).result));
    say(out, txn);
  };
}

KeyRange Database::range_of(ByteView pattern) const {
  KeyRange range = range_of_glob(prefix() + std::string(pattern));
  // A pattern inside the area matches nothing in database 0.
  if (!contains(range.key)) range.end = range.key;
  return range;
}

std::string Database::resume_at(std::string stored_key) const {
  if (number_ == 0U && in_database_area(stored_key)) stored_key = kDatabaseAreaEnd;
  return stored_key;
}

std::vector<KeyRange> Database::parts_of(const KeyRange& range) const {
  std::vector<KeyRange> parts;
  const auto intersect = [&](ByteView from, ByteView to) {
    from = std::max<ByteView>(from, range.key);
    if (to.empty() || (!range.end.empty() && range.end < to)) to = range.end;
    if (to.empty() || from < to) parts.push_back({std::string(from), std::string(to)});
  };
  if (number_ == 0U) {
    intersect("", kDatabaseArea);
    intersect(kDatabaseAreaEnd, "");
  } else {
    intersect(prefix(), range_of("*").end);
  }
  return parts;
}

DatabaseSize Database::size(DatabaseSize total, const std::vector<DatabaseSize>& area) const {
  if (number_ == 0U) {
    for (const DatabaseSize& other : area) {
      total.keys -= std::min(total.keys, other.keys);
      total.expiring -= std::min(total.expiring, other.expiring);
    }
  } else if (number_) {
    total = *number_ < area.size() ? area[*number_] : DatabaseSize();
  }
  return {total.keys, std::min(total.expiring, total.keys)};
}

void skip_other_databases(RespPlan& plan) {
  if (!plan.pieces) return;
  const auto& data = std::get<DataRequest>(plan.ask.success.front().op);
  if (data.args[0] != "list" || in_database_area(data.args[1])) return;
  std::vector<RequestOp> lists;
  for (const KeyRange& part : Database(0).parts_of({data.args[1], data.args[2]})) {
    lists.push_back({DataRequest{{"list", part.key, part.end, data.args[3]}}});
  }
  plan.ask.success = std::move(lists);
}

Planned plan_copy(const RespArgs& args, Database database) {
  Database destination = database;
  bool replaces = false;
  for (std::size_t i = 3; i < args.size(); ++i) {
    if (is_word(args[i], "replace")) {
      replaces = true;
      continue;
    }
    if (!is_word(args[i], "db") || i + 1 == args.size()) return resp_error("ERR syntax error");
    const auto number = Database::parse(args[++i]);
    if (!number) return resp_error(number.error());
    destination = Database(*number);
  }
  std::string source(args[1]), target(args[2]);
  if (auto error = database.translate(source)) return std::unexpected(*std::move(error));
  if (auto error = destination.translate(target)) return std::unexpected(*std::move(error));
  RespArgs stored{args[0], source, target};
  if (replaces) stored.emplace_back("replace");
  return data_plan("copy", stored);
}

}  // namespace capstan::net
