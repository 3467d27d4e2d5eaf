#include "core/api/keyspace.h"

#include <charconv>

namespace capstan {

std::string to_text(const KeyTypes& types) {
  std::string words;
  for (std::size_t i = 0; i < types.size(); ++i) {
    if (types.test(i)) words += (words.empty() ? "" : ",") + std::string(kKeyTypeWords[i]);
  }
  return words;
}

std::optional<KeyTypes> key_types_of(std::string_view words) {
  KeyTypes types;
  for (std::size_t at = 0; at <= words.size();) {
    const std::size_t end = std::min(words.find(',', at), words.size());
    const auto known = std::ranges::find(kKeyTypeWords, words.substr(at, end - at));
    if (known == kKeyTypeWords.end()) return std::nullopt;
    types.set(static_cast<std::size_t>(known - kKeyTypeWords.begin()));
    at = end + 1;
  }
  return types;
}

std::optional<Epoch> epoch_of(std::string_view digits) {
  Epoch epoch;
  const char* end = digits.data() + digits.size();
  const auto got = std::from_chars(digits.data(), end, epoch.value);
  return got.ec == std::errc{} && got.ptr == end ? std::optional(epoch) : std::nullopt;
}

}  // namespace capstan
