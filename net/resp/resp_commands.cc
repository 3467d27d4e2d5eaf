#include "net/resp/resp_commands.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <iterator>
#include <map>
#include <utility>

#include "core/api/key_range.h"
#include "core/util/ascii.h"
#include "core/util/overloaded.h"
#include "core/util/sliced_containers.h"
#include "datatypes/data_command.h"
#include "datatypes/data_expiry.h"
#include "datatypes/name_index.h"
#include "datatypes/request_budget.h"
#include "datatypes/script_call.h"
#include "engine/command_check.h"
#include "net/resp/resp_data.h"
#include "net/resp/resp_database.h"
#include "net/resp/resp_pops.h"
#include "net/resp/resp_session.h"
#include "net/resp/resp_sets.h"
#include "net/resp/resp_streams.h"
#include "net/resp/resp_ttl.h"
#include "net/service/json_text.h"

namespace capstan::net {
namespace {

using Kind = RespCommand::Kind;

constexpr std::size_t kKeysAtOnce = 4096;
constexpr std::size_t kKeysReplyBytesMax = RequestLimits().reply_bytes;

// ---- What is asked ------------------------------------------------------------------------------

RequestOp put_op(ByteView key, ByteView value, bool previous = false) {
  PutRequest put;
  put.key = key;
  put.value = value;
  put.prev_kv = previous;
  return {std::move(put)};
}
RequestOp delete_op(ByteView key, bool previous = false) {
  DeleteRangeRequest erase;
  erase.range.key = key;
  erase.prev_kv = previous;
  return {std::move(erase)};
}
Compare exists(ByteView key, bool yes) {
  Compare compare;
  compare.target = CompareTarget::kCreate;
  compare.result = yes ? CompareResult::kGreater : CompareResult::kEqual;
  compare.range.key = key;
  return compare;
}

// ---- What is said -------------------------------------------------------------------------------

const KeyValue* found(const ResponseOp& response) {
  const auto* range = std::get_if<RangeResult>(&response.result);
  return range != nullptr && !range->kvs.empty() ? &range->kvs.front() : nullptr;
}
const KeyValue* previous(const ResponseOp& response) {
  if (const auto* put = std::get_if<PutResult>(&response.result)) {
    return put->prev ? &*put->prev : nullptr;
  }
  const auto* erase = std::get_if<DeleteRangeResult>(&response.result);
  return erase != nullptr && !erase->prevs.empty() ? &erase->prevs.front() : nullptr;
}
void say_value(RespWriter& out, const KeyValue* kv) {
  if (kv != nullptr) {
    out.bulk(kv->value);
  } else {
    out.null();
  }
}
void say_ok(RespWriter& out, TxnResult&) { out.simple("OK"); }
std::optional<CollectionKind> collection_in(const ResponseOp& response) {
  const auto* range = std::get_if<RangeResult>(&response.result);
  return range != nullptr ? range->holds_collection : std::nullopt;
}

// Reads one string. `reply` takes the writer and the key's value, which is null if it has none.
template <class WriteReply>
Planned string_read_plan(ByteView key, WriteReply reply) {
  Planned plan(std::in_place);
  plan->add<RangeRequest>().range.key = key;
  plan->say = [reply](RespWriter& out, TxnResult& txn) {
    const ResponseOp& response = txn.responses.at(0);
    const auto kind = collection_in(response);
    out.count_lookup(kind || found(response) != nullptr);
    if (kind) return out.error(data::not_a_string(*kind).text);
    reply(out, found(response));
  };
  return plan;
}
void say_previous(RespWriter& out, TxnResult& txn) {
  say_value(out, previous(txn.responses.at(0)));
}
void say_done(RespWriter& out, TxnResult& txn) { out.number(txn.succeeded ? 1 : 0); }

// ---- The commands -------------------------------------------------------------------------------

Planned plan_get(const RespArgs& args) { return string_read_plan(args[1], say_value); }

Planned plan_mget(const RespArgs& args) {
  RespPlan plan;
  plan.ask.success.reserve(args.size() - 1);
  for (const ByteView key : std::span(args).subspan(1)) plan.add<RangeRequest>().range.key = key;
  plan.say = [](RespWriter& out, TxnResult& txn) {
    if (std::ranges::count(txn.responses, CollectionKind::kHyperLogLog, collection_in) > 0) {
      return out.error(data::not_a_string(CollectionKind::kHyperLogLog).text);
    }
    out.array(txn.responses.size());
    for (const ResponseOp& response : txn.responses) {
      out.count_lookup(found(response) != nullptr || collection_in(response));
      say_value(out, found(response));
    }
  };
  return plan;
}

Planned plan_setnx(const RespArgs& args) { return data_plan("msetnx", args); }
Planned plan_setnx_version_1(const RespArgs& args) {
  return RespPlan{{{exists(args[1], false)}, {put_op(args[1], args[2])}, {}}, say_done};
}

Planned plan_plain_set(ByteView key, ByteView value) {
  Planned plan(std::in_place);
  auto& put = plan->add<PutRequest>();
  put.key = key;
  put.value = value;
  plan->say = say_ok;
  return plan;
}

// SET key value [NX | XX] [GET] [EX s | PX ms | EXAT s | PXAT ms | KEEPTTL]
Planned plan_set(const RespArgs& args) {
  return args.size() > 3 ? plan_moment(args) : plan_plain_set(args[1], args[2]);
}

Planned plan_getset(const RespArgs& args) {
  return data_plan("set", {args[0], args[1], args[2], "get"});
}
Planned plan_getset_version_1(const RespArgs& args) {
  return RespPlan{{{}, {put_op(args[1], args[2], true)}, {}}, say_previous};
}

Planned plan_getdel_version_1(const RespArgs& args) {
  return RespPlan{{{}, {delete_op(args[1], true)}, {}}, say_previous};
}

// Of a key that is named twice the last value counts, as in Redis.
std::expected<TxnRequest, std::string> pairs_of(const RespArgs& args) {
  if (args.size() % 2 == 0) {
    return resp_error("ERR wrong number of arguments for '" + std::string(args[0]) + "' command");
  }
  std::map<ByteView, ByteView> pairs;
  for (std::size_t i = 1; i < args.size(); i += 2) pairs[args[i]] = args[i + 1];
  TxnRequest ask;
  for (const auto& [key, value] : pairs) ask.success.push_back(put_op(key, value));
  return ask;
}

Planned plan_mset(const RespArgs& args) {
  auto ask = pairs_of(args);
  if (!ask) return std::unexpected(ask.error());
  return RespPlan{std::move(*ask), say_ok};
}

Planned plan_msetnx_version_1(const RespArgs& args) {
  auto ask = pairs_of(args);
  if (!ask) return std::unexpected(ask.error());
  for (const RequestOp& op : ask->success) {
    ask->compare.push_back(exists(std::get<PutRequest>(op.op).key, false));
  }
  return RespPlan{std::move(*ask), say_done};
}

Planned plan_strlen(const RespArgs& args) {
  return string_read_plan(args[1], [](RespWriter& out, const KeyValue* kv) {
    out.number(kv == nullptr ? 0 : static_cast<std::int64_t>(kv->value.size()));
  });
}

// Both ends belong to it; negative ones count from the end.
Planned plan_getrange(const RespArgs& args) {
  const auto from = resp_number(args[2]), to = resp_number(args[3]);
  if (!from || !to) return not_a_number();
  return string_read_plan(args[1], [from = *from, to = *to](RespWriter& out, const KeyValue* kv) {
    const ByteView value = kv == nullptr ? ByteView() : ByteView(kv->value);
    const auto size = static_cast<std::int64_t>(value.size());
    // As in Redis, an end that lies before the string selects its first byte.
    const auto at = [&](std::int64_t i) { return i < 0 ? std::max<std::int64_t>(size + i, 0) : i; };
    const std::int64_t begin = at(from), end = std::min(at(to), size - 1) + 1;
    if (begin >= end || (from < 0 && from > to)) return out.bulk("");
    out.bulk(value.substr(static_cast<std::size_t>(begin), static_cast<std::size_t>(end - begin)));
  });
}

// ---- Numbers and collections (datatypes/data_command.h) ----------------------------------------------

Planned plan_data(const RespArgs& args) {
  std::string name(args[0]);
  std::ranges::transform(name, name.begin(), lower_letter);
  return data_plan(std::move(name), args);
}

Planned plan_touch(const RespArgs& args) { return data_plan("exists", args); }

// MEMORY USAGE key [SAMPLES count]
Planned plan_memory(const RespArgs& args) {
  if (auto error = subcommand_error(args)) return resp_error(*std::move(error));
  if (args.size() == 3) return data_plan("memory.usage", {args[0], args[2], "5"});
  if (args.size() != 5 || !is_word(args[3], "samples")) return resp_error("ERR syntax error");
  if (!resp_number(args[4])) return not_a_number();
  return data_plan("memory.usage", {args[0], args[2], args[4]});
}

// Many rows go in pieces.
Planned plan_del(const RespArgs& args) {
  RespPlan plan = data_plan("del", args);
  RespPieces pieces{data_plan("del.some", args).ask, nullptr};
  pieces.next = [ask = pieces.first,
                 gone = std::int64_t{0}](TxnResult& answer) mutable -> std::optional<TxnRequest> {
    DataResult& result = std::get<DataResult>(answer.responses.at(0).result);
    if (const auto* some = std::get_if<std::vector<DataResult>>(&result.value)) {
      gone += std::get<std::int64_t>(some->at(0).value);
      return ask;
    }
    if (auto* rest = std::get_if<std::int64_t>(&result.value)) *rest += gone;
    return std::nullopt;
  };
  plan.pieces = std::move(pieces);
  return plan;
}

TxnRequest ask_for_keys(const std::string& from, const std::string& to, std::size_t most) {
  TxnRequest ask;
  ask.success.push_back({DataRequest{{"list", from, to, std::to_string(most)}}});
  return ask;
}

Planned plan_keys_in(const RespArgs& args, Database database) {
  const auto [from, end] = database.range_of(args[1]);
  const std::string pattern(args[1]);
  RespPlan plan;
  plan.ask = ask_for_keys(from, end, 2'000'000'000);
  plan.pattern = std::make_shared<RespPattern>(RespPattern{pattern, database.prefix()});
  plan.say = [filter = plan.pattern, database](RespWriter& out, TxnResult& txn) {
    GlobMatcher glob = filter->matcher();
    std::vector<const std::string*> keys;
    for (const ResponseOp& page : txn.responses) {
      const auto& result = std::get<DataResult>(page.result);
      if (const auto* error = std::get_if<DataError>(&result.value)) return out.error(error->text);
      const auto& some = std::get<std::vector<DataResult>>(result.value);
      for (std::size_t i = 0; i + 1 < some.size(); i += 2) {
        const auto& key = std::get<std::string>(some[i].value);
        if (database.contains(key) && glob.matches(database.name_of(key))) keys.push_back(&key);
        SlicedTask::count_work(1 + key.size() / kBytesPerWork);
      }
    }
    if (glob.exceeded()) return out.limit_error(GlobMatcher::limit_error());
    out.array(keys.size());
    for (const std::string* key : keys) out.bulk(database.name_of(*key));
  };
  std::vector<KeyRange> ranges = database.parts_of({from, end});
  if (ranges.empty()) ranges.push_back({from, end});
  RespPieces pieces{ask_for_keys(ranges[0].key, ranges[0].end, kKeysAtOnce), nullptr};
  pieces.next =
      [glob = GlobMatcher(pattern), database, ranges = std::move(ranges), bytes = std::size_t{0},
       pages = std::vector<ResponseOp>()](TxnResult& answer) mutable -> std::optional<TxnRequest> {
    auto& result = std::get<DataResult>(answer.responses.at(0).result);
    auto& some = std::get<std::vector<DataResult>>(result.value);
    const bool more = some.size() == 2 * kKeysAtOnce;
    const std::string last = more ? std::get<std::string>(some[some.size() - 2].value) : "";
    auto& all =
        pages.emplace_back().result.emplace<DataResult>().value.emplace<std::vector<DataResult>>();
    for (std::size_t i = 0; i + 1 < some.size(); i += 2) {
      const auto& key = std::get<std::string>(some[i].value);
      if (!database.contains(key) || !glob.matches(database.name_of(key))) continue;
      bytes += kElementCost + key.size();
      all.push_back(std::move(some[i]));
      all.push_back(std::move(some[i + 1]));
    }
    if (glob.exceeded() || bytes > kKeysReplyBytesMax) {
      result.value =
          DataError{glob.exceeded() ? GlobMatcher::limit_error()
                                    : "ERR refused: the reply of KEYS exceeds the limit of " +
                                          std::to_string(kKeysReplyBytesMax) + " bytes. Use SCAN"};
      return std::nullopt;
    }
    more ? void(ranges[0].key = last + '\0') : void(ranges.erase(ranges.begin()));
    if (!ranges.empty()) return ask_for_keys(ranges[0].key, ranges[0].end, kKeysAtOnce);
    answer.responses = std::move(pages);
    return std::nullopt;
  };
  plan.pieces = std::move(pieces);
  return plan;
}

Planned plan_keys(const RespArgs& args) { return plan_keys_in(args, Database()); }

// ---- All of them --------------------------------------------------------------------------------

// Those that datatypes/data_command.h does not have.
constexpr std::array kOwnCommands = std::to_array<RespCommand>({
    {"del", -2, Kind::kWrite, 1, -1, 1, plan_del},
    {"expire", -3, Kind::kWrite, 1, 1, 1, plan_moment},
    {"expireat", -3, Kind::kWrite, 1, 1, 1, plan_moment},
    {"expiretime", 2, Kind::kRead, 1, 1, 1, plan_moment},
    {"flag.get", -2, Kind::kRead, 1, 1, 1, plan_flag},
    {"get", 2, Kind::kRead, 1, 1, 1, plan_get},
    {"getdel", 2, Kind::kWrite, 1, 1, 1, plan_data, plan_getdel_version_1},
    {"getex", -2, Kind::kWrite, 1, 1, 1, plan_moment},
    {"getrange", 4, Kind::kRead, 1, 1, 1, plan_getrange},
    {"getset", 3, Kind::kWrite, 1, 1, 1, plan_getset, plan_getset_version_1},
    {"hrandfield", -2, Kind::kRead, 1, 1, 1, plan_random},
    {"json.mget", -3, Kind::kRead, 1, -2, 1, plan_documents},
    {"keys", 2, Kind::kRead, 0, 0, 0, plan_keys},
    {"memory", -2, Kind::kRead, 2, 2, 1, plan_memory},
    {"mget", -2, Kind::kRead, 1, -1, 1, plan_mget},
    {"mset", -3, Kind::kWrite, 1, -1, 2, plan_mset},
    {"msetnx", -3, Kind::kWrite, 1, -1, 2, plan_data, plan_msetnx_version_1},
    {"pexpire", -3, Kind::kWrite, 1, 1, 1, plan_moment},
    {"pexpireat", -3, Kind::kWrite, 1, 1, 1, plan_moment},
    {"pexpiretime", 2, Kind::kRead, 1, 1, 1, plan_moment},
    {"psetex", 4, Kind::kWrite, 1, 1, 1, plan_moment},
    {"pttl", 2, Kind::kRead, 1, 1, 1, plan_moment},
    {"set", -3, Kind::kWrite, 1, 1, 1, plan_set},
    {"setex", 4, Kind::kWrite, 1, 1, 1, plan_moment},
    {"setnx", 3, Kind::kWrite, 1, 1, 1, plan_setnx, plan_setnx_version_1},
    {"sintercard", -3, Kind::kRead, 0, 0, 0, plan_card},
    {"spop", -2, Kind::kWrite, 1, 1, 1, plan_random},
    {"srandmember", -2, Kind::kRead, 1, 1, 1, plan_random},
    {"strlen", 2, Kind::kRead, 1, 1, 1, plan_strlen},
    {"substr", 4, Kind::kRead, 1, 1, 1, plan_getrange},
    {"touch", -2, Kind::kRead, 1, -1, 1, plan_touch},
    {"ttl", 2, Kind::kRead, 1, 1, 1, plan_moment},
    {"unlink", -2, Kind::kWrite, 1, -1, 1, plan_del},
    {"zdiff", -3, Kind::kRead, 0, 0, 0, plan_join},
    {"zdiffstore", -4, Kind::kWrite, 1, 1, 1, plan_join},
    {"zinter", -3, Kind::kRead, 0, 0, 0, plan_join},
    {"zintercard", -3, Kind::kRead, 0, 0, 0, plan_card},
    {"zinterstore", -4, Kind::kWrite, 1, 1, 1, plan_join},
    {"zpopmax", -2, Kind::kWrite, 1, 1, 1, plan_zpop},
    {"zpopmin", -2, Kind::kWrite, 1, 1, 1, plan_zpop},
    {"zrandmember", -2, Kind::kRead, 1, 1, 1, plan_random},
    {"zunion", -3, Kind::kRead, 0, 0, 0, plan_join},
    {"zunionstore", -4, Kind::kWrite, 1, 1, 1, plan_join},
});
std::vector<RespCommand> all_commands() {
  std::vector<RespCommand> all(kOwnCommands.begin(), kOwnCommands.end());
  all.insert(all.end(), pop_commands().begin(), pop_commands().end());
  std::ranges::copy(stream_commands(), std::back_inserter(all));
  std::ranges::copy(RespSession::connection_commands(), std::back_inserter(all));
  for (const DataCommand& data : data_commands()) {
    // The store's own, and those that clients put otherwise.
    constexpr std::string_view kWithin[] = {
        "del.some", "end",          "evict", "evict.list",    "flush",
        "list",     "memory.usage", "part",  "scan.elements", "scan.keys"};
    if (std::ranges::find(kWithin, data.name) != std::end(kWithin) || is_script(data) ||
        data.name.starts_with("redelivery.") ||
        std::ranges::find(all, data.name, &RespCommand::name) != all.end()) {
      continue;
    }
    all.push_back({data.name, data.arity,
                   data.kind == DataCommand::Kind::kReads ? Kind::kRead : Kind::kWrite,
                   data.first_key, data.last_key, data.key_step, plan_data});
  }
  for (RespCommand& command : all) {
    using enum BorrowedCommand::Kind;
    if (command.name == "copy") command.database_plan = plan_copy;
    if (command.name == "keys") command.database_plan = plan_keys_in;
    if (command.plan == plan_get) command.borrowed = {kGet};
    if (command.plan == plan_set) command.borrowed = {kPut};
    if (command.plan == plan_del) command.borrowed = {kData, {}, find_data_command("del.some")};
    if (command.plan == plan_moment || command.plan == plan_getset) command.borrowed = {kData};
    const DataCommand* data = find_data_command(command.name);
    if (command.plan == plan_del) command.same_as = find_data_command("del");
    if (command.plan == plan_data && command.database_plan == nullptr) command.same_as = data;
    if (command.borrowed || command.first_key != 1 || data == nullptr || !is_batchable(*data)) {
      continue;
    }
    command.borrowed = {kData, {}, command.same_as};
  }
  std::ranges::sort(all, {}, &RespCommand::name);
  return all;
}

}  // namespace

std::span<const RespCommand> resp_commands() {
  static const std::vector<RespCommand> all = all_commands();
  return all;
}

const RespCommand* find_resp_command(ByteView name) {
  std::array<char, 16> word;
  if (name.size() > word.size()) return nullptr;
  std::ranges::transform(name, word.begin(), lower_letter);
  static const NameIndex<RespCommand> index(resp_commands());
  return index.find({word.data(), name.size()});
}

bool is_word(ByteView text, std::string_view word) {
  return std::ranges::equal(text, word, {}, lower_letter);
}

std::optional<std::int64_t> resp_number(ByteView text) {
  // Redis accepts no leading zero and no negative zero.
  if ((text.size() > 1 && text[0] == '0') || text.starts_with("-0")) return std::nullopt;
  std::int64_t number = 0;
  const auto [end, problem] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (problem != std::errc() || end != text.data() + text.size()) return std::nullopt;
  return number;
}

KeyRange range_of_glob(ByteView pattern) {
  KeyRange range{glob_prefix(pattern), ""};
  if (!range.key.empty()) range.end = end_of_prefix(range.key);
  if (range.end == std::string(1, '\0')) range.end.clear();
  return range;
}

std::vector<std::pair<std::string, std::string>> listed(DataResult& result) {
  std::vector<std::pair<std::string, std::string>> out;
  auto& all = std::get<std::vector<DataResult>>(result.value);
  for (std::size_t i = 0; i + 1 < all.size(); i += 2) {
    out.emplace_back(std::get<std::string>(std::move(all[i].value)),
                     std::get<std::string>(std::move(all[i + 1].value)));
  }
  return out;
}

RequestBody body_of(TxnRequest&& ask) {
  if (!ask.compare.empty() || ask.success.size() != 1) return std::move(ask);
  return std::visit(
      [&](auto& one) -> RequestBody {
        using One = std::decay_t<decltype(one)>;
        if constexpr (std::is_same_v<One, std::monostate> || std::is_same_v<One, DataRequest>) {
          return std::move(ask);
        } else {
          return std::move(one);
        }
      },
      ask.success.front().op);
}

std::optional<std::string> subcommand_error(const RespArgs& args) {
  if (!is_word(args[0], "memory")) return std::nullopt;
  if (!is_word(args[1], "usage")) {
    return "ERR unknown subcommand '" + std::string(args[1].substr(0, 128)) +
           "'. MEMORY supports only USAGE";
  }
  if (args.size() == 2) return "ERR wrong number of arguments for 'memory|usage' command";
  return std::nullopt;
}

TxnResult& as_txn(ReplyBody& body, TxnResult& single) {
  if (auto* txn = std::get_if<TxnResult>(&body)) return *txn;
  single.succeeded = true;
  ResponseOp& one = single.responses.emplace_back();
  if (auto* range = std::get_if<RangeResult>(&body)) one.result = std::move(*range);
  if (auto* put = std::get_if<PutResult>(&body)) one.result = std::move(*put);
  if (auto* erase = std::get_if<DeleteRangeResult>(&body)) one.result = std::move(*erase);
  return single;
}

}  // namespace capstan::net
