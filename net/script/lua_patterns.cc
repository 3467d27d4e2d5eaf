// string.find, match, gmatch and gsub, as the Lua 5.1 manual defines them (section 5.4.1).
//
// The library's matcher cannot be interrupted, takes exponential time for some patterns, and
// recurses without a limit. This one compiles the pattern, and backtracks in a charged loop.
#include <algorithm>
#include <array>
#include <bitset>
#include <cctype>
#include <optional>
#include <vector>

#include "net/script/lua_sandbox.h"

namespace capstan::net::script {
namespace {

using ByteSet = std::bitset<256>;

std::size_t byte_of(char c) { return static_cast<unsigned char>(c); }

// The bytes that `%c` matches.
const ByteSet& escaped_class(char c) {
  static const std::array<ByteSet, 256> classes = [] {
    constexpr ByteView kLetters = "acdlpsuwxz";
    constexpr int (*kTests[])(int) = {isalpha, iscntrl, isdigit, islower,  ispunct,
                                      isspace, isupper, isalnum, isxdigit, nullptr};
    std::array<ByteSet, 256> all;
    for (std::size_t i = 0; i < all.size(); ++i) all[i].set(i);
    for (std::size_t i = 0; i < kLetters.size(); ++i) {
      ByteSet& set = all[byte_of(kLetters[i])];
      for (int ascii = 0; ascii < 128; ++ascii) {
        set[static_cast<std::size_t>(ascii)] = kTests[i] ? kTests[i](ascii) != 0 : ascii == 0;
      }
      all[byte_of(kLetters[i]) - 'a' + 'A'] = ~set;
    }
    return all;
  }();
  return classes[byte_of(c)];
}

class Pattern {
 public:
  Pattern(lua_State* lua, ByteView subject, ByteView pattern, bool may_anchor = true)
      : lua_(lua), sandbox_(LuaSandbox::of(lua)), subject_(subject) {
    constexpr std::size_t kBytesMax = 4096;
    if (pattern.size() > kBytesMax && sandbox_.version_4()) {
      sandbox_.stop(
          "refused: a pattern of the script exceeds the limit of 4096 bytes. Not applied.");
    }
    if (pattern.size() > kBytesMax) luaL_error(lua_, "pattern is longer than 4096 bytes");
    sandbox_.charge(16 + 8 * pattern.size());
    anchored_ = may_anchor && pattern.starts_with('^');
    rest_ = pattern.substr(anchored_ ? 1 : 0);
    try {
      while (!rest_.empty()) items_.push_back(parse_item());
      if (!open_.empty()) throw Malformed{"unfinished capture"};
    } catch (const Malformed& error) {
      malformed_ = error;
    }
    if (malformed_ && !sandbox_.version_4()) raise_malformed();
    if (malformed_) sandbox_.charge(1000);
  }

  bool anchored() const { return anchored_; }
  // Finds the first match at or after `from`.
  bool search(std::size_t from) {
    for (begin_ = from; begin_ <= subject_.size(); ++begin_) {
      if (matches_here()) return true;
      if (anchored_) break;
    }
    return false;
  }
  std::size_t begin() const { return begin_; }
  std::size_t end() const { return end_; }
  ByteView whole() const { return subject_.substr(begin_, end_ - begin_); }

  // Without captures, the whole match counts as the first.
  void push_capture(std::size_t index) const {
    if (index == 0 && captures_.empty()) return sandbox_.push_text(whole());
    if (index >= captures_.size()) luaL_error(lua_, "invalid capture index");
    const Capture& capture = captures_[index];
    if (capture.close > capture.open + 1) return sandbox_.push_text(text_of(capture));
    lua_pushnumber(lua_, static_cast<double>(items_[capture.open].at + 1));
  }
  int push_captures(std::size_t at_least = 1) const {
    const std::size_t count = std::max(captures_.size(), at_least);
    luaL_checkstack(lua_, static_cast<int>(count) + 1, "too many captures");
    for (std::size_t i = 0; i < count; ++i) push_capture(i);
    return static_cast<int>(count);
  }

