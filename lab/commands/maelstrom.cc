#include "lab/commands/maelstrom.h"

#include <algorithm>
#include <cstdint>
#include <expected>
#include <nlohmann/json.hpp>
#include <optional>
#include <utility>

#include "core/api/key_range.h"
#include "core/util/json_depth.h"
#include "core/util/limits.h"
#include "lab/run/typed_commands.h"
#include "net/service/json_text.h"

namespace capstan::lab {
namespace {

using Json = nlohmann::json;

// Of Maelstrom's errors; 0 and 13 alone leave open whether it happened.
enum ErrorNumber : int {
  kTimeout = 0,
  kNotSupported = 10,
  kTemporarilyUnavailable = 11,
  kMalformedRequest = 12,
  kCrash = 13,
  kAbort = 14,
  kKeyDoesNotExist = 20,
  kPreconditionFailed = 22,
};
struct Problem {
  ErrorNumber number;
  std::string text;
};

// What an answer says beside its type.
using Said = std::expected<Json, Problem>;

struct Question {
  RequestBody body;
  std::function<Said(const ReplyBody&)> said = [](const ReplyBody&) { return Json::object(); };
};

constexpr const char* kMemberType = "capstan";

std::string text_of(const Json& json) {
  return json.dump(-1, ' ', false, Json::error_handler_t::replace);
}

// ---- Registers ----------------------------------------------------------------------------------

RangeRequest get(const Json& key) { return {.range = {text_of(key), ""}}; }
PutRequest put(const Json& key, const Json& value) {
  return {.key = text_of(key), .value = text_of(value)};
}
// What was read of one key; `absent`: nothing.
template <class Result>
Json value_in(const Result& result, Json absent = nullptr) {
  const std::vector<KeyValue>& kvs = std::get<RangeResult>(result).kvs;
  return kvs.empty() ? std::move(absent) : Json::parse(kvs[0].value);
}
template <class Result>
Said existing_value_in(const Result& result) {
  if (std::get<RangeResult>(result).kvs.empty()) {
    return std::unexpected(Problem{kKeyDoesNotExist, "key does not exist"});
  }
  return value_in(result);
}

std::optional<Question> read_register(const Json& body) {
  return Question{get(body.at("key")), [](const ReplyBody& reply) -> Said {
                    Said value = existing_value_in(reply);
                    return value ? Json{{"value", std::move(*value)}} : value;
                  }};
}

std::optional<Question> write_register(const Json& body) {
  return Question{put(body.at("key"), body.at("value"))};
}

std::optional<Question> compare_and_set(const Json& body) {
  const Json& key = body.at("key");
  TxnRequest txn;
  Compare& same = txn.compare.emplace_back();
  same.target = CompareTarget::kValue;
  same.range.key = text_of(key);
  same.value = text_of(body.at("from"));
  txn.success.push_back({put(key, body.at("to"))});
  txn.failure.push_back({get(key)});
  return Question{
      std::move(txn), [](const ReplyBody& reply) -> Said {
        const auto& result = std::get<TxnResult>(reply);
        if (result.succeeded) return Json::object();
        const Said value = existing_value_in(result.responses.at(0).result);
        if (!value) return value;
        return std::unexpected(Problem{kPreconditionFailed, "the value is " + text_of(*value)});
      }};
}

// ---- Transactions -------------------------------------------------------------------------------

// A list has a row for each element, which is there only once. They are in the order in which they
// were made, those of one transaction by their numbers in it.
std::string list_name(const Json& key) { return text_of(key) + '/'; }
RangeRequest get_list(const Json& key) {
  return {.range = {list_name(key), end_of_prefix(list_name(key))}};
}
PutRequest append(const Json& key, std::size_t number, const Json& element) {
  const std::string text = text_of(element);
  const std::string digits = std::to_string(10 * kTxnOpsMaxInOrder + number);  // as many for all
  return {.key = list_name(key) + digits + text, .value = text};
}
Json list_in(std::vector<KeyValue> rows) {
  std::ranges::stable_sort(rows, {}, &KeyValue::create_revision);
  Json list;  // null: it is absent
  for (const KeyValue& row : rows) list.push_back(Json::parse(row.value));
  return list;
}

// [["r", key, null], ["w", key, value], ...], answered with what was read in its place.
std::optional<Question> transaction(const Json& body, bool of_lists) {
  const Json& asked = body.at("txn");
  TxnRequest txn;
  txn.in_order = true;
  for (const Json& op : asked) {
    const Json& key = op.at(1);
    if (op.at(0) == "r") {
      txn.success.push_back({of_lists ? get_list(key) : get(key)});
    } else if (op.at(0) == (of_lists ? "append" : "w")) {
      txn.success.push_back(
          {of_lists ? append(key, txn.success.size(), op.at(2)) : put(key, op.at(2))});
    } else {
      return std::nullopt;
    }
  }
  return Question{std::move(txn), [asked, of_lists](const ReplyBody& reply) -> Said {
                    Json done = asked;
                    for (std::size_t i = 0; i < done.size(); ++i) {
                      if (done[i][0] != "r") continue;
                      const auto& read = std::get<TxnResult>(reply).responses.at(i).result;
                      done[i][2] =
                          of_lists ? list_in(std::get<RangeResult>(read).kvs) : value_in(read);
                    }
                    return Json{{"txn", std::move(done)}};
                  }};
}
std::optional<Question> register_transaction(const Json& body) { return transaction(body, false); }
std::optional<Question> list_transaction(const Json& body) { return transaction(body, true); }

// ---- Sets and numbers ---------------------------------------------------------------------------

Said done(const ReplyBody& reply) {
  const auto& result = std::get<DataResult>(std::get<TxnResult>(reply).responses.at(0).result);
  const auto* error = std::get_if<DataError>(&result.value);
  if (error != nullptr) return std::unexpected(Problem{kAbort, error->text});
  return Json::object();
}

Question add_to_set(const Json& element) {
  return {single_command({"sadd", "set", text_of(element)}), done};
}
Question read_set(const char* name) {
  return {single_command({"smembers", "set"}), [name](const ReplyBody& reply) -> Said {
            const auto& all =
                std::get<DataResult>(std::get<TxnResult>(reply).responses.at(0).result);
            Json elements = Json::array();
            for (const DataResult& each : std::get<std::vector<DataResult>>(all.value)) {
              elements.push_back(Json::parse(std::get<std::string>(each.value)));
            }
            return Json{{name, std::move(elements)}};
          }};
}

std::optional<Question> add_element(const Json& body) { return add_to_set(body.at("element")); }
std::optional<Question> read_elements(const Json&) { return read_set("value"); }
std::optional<Question> broadcast(const Json& body) { return add_to_set(body.at("message")); }
std::optional<Question> read_messages(const Json&) { return read_set("messages"); }

std::optional<Question> add(const Json& body) {
  const auto delta = body.at("delta").get<std::int64_t>();
  return Question{single_command({"incrby", "counter", std::to_string(delta)}), done};
}
std::optional<Question> add_only(const Json& body) {
  return body.at("delta") < 0 ? std::nullopt : add(body);
}
std::optional<Question> read_counter(const Json&) {
  return Question{RangeRequest{.range = {"counter", ""}}, [](const ReplyBody& reply) -> Said {
                    return Json{{"value", value_in(reply, 0)}};
                  }};
}

// ---- Workloads ----------------------------------------------------------------------------------

constexpr MaelstromWorkload kWorkloads[] = {
    {"lin-kv", Mode::kCp},     {"txn-rw-register", Mode::kCp}, {"txn-list-append", Mode::kCp},
    {"g-set", Mode::kAp},      {"broadcast", Mode::kAp},       {"g-counter", Mode::kAp},
    {"pn-counter", Mode::kAp},
};

struct Word {
  std::string_view workload, type;
  std::optional<Question> (*ask)(const Json& body);  // nullopt: not as the workload has it
};
constexpr Word kWords[] = {
    {"lin-kv", "read", read_register},
    {"lin-kv", "write", write_register},
    {"lin-kv", "cas", compare_and_set},
    {"txn-rw-register", "txn", register_transaction},
    {"txn-list-append", "txn", list_transaction},
    {"g-set", "add", add_element},
    {"g-set", "read", read_elements},
    {"broadcast", "broadcast", broadcast},
    {"broadcast", "read", read_messages},
    {"g-counter", "add", add_only},
    {"g-counter", "read", read_counter},
    {"pn-counter", "add", add},
    {"pn-counter", "read", read_counter},
};

// ---- Answers ------------------------------------------------------------------------------------

// Of a request without which there is none.
struct Sender {
  std::string self, client;
  std::int64_t message;
  std::string type;

