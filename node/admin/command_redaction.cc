#include "node/admin/command_redaction.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <string_view>

#include "core/util/hash.h"
#include "datatypes/data_command.h"
#include "datatypes/data_elements.h"
#include "datatypes/json_path.h"

namespace capstan::node {
namespace {

constexpr int kRedactedDepthMax = 128;

// One letter for each argument after the command name: (k)eep, (n)ame, (v)alue, JSON (p)ath,
// (j)SON document or lexical (b)ound. `repeated` applies cyclically after `leading`.
struct ArgumentRoles {
  std::string_view command, leading, repeated;
};
constexpr ArgumentRoles kArgumentRoles[] = {{"bounded.add", "", "k"},
                                            {"bounded.take", "", "k"},
                                            {"copy", "", "k"},
                                            {"flush", "", "k"},
                                            {"getex", "", "k"},
                                            {"hincrby", "k", "nv"},
                                            {"hincrbyfloat", "k", "nv"},
                                            {"hmset", "k", "nv"},
                                            {"hset", "k", "nv"},
                                            {"hsetnx", "k", "nv"},
                                            {"hdel", "k", "n"},
                                            {"json.clear", "k", "p"},
                                            {"json.del", "k", "p"},
                                            {"json.forget", "k", "p"},
                                            {"json.merge", "kp", "j"},
                                            {"json.numincrby", "kp", "v"},
                                            {"json.set", "kpj", "k"},
                                            {"linsert", "kk", "n"},
                                            {"lmove", "", "k"},
                                            {"lmpop", "", "k"},
                                            {"lpop", "", "k"},
                                            {"lpush", "k", "n"},
                                            {"lpushx", "k", "n"},
                                            {"lrem", "kk", "n"},
                                            {"lset", "kk", "n"},
                                            {"ltrim", "", "k"},
                                            {"max.set", "", "k"},
                                            {"min.set", "", "k"},
                                            {"msetnx", "", "kv"},
                                            {"pexpire", "", "k"},
                                            {"pexpireat", "", "k"},
                                            {"pfadd", "k", "n"},
                                            {"rpop", "", "k"},
                                            {"rpush", "k", "n"},
                                            {"rpushx", "k", "n"},
                                            {"rw.add", "k", "n"},
                                            {"rw.rem", "k", "n"},
                                            {"sadd", "k", "n"},
                                            {"set", "kv", "k"},
                                            {"smove", "kk", "n"},
                                            {"spop", "", "k"},
                                            {"srem", "k", "n"},
                                            {"zadd", "k", "kn"},
                                            {"zdiffstore", "", "k"},
                                            {"zincrby", "kk", "n"},
                                            {"zinterstore", "", "k"},
                                            {"zmpop", "", "k"},
                                            {"zpopmax", "", "k"},
                                            {"zpopmin", "", "k"},
                                            {"zrem", "k", "n"},
                                            {"zremrangebylex", "k", "b"},
                                            {"zremrangebyrank", "", "k"},
                                            {"zremrangebyscore", "", "k"},
                                            {"zunionstore", "", "k"}};

std::string hashed_name(std::string_view name) {
  return id_text(static_cast<std::int64_t>(xxh3(name)));
}

std::string value_placeholder(const std::string& value) {
  if (value.empty()) return value;
  if (data::integer(value)) return "1";
  return score_of(value) ? "0.5" : "v";
}

std::string redacted_path(const std::string& text) {
  const auto path = read_json_path(text);
  if (!path) return "$..";  // invalid, like the original
  std::string out = path->lists ? "$" : "";
  for (const JsonPath::Step& step : path->steps) {
    const auto* name = std::get_if<std::string>(&step);
    out += name != nullptr ? "[\"" + hashed_name(*name) + "\"]"
                           : '[' + std::to_string(std::get<std::int64_t>(step)) + ']';
  }
  return out.empty() ? "." : out;
}

std::string redacted_document(const nlohmann::json& json, int depth) {
  if (json.is_discarded() || depth > kRedactedDepthMax) return "invalid";
  if (json.is_null()) return "null";  // deletes a member in JSON.MERGE
  if (json.is_number()) return json.is_number_integer() ? "1" : "0.5";
  if (json.is_array()) return json.empty() ? "[]" : "[1]";  // arrays are written whole
  if (!json.is_object()) return "\"v\"";
  std::string members;
  for (const auto& member : json.items()) {
    members += members.empty() ? "\"" : ",\"";
    members += hashed_name(member.key()) + "\":" + redacted_document(member.value(), depth + 1);
  }
  return '{' + members + '}';
}

std::string redacted_argument(char role, const std::string& argument) {
  switch (role) {
    case 'k':
      return argument;
    case 'n':
      return hashed_name(argument);
    case 'p':
      return redacted_path(argument);
    case 'j':
      return redacted_document(nlohmann::json::parse(argument, nullptr, false), 0);
    case 'b':
      return argument.size() < 2 ? argument : argument[0] + hashed_name(argument.substr(1));
    default:
      return value_placeholder(argument);
  }
}

bool is_zadd_option(const std::string& argument) {
  constexpr std::string_view kWords[] = {"nx", "xx", "gt", "lt", "ch", "incr"};
  return std::ranges::any_of(kWords, [&](auto word) { return data::is(argument, word); });
}

}  // namespace

std::vector<std::string> redact_command(const std::vector<std::string>& args) {
  const auto* listed = std::ranges::find(kArgumentRoles, args[0], &ArgumentRoles::command);
  const bool is_listed = listed != std::end(kArgumentRoles);
  std::string roles = "k";
  if (is_listed) roles += listed->leading;
  while (args[0] == "zadd" && roles.size() < args.size() && is_zadd_option(args[roles.size()])) {
    roles += 'k';
  }
  // An unlisted command keeps only its keys, so a new command cannot leak a value.
  while (roles.size() < args.size()) roles += is_listed ? listed->repeated : "v";
  roles.resize(args.size());
  if (const DataCommand* command = find_data_command(args[0]);
      command != nullptr && command->fits(args.size())) {
    command->each_key(roles, [](char& role) { role = 'k'; });
  }
  std::vector<std::string> out;
  out.reserve(args.size());
  for (std::size_t i = 0; i < args.size(); ++i) out.push_back(redacted_argument(roles[i], args[i]));
  return out;
}

}  // namespace capstan::node