 private:
  enum class Kind : std::uint8_t { kBytes, kMark, kEnd, kFrontier, kBalanced, kRepeatedCapture };
  struct Item {
    Kind kind;
    ByteSet set = {};
    ByteView operand = {};           // the quantifier, the brackets or the capture's digit
    std::size_t at = 0, length = 0;  // in the current attempt

    // A comparison of views can call memcmp(), which is too slow for the backtracking loop.
    bool has_quantifier(char sign) const { return !operand.empty() && operand[0] == sign; }
  };
  struct Capture {
    std::size_t open, close = 0;  // items
  };

  // As in Lua, the error is raised only if the items before it match.
  struct Malformed {
    const char *format, *argument = "";
  };

  void raise_malformed() const { luaL_error(lua_, malformed_->format, malformed_->argument); }

  ByteView take(std::size_t count, const char* missing) {
    if (rest_.size() < count) throw Malformed{"malformed pattern (%s)", missing};
    const ByteView taken = rest_.substr(0, count);
    rest_.remove_prefix(count);
    return taken;
  }
  bool skip(ByteView text) { return rest_.starts_with(text) && !take(text.size(), "").empty(); }

  ByteSet parse_set() {
    const bool negated = skip("^");
    ByteSet set;
    do {
      const char first = take(1, "missing ']'")[0];
      if (first == '%') {
        set |= escaped_class(take(1, "missing ']'")[0]);
        continue;
      }
      const bool is_range = !rest_.starts_with("-]") && skip("-");
      const char last = is_range ? take(1, "missing ']'")[0] : first;
      for (std::size_t c = byte_of(first); c <= byte_of(last); ++c) set.set(c);
    } while (!skip("]"));
    return negated ? ~set : set;
  }

  Item parse_item() {
    if (skip("(")) {
      if (captures_.size() == LUA_MAXCAPTURES) throw Malformed{"too many captures"};
      open_.push_back(captures_.size());
      captures_.push_back({items_.size()});
      return {Kind::kMark};
    }
    if (skip(")")) {
      if (open_.empty()) throw Malformed{"invalid pattern capture"};
      captures_[open_.back()].close = items_.size();
      open_.pop_back();
      return {Kind::kMark};
    }
    if (rest_.size() == 1 && skip("$")) return {Kind::kEnd};
    if (skip("%b")) return {Kind::kBalanced, {}, take(2, "missing arguments to '%b'")};
    if (skip("%f")) {
      if (!skip("[")) throw Malformed{"missing '[' after '%%f' in pattern"};
      return {Kind::kFrontier, parse_set()};
    }
    Item item{Kind::kBytes};
    if (skip("%")) {
      const ByteView letter = take(1, "ends with '%'");
      if (letter[0] >= '0' && letter[0] <= '9') return repeated_capture(letter);
      item.set = escaped_class(letter[0]);
    } else if (skip("[")) {
      item.set = parse_set();
    } else {
      skip(".") ? item.set.set() : item.set.set(byte_of(take(1, "")[0]));
    }
    if (!rest_.empty() && ByteView("*+-?").contains(rest_[0])) item.operand = take(1, "");
    return item;
  }

  Item repeated_capture(ByteView digit) const {
    const std::size_t index = byte_of(digit[0]) - '1';
    if (index >= captures_.size() || captures_[index].close == 0) {
      throw Malformed{"invalid capture index"};
    }
    return {Kind::kRepeatedCapture, {}, digit};
  }

  ByteView text_of(const Capture& capture) const {
    const std::size_t from = items_[capture.open].at;
    return subject_.substr(from, items_[capture.close].at - from);
  }
  // A zero byte precedes and follows the subject.
  bool has(const Item& item, std::size_t at) const {
    return item.set[at < subject_.size() ? byte_of(subject_[at]) : 0];
  }
  bool extend(Item& item) const {
    const std::size_t next = item.at + item.length;
    if (next >= subject_.size() || !has(item, next)) return false;
    ++item.length;
    return true;
  }
  static std::size_t shortest(const Item& item) {
    return item.operand.empty() || item.has_quantifier('+') ? 1 : 0;
  }