  std::string line(Json body) const {
    body["in_reply_to"] = message;
    return text_of({{"src", self}, {"dest", client}, {"body", std::move(body)}}) + '\n';
  }
  std::string ok(Json body = Json::object()) const {
    body["type"] = type + "_ok";
    return line(std::move(body));
  }
  std::string error(const Problem& problem) const {
    return line({{"type", "error"}, {"code", problem.number}, {"text", problem.text}});
  }
};

ErrorNumber number_of(const Reply& reply) {
  if (reply.outcome == Outcome::kUnknown) {
    return reply.reason == Reason::kTimeout ? kTimeout : kCrash;
  }
  switch (reply.reason) {
    case Reason::kNotInAp:
    case Reason::kNotSupported:
      return kNotSupported;
    case Reason::kNoQuorum:
    case Reason::kNoLeader:
    case Reason::kNotLeader:
    case Reason::kLeaderLost:
    case Reason::kTimeout:
    case Reason::kOverloaded:
    case Reason::kNoSpace:
    case Reason::kShuttingDown:
    case Reason::kRecovering:
      return kTemporarilyUnavailable;
    default:
      return kAbort;
  }
}

MaelstromHeard asked(const Word& word, const Json& body, Sender sender) {
  std::optional<Question> question;
  try {
    question = word.ask(body);
  } catch (const Json::exception&) {  // a field is missing, or of another type
  }
  if (!question)
    return sender.error(
        {kMalformedRequest, "malformed " + std::string(word.workload) + " request. Not applied"});
  MaelstromAsk ask;
  ask.request.body = std::move(question->body);
  ask.answer = [sender = std::move(sender), said = std::move(question->said)](const Reply& reply) {
    if (reply.outcome != Outcome::kOk && reply.outcome != Outcome::kOkLocal) {
      return sender.error({number_of(reply), reply.detail});
    }
    Said words = said(reply.body);
    return words ? sender.ok(std::move(*words)) : sender.error(words.error());
  };
  return ask;
}

MaelstromHeard understand_message(std::string_view workload, const Json& message) {
  const Json& body = message.at("body");
  const auto type = body.at("type").get<std::string>();
  const auto from = message.at("src").get<std::string>();
  if (type == kMemberType) {
    auto bytes = net::base64_decoded(body.at("frame").get<std::string>());
    if (!bytes) return {};
    return MaelstromFrame{from, std::move(*bytes)};
  }
  Sender sender{message.at("dest"), from, body.at("msg_id"), type};
  if (type == "init") return MaelstromInit{body.at("node_id"), body.at("node_ids"), sender.ok()};
  if (type == "topology") return sender.ok();  // our members all know each other
  for (const Word& word : kWords) {
    if (word.workload == workload && word.type == type) {
      return asked(word, body, std::move(sender));
    }
  }
  return sender.error({kNotSupported, std::string(workload) + " does not support " + type});
}

}  // namespace

std::span<const MaelstromWorkload> maelstrom_workloads() { return kWorkloads; }

MaelstromHeard understand(std::string_view workload, std::string_view line) {
  try {
    return understand_message(workload, Json::parse(depth_limited(line)));
  } catch (const Json::exception&) {
    return {};
  }
}

std::string maelstrom_frame(const std::string& from, const std::string& to, ByteView bytes) {
  return text_of({{"src", from},
                  {"dest", to},
                  {"body", {{"type", kMemberType}, {"frame", net::base64_encoded(bytes)}}}}) +
         '\n';
}

}  // namespace capstan::lab
