#include "net/resp/resp_json_format.h"

#include <utility>
#include <variant>

#include "core/util/sliced_task.h"

namespace capstan::net {
namespace {

struct JsonFormat {
  // The request's budget covers only the compact text.
  static constexpr std::size_t kAddedBytesMax = std::size_t{16} << 20;
  std::string indent, newline, space;

  DataResult apply(ByteView compact) const {
    std::string text;
    std::size_t depth = 0;
    const auto fits = [&] { return text.size() <= compact.size() + kAddedBytesMax; };
    const auto break_line = [&] {
      text += newline;
      for (std::size_t i = 0; i < depth && fits(); ++i) text += indent;
      SlicedTask::count_work();
    };
    bool in_string = false;
    for (std::size_t at = 0; at < compact.size() && fits(); ++at) {
      const char c = compact[at];
      if (const ByteView two = compact.substr(at, 2); c == '\\' || two == "[]" || two == "{}") {
        text += two;
        ++at;
        continue;
      }
      if (c == '"') in_string = !in_string;
      if (!in_string && (c == ']' || c == '}')) {
        --depth;
        break_line();
      }
      text += c;
      if (in_string) continue;
      if (c == '[' || c == '{') ++depth;
      if (c == '[' || c == '{' || c == ',') break_line();
      if (c == ':') text += space;
    }
    if (fits()) return {std::move(text)};
    return {DataError{"ERR refused: INDENT, NEWLINE and SPACE can add at most 16 MiB to a reply"}};
  }
};

}  // namespace

Planned plan_json_get(const RespArgs& args, Database database) {
  RespPlan plan = data_plan("json.get", args);
  if (auto error = database.translate(plan.ask)) return resp_error(*std::move(error));
  JsonFormat format;
  std::size_t i = 2;
  for (; i + 1 < args.size(); i += 2) {
    if (is_word(args[i], "indent")) {
      format.indent = args[i + 1];
    } else if (is_word(args[i], "newline")) {
      format.newline = args[i + 1];
    } else if (is_word(args[i], "space")) {
      format.space = args[i + 1];
    } else {
      break;
    }
  }
  if (i == 2) return plan;
  plan.say = [format = std::move(format), say = std::move(plan.say)](RespWriter& out,
                                                                     TxnResult& txn) mutable {
    auto& result = std::get<DataResult>(txn.responses.at(0).result);
    if (const auto* json = std::get_if<std::string>(&result.value)) {
      result = format.apply(*json);
      const auto* error = std::get_if<DataError>(&result.value);
      if (error != nullptr) return out.limit_error(error->text);
    }
    say(out, txn);
  };
  return plan;
}

}  // namespace capstan::net
