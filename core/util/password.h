// A password from the command line or from a line of standard input.
//
// A file that was saved on Windows can have a byte order mark and CRLF. They are not part of a new
// password. A stored password can contain them, so a rejected login is repeated with the whole
// line.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace capstan {

class Password {
 public:
  Password() = default;
  explicit Password(std::string text) : text_(std::move(text)) {}

  // `line` has no line feed.
  static Password from_line(const std::string& line) {
    constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";
    Password password(line.substr(line.starts_with(kByteOrderMark) ? kByteOrderMark.size() : 0));
    if (password.text_.ends_with('\r')) password.text_.pop_back();
    if (password.text_ != line) password.whole_line_ = line;
    return password;
  }

  const std::string& text() const { return text_; }

  // Selects the whole line after a rejected login. Returns false if there is nothing else to try.
  bool fall_back() {
    if (!whole_line_) return false;
    text_ = *std::exchange(whole_line_, std::nullopt);
    return true;
  }

 private:
  std::string text_;
  std::optional<std::string> whole_line_;  // differs from text_
};

}  // namespace capstan
