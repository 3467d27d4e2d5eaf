#include "lab/run/script_commands.h"

#include <hiredis.h>
#include <memory>
#include <utility>
#include <variant>

#include "core/util/ascii.h"
#include "core/util/check.h"
#include "core/util/escape.h"
#include "datatypes/data_command.h"
#include "engine/request_traits.h"
#include "net/resp/resp_scripts.h"

namespace capstan::lab {
namespace {

LuaValue from_resp(const redisReply& reply) {
  if (reply.type == REDIS_REPLY_NIL) return {};
  if (reply.type == REDIS_REPLY_INTEGER) return {std::int64_t{reply.integer}};
  if (reply.type == REDIS_REPLY_ERROR) return {DataError{{reply.str, reply.len}}};
  if (reply.type != REDIS_REPLY_ARRAY) return {std::string(reply.str, reply.len)};
  LuaList items(reply.elements);
  for (std::size_t i = 0; i < items.size(); ++i) items[i] = from_resp(*reply.element[i]);
  return {std::move(items)};
}

LuaValue parse_resp(const std::string& bytes) {
  const std::unique_ptr<redisReader, void (*)(redisReader*)> reader(redisReaderCreate(),
                                                                    redisReaderFree);
  void* reply = nullptr;
  redisReaderFeed(reader.get(), bytes.data(), bytes.size());
  redisReaderGetReply(reader.get(), &reply);
  if (reply == nullptr) return {DataError{"ERR the reply is nested too deeply"}};
  const std::unique_ptr<void, void (*)(void*)> owned(reply, freeReplyObject);
  return from_resp(*static_cast<const redisReply*>(reply));
}

std::string shortened(const std::string& text) {
  return text.size() <= 70 ? text : text.substr(0, 35) + "..." + text.substr(text.size() - 30);
}

std::string reply_text(const LuaValue& reply) {
  if (const auto* number = std::get_if<std::int64_t>(&reply.value)) return std::to_string(*number);
  if (const auto* text = std::get_if<std::string>(&reply.value))
    return '"' + shortened(*text) + '"';
  if (const auto* error = std::get_if<DataError>(&reply.value)) return shortened(error->text);
  const auto* items = std::get_if<LuaList>(&reply.value);
  if (items == nullptr) return "nil";
  std::string text;
  for (const LuaValue& item : *items) text += (text.empty() ? "" : " ") + reply_text(item);
  return '[' + shortened(text) + ']';
}

}  // namespace

std::string replies_text(const LuaList& replies) {
  std::string text;
  for (const LuaValue& reply : replies) {
    if (text.size() >= 200) return escape_controls(text) + ", ...";
    text += (text.empty() ? "" : ", ") + reply_text(reply);
  }
  return escape_controls(text);
}

Status ScriptCommands::add(const std::vector<std::string>& words, Rng& rng, Micros unix_time) {
  const std::string name = escape_controls(shortened(words.at(0)));
  const auto invalid = [&](const std::string& why) {
    return fail(ErrorCode::kInvalid, name + ": " + why);
  };
  const std::string needs_key =
      "a script can send only commands that name their keys and do not block; see also db.multi "
      "and db.read_for_update";
  const std::string lower = ascii_lower(words[0]);
  if (lower.starts_with("evalsha")) return invalid("send the source with EVAL or EVAL_RO");
  if (lower == "eval" || lower == "eval_ro") {
    if (words.size() < 3) return invalid("wrong number of arguments");
    auto call = net::parse_eval({words.begin(), words.end()});
    if (!call) return invalid(call.error());
    if (declared_keys(call->request()).empty()) return invalid(needs_key);
    call->read_only = lower == "eval_ro";
    call->seed = rng.next();
    call->received = unix_time;
    net::RespPlan plan = net::plan_script(*call, [](ByteView, ByteView) {});
    restrict_scripts(plan.ask, [](ByteView) { return true; });
    std::vector<std::string> shown = words;
    shown[1] = "<script>";
    append(shown, std::move(plan));
    return {};
  }
  const net::RespCommand* command = net::find_resp_command(words[0]);
  if (command == nullptr) return invalid("unknown command");
  const bool blocks = command->name.starts_with('b') &&
                      (command->name.contains("pop") || command->name == "blmove");
  if (command->plan == nullptr || blocks) return invalid(needs_key);
  if (!command->fits(words.size())) return invalid("wrong number of arguments");
  auto plan = command->plan({words.begin(), words.end()});
  if (!plan) return invalid(plan.error().message());
  CAPSTAN_ASSERT(plan->ask.compare.empty());
  if (plan->ask.success.empty()) return invalid(needs_key);
  for (RequestOp& op : plan->ask.success) {
    if (auto* data = std::get_if<DataRequest>(&op.op)) {
      const DataCommand* stored = command_of(*data);
      if (stored == nullptr) return invalid("wrong number of arguments");
      if (stored->first_key == 0) return invalid(needs_key);
      if (command->plan == net::find_resp_command("spop")->plan)
        data->args.at(2) = std::to_string(rng.next() >> 1);
    }
  }
  append(words, *std::move(plan));
  return {};
}

void ScriptCommands::append(const std::vector<std::string>& words, net::RespPlan plan) {
  for (const RequestOp& op : plan.ask.success) txn_.success.push_back(op);
  plans_.push_back(std::move(plan));
  std::string line;
  for (const std::string& word : words) line += (line.empty() ? "" : " ") + word;
  lines_.push_back(shortened(line));
}

bool ScriptCommands::writes() const { return is_write(txn_); }

LuaList ScriptCommands::replies(TxnResult& result) {
  LuaList all;
  std::size_t next = 0;
  for (net::RespPlan& plan : plans_) {
    TxnResult own{true, std::vector<ResponseOp>(plan.ask.success.size())};
    for (ResponseOp& response : own.responses) response = std::move(result.responses.at(next++));
    std::string bytes;
    net::RespWriter out(bytes, 2);
    plan.say(out, own);
    all.push_back(parse_resp(bytes));
  }
  return all;
}

std::string ScriptCommands::text() const {
  std::string text;
  for (const std::string& line : lines_) {
    if (text.size() >= 200) return escape_controls(text) + ", ...";
    text += (text.empty() ? "" : ", ") + line;
  }
  return escape_controls(text);
}

std::string ScriptCommands::transcript(const LuaList& replies) const {
  std::string text;
  for (std::size_t i = 0; i < lines_.size() && text.size() < 200; ++i)
    text += (i == 0 ? "" : ", ") + lines_[i] + " -> " +
            (replies.empty() ? "no result" : reply_text(replies[i]));
  return escape_controls(text);
}

}  // namespace capstan::lab