  // Sets the item's preferred length.
  bool first_choice(Item& item) const {
    const ByteView text = subject_.substr(item.at);
    item.length = 0;
    switch (item.kind) {
      case Kind::kMark:
        return true;
      case Kind::kEnd:
        return text.empty();
      case Kind::kFrontier:
        return !has(item, item.at - 1) && has(item, item.at);
      case Kind::kRepeatedCapture: {
        const Capture& capture = captures_[byte_of(item.operand[0]) - '1'];
        item.length = text_of(capture).size();
        return capture.close > capture.open + 1 && text.starts_with(text_of(capture));
      }
      case Kind::kBalanced: {
        if (!text.starts_with(item.operand[0])) return false;
        int depth = 1;
        for (item.length = 1; depth > 0 && item.length < text.size(); ++item.length) {
          const char c = text[item.length];
          depth += c == item.operand[1] ? -1 : c == item.operand[0] ? 1 : 0;
        }
        return depth == 0;
      }
      case Kind::kBytes:
        break;
    }
    const bool repeats = item.has_quantifier('*') || item.has_quantifier('+');
    for (bool more = !item.has_quantifier('-'); more;) more = extend(item) && repeats;
    return item.length >= shortest(item);
  }

  bool next_choice(Item& item) const {
    if (item.kind != Kind::kBytes) return false;
    if (item.has_quantifier('-')) return extend(item);
    return item.length-- > shortest(item);
  }

  bool matches_here() {
    end_ = begin_;
    for (std::size_t i = 0; i < items_.size(); ++i) {
      items_[i].at = end_;
      bool matches = first_choice(items_[i]);
      sandbox_.charge(2 + items_[i].length / 4);
      while (!matches && i > 0) matches = next_choice(items_[--i]);
      if (!matches) return false;
      end_ = items_[i].at + items_[i].length;
    }
    if (malformed_) raise_malformed();
    return true;
  }

