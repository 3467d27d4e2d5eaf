#include "lab/run/script_numbers.h"

#include <algorithm>
#include <charconv>
#include <optional>
#include <ranges>

#include "core/util/ascii.h"

namespace capstan::lab {
namespace {

struct ExpirySyntax {
  std::string_view word;
  std::size_t distance;  // from the word to its number
  std::int64_t unit_ms;
};

const ExpirySyntax* expiry_syntax(std::string_view word) {
  static constexpr ExpirySyntax kAll[] = {
      {"ex", 1, 1000},     {"px", 1, 1},      {"exat", 1, 1000},     {"pxat", 1, 1},
      {"expire", 2, 1000}, {"pexpire", 2, 1}, {"expireat", 2, 1000}, {"pexpireat", 2, 1},
      {"setex", 2, 1000},  {"psetex", 2, 1}};
  const auto* found = std::ranges::find(kAll, ascii_lower(word.substr(0, 10)), &ExpirySyntax::word);
  return found == std::end(kAll) ? nullptr : found;
}

std::optional<std::int64_t> short_integer(std::string_view text) {
  std::int64_t value = 0;
  const auto [end, error] = std::from_chars(text.begin(), text.end(), value);
  if (text.size() > 15 || error != std::errc() || end != text.end()) return std::nullopt;
  return value;
}

}  // namespace

bool is_expiry_word(std::string_view word) { return expiry_syntax(word) != nullptr; }

void observe_command(const std::vector<std::string>& words, Micros unix_time,
                     ObservedNumbers& into) {
  const bool is_eval = ascii_lower(words.front()).starts_with("eval");
  for (std::size_t i = 0; i < words.size(); ++i) {
    if (const auto number = short_integer(words[i]); number && is_eval && i > 2)
      into.eval_arguments.push_back(*number);
    const ExpirySyntax* syntax = expiry_syntax(words[i]);
    if (syntax == nullptr || i + syntax->distance >= words.size()) continue;
    const std::int64_t ttl =
        short_integer(words[i + syntax->distance]).value_or(0) * syntax->unit_ms -
        (syntax->word.ends_with("at") ? unix_time / kMillisecond : 0);
    if (ttl > 0) into.ttls_ms.push_back(ttl);
  }
}

void observe_reply(const LuaValue& reply, ObservedNumbers& into) {
  constexpr std::size_t kItemsMax = 8;
  std::optional<std::int64_t> number;
  if (const auto* integer = std::get_if<std::int64_t>(&reply.value))
    number = short_integer(std::to_string(*integer));
  if (const auto* text = std::get_if<std::string>(&reply.value)) number = short_integer(*text);
  if (number) into.replies.push_back(*number);
  if (const auto* items = std::get_if<LuaList>(&reply.value)) {
    into.replies.push_back(std::ssize(*items));
    for (const LuaValue& item : *items | std::views::take(kItemsMax)) observe_reply(item, into);
  }
}

}  // namespace capstan::lab
