#include "lab/program/redis_command.h"

#include <algorithm>
#include <cctype>

#include "core/util/check.h"
#include "core/util/escape.h"
#include "engine/request_keys.h"

namespace capstan::lab {
namespace {

constexpr std::size_t kArgumentBytesMax = 40;

// A serialized value is shown by its size, and a script on one line.
std::string argument_text(ByteView arg, bool is_first) {
  std::string word;
  std::size_t used = 0;
  for (; used < arg.size() && word.size() < kArgumentBytesMax; ++used) {
    const auto byte = static_cast<unsigned char>(arg[used]);
    if (std::isspace(byte) == 0) {
      if (byte < ' ' && !is_first) return '<' + std::to_string(arg.size()) + " bytes>";
      word += arg[used];
    } else if (!word.ends_with(' ')) {
      word += ' ';
    }
  }
  word = escape_controls(word) + (used < arg.size() ? "..." : "");
  return word.empty() || word.contains(' ') ? '"' + word + '"' : word;
}

std::string command_text(const net::RespArgs& args, bool hides_arguments) {
  constexpr std::size_t kTextBytesMax = 70;
  std::string text = escape_controls(args[0].substr(0, kArgumentBytesMax));
  std::ranges::transform(text, text.begin(), [](unsigned char c) { return std::toupper(c); });
  for (std::size_t i = 1; i < args.size(); ++i) {
    if (hides_arguments || text.size() > kTextBytesMax) return text + " ...";
    text += ' ' + argument_text(args[i], i == 1);
  }
  return text;
}

// Requires the arity of the command.
std::vector<std::string> command_keys(const net::RespCommand& row, const net::RespArgs& args) {
  using enum net::RespCommand::Effect;
  std::vector<std::string> keys;
  std::int64_t first = row.first_key, step = row.key_step;
  std::int64_t last = row.last_key < 0 ? std::ssize(args) + row.last_key : row.last_key;
  if (row.effect == kRunsSource || row.effect == kRunsDigest) {
    first = 3;
    step = 1;
    last = 2 + std::clamp<std::int64_t>(net::resp_number(args[2]).value_or(0), 0, std::ssize(args));
  }
  for (std::int64_t i = first; i > 0 && i <= last && i < std::ssize(args); i += step)
    keys.emplace_back(args[static_cast<std::size_t>(i)]);
  if (first > 0 || row.plan == nullptr) return keys;
  // The positions of the keys depend on the other arguments.
  if (const net::Planned plan = row.plan(args)) {
    each_named_range(plan->ask, [&](const KeyBounds& range) {
      if (range.single) keys.push_back(range.from);
    });
  }
  return keys;
}

}  // namespace

RedisCommand RedisCommand::of(const net::RespArgs& args, ByteView encoded) {
  using enum Effect;
  using Kind = net::RespCommand::Kind;
  CAPSTAN_ASSERT(!args.empty());
  const net::RespCommand* row = net::find_resp_command(args[0]);
  // The arguments of a login are secret.
  RedisCommand command{.bytes = std::string(encoded),
                       .text = command_text(args, row && row->effect == kSetsConnection)};
  if (row == nullptr || !row->fits(args.size())) return command;
  command.keys = command_keys(*row, args);
  command.effect = row->effect;
  command.writes = row->kind == Kind::kWrite || row->effect == kBeginsTransaction ||
                   row->effect == kEndsTransaction || row->effect == kWatches ||
                   row->effect == kFlushes;
  command.uses_data =
      command.writes || row->kind == Kind::kRead || (row->flags & net::RespCommand::kDatabase) != 0;
  command.is_about_last_write = (row->flags & net::RespCommand::kAboutLastWrite) != 0;
  if (row->effect == kUsesCursor) command.cursor = args[1 + command.keys.size()];
  if (row->effect == kRunsSource) {
    net::RespWriter out(command.script_load, 2);
    out.array(3);
    for (const ByteView word : {ByteView("SCRIPT"), ByteView("LOAD"), args[1]}) out.bulk(word);
  }
  return command;
}

}  // namespace capstan::lab
