#include "datatypes/glob.h"

#include <algorithm>
#include <utility>

namespace capstan {
namespace {

// Whether the set that begins at pattern[at] == '[' has `c`; moves behind it.
bool in_set(ByteView pattern, std::size_t& at, char c) {
  ++at;
  const bool not_in = at < pattern.size() && pattern[at] == '^';
  if (not_in) ++at;
  bool found = false;
  const auto one = [&] {
    if (pattern[at] == '\\' && at + 1 < pattern.size()) ++at;
    return pattern[at++];
  };
  while (at < pattern.size() && pattern[at] != ']') {
    char from = one(), to = from;
    if (at + 1 < pattern.size() && pattern[at] == '-' && pattern[at + 1] != ']') {
      ++at;
      to = one();
    }
    if (from > to) std::swap(from, to);
    found |= from <= c && c <= to;
  }
  if (at < pattern.size()) ++at;
  return found != not_in;
}

// The last * takes one byte more each time what follows it does not fit; earlier ones need not be
// tried again.
bool match_in_steps(ByteView pattern, ByteView text, std::int64_t& steps_left) {
  std::size_t p = 0, t = 0;
  std::size_t star = ByteView::npos, star_text = 0;
  while (t < text.size()) {
    if (--steps_left < 0) return false;
    bool fits = false;
    if (p < pattern.size()) {
      if (pattern[p] == '*') {
        star = ++p;
        star_text = t;
        continue;
      }
      std::size_t after = p + 1;
      if (pattern[p] == '?') {
        fits = true;
      } else if (pattern[p] == '[') {
        after = p;
        fits = in_set(pattern, after, text[t]);
        steps_left -= static_cast<std::int64_t>(after - p);
      } else {
        const bool escaped = pattern[p] == '\\' && after < pattern.size();
        fits = pattern[escaped ? after++ : p] == text[t];
      }
      if (fits) p = after;
    }
    if (fits) {
      ++t;
    } else if (star != ByteView::npos) {
      p = star;
      t = ++star_text;
    } else {
      return false;
    }
  }
  while (p < pattern.size() && pattern[p] == '*' && --steps_left >= 0) ++p;
  return p == pattern.size() && steps_left >= 0;
}

}  // namespace

bool matches_glob(ByteView pattern, ByteView text) {
  std::int64_t unlimited = INT64_MAX;
  return match_in_steps(pattern, text, unlimited);
}

GlobMatcher::GlobMatcher(std::string pattern, bool is_limited)
    : pattern_(std::move(pattern)),
      steps_left_(is_limited ? static_cast<std::int64_t>(kStepsPerByte * pattern_.size())
                             : INT64_MAX / 2) {}

bool GlobMatcher::matches(ByteView text) {
  if (exceeded()) return false;
  constexpr std::size_t kShortText = 32;
  steps_left_ += static_cast<std::int64_t>(kStepsPerByte * std::max(text.size(), kShortText));
  return match_in_steps(pattern_, text, steps_left_);
}

std::string GlobMatcher::limit_error() {
  return "ERR refused: the pattern exceeds the limit of " + std::to_string(kStepsPerByte) +
         " matching steps for each byte of the keys. Use a shorter pattern";
}

std::string glob_prefix(ByteView pattern) {
  std::string prefix;
  for (std::size_t at = 0; at < pattern.size(); ++at) {
    if (ByteView("*?[").contains(pattern[at])) break;
    if (pattern[at] == '\\' && at + 1 < pattern.size()) ++at;
    prefix += pattern[at];
  }
  return prefix;
}

}  // namespace capstan