  lua_State* lua_;
  LuaSandbox& sandbox_;
  ByteView subject_, rest_;
  bool anchored_ = false;
  std::optional<Malformed> malformed_;
  std::vector<Item> items_;
  std::vector<Capture> captures_;
  std::vector<std::size_t> open_;
  std::size_t begin_ = 0, end_ = 0;
};

std::size_t start_of_search(lua_State* lua, ByteView subject) {
  const std::int64_t start = check_small_integer(lua, 3, 1), size = std::ssize(subject);
  return static_cast<std::size_t>(
      std::clamp<std::int64_t>(start < 0 ? size + start : start - 1, 0, size));
}

int push_span(lua_State* lua, std::size_t begin, std::size_t end) {
  lua_pushnumber(lua, static_cast<double>(begin + 1));
  lua_pushnumber(lua, static_cast<double>(end));
  return 2;
}

int no_match(lua_State* lua) {
  lua_pushnil(lua);
  return 1;
}

int find_text(lua_State* lua) {
  const ByteView subject = check_text(lua, 1), wanted = check_text(lua, 2);
  const std::size_t start = start_of_search(lua, subject);
  if (lua_toboolean(lua, 4) != 0 || wanted.find_first_of("^$*+?.([%-") == ByteView::npos) {
    for (std::size_t at = start; at + wanted.size() <= subject.size(); ++at) {
      LuaSandbox::of(lua).charge(1 + wanted.size() / 128);
      if (subject.substr(at).starts_with(wanted)) return push_span(lua, at, at + wanted.size());
    }
    return no_match(lua);
  }
  Pattern pattern(lua, subject, wanted);
  if (!pattern.search(start)) return no_match(lua);
  push_span(lua, pattern.begin(), pattern.end());
  return 2 + pattern.push_captures(0);
}

int match_text(lua_State* lua) {
  const ByteView subject = check_text(lua, 1);
  Pattern pattern(lua, subject, check_text(lua, 2));
  return pattern.search(start_of_search(lua, subject)) ? pattern.push_captures() : no_match(lua);
}

int next_match(lua_State* lua) {
  Pattern pattern(lua, check_text(lua, lua_upvalueindex(1)), check_text(lua, lua_upvalueindex(2)),
                  false);
  if (!pattern.search(static_cast<std::size_t>(lua_tointeger(lua, lua_upvalueindex(3))))) return 0;
  lua_pushnumber(lua, static_cast<double>(std::max(pattern.end(), pattern.begin() + 1)));
  lua_replace(lua, lua_upvalueindex(3));
  return pattern.push_captures();
}

int each_match(lua_State* lua) {
  check_text(lua, 1);
  check_text(lua, 2);
  lua_settop(lua, 2);
  lua_pushinteger(lua, 0);
  lua_pushcclosure(lua, next_match, 3);
  return 1;
}

void append_text(luaL_Buffer& out, ByteView text) {
  LuaSandbox::of(out.L).charge(1 + text.size() / 4);
  luaL_addlstring(&out, text.data(), text.size());
}

void append_replacement(lua_State* lua, const Pattern& pattern, luaL_Buffer& out) {
  if (lua_isstring(lua, 3) != 0) {
    const ByteView text = check_text(lua, 3);
    for (std::size_t i = 0; i < text.size(); ++i) {
      const bool escaped = text[i] == '%' && i + 1 < text.size();
      if (escaped) ++i;
      if (escaped && text[i] >= '1' && text[i] <= '9') {
        pattern.push_capture(byte_of(text[i]) - '1');
        luaL_addvalue(&out);
      } else {
        append_text(out, escaped && text[i] == '0' ? pattern.whole() : text.substr(i, 1));
      }
    }
    return;
  }
  if (lua_istable(lua, 3)) {
    pattern.push_capture(0);
    lua_gettable(lua, 3);
  } else {
    lua_pushvalue(lua, 3);
    lua_call(lua, pattern.push_captures(), 1);
  }
  if (lua_isstring(lua, -1) != 0) return luaL_addvalue(&out);
  if (lua_toboolean(lua, -1) != 0) {
    luaL_error(lua, "invalid replacement value (a %s)", luaL_typename(lua, -1));
  }
  lua_pop(lua, 1);
  append_text(out, pattern.whole());
}

int substitute(lua_State* lua) {
  const ByteView subject = check_text(lua, 1);
  Pattern pattern(lua, subject, check_text(lua, 2));
  luaL_argcheck(lua, lua_isstring(lua, 3) || lua_istable(lua, 3) || lua_isfunction(lua, 3), 3,
                "string/function/table expected");
  const int most =
      std::min(check_small_integer(lua, 4, INT32_MAX), pattern.anchored() ? 1 : INT32_MAX);
  luaL_Buffer out;
  luaL_buffinit(lua, &out);
  int count = 0;
  std::size_t copied = 0;
  for (std::size_t from = 0; count < most && pattern.search(from); ++count) {
    append_text(out, subject.substr(copied, pattern.begin() - copied));
    append_replacement(lua, pattern, out);
    copied = pattern.end();
    from = std::max(copied, pattern.begin() + 1);
  }
  append_text(out, subject.substr(copied));
  luaL_pushresult(&out);
  lua_pushinteger(lua, count);
  return 2;
}

}  // namespace

void open_patterns(lua_State* lua) {
  static constexpr luaL_Reg kFunctions[] = {
      {"find", find_text}, {"gmatch", each_match}, {"gsub", substitute}, {"match", match_text}, {}};
  luaL_register(lua, "string", kFunctions);
  if (!LuaSandbox::of(lua).version_4()) return;
  lua_pushcfunction(lua, each_match);
  lua_setfield(lua, -2, "gfind");
}

}  // namespace capstan::net::script
