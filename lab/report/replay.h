// The run again, within the report: the dashboard's own pictures, and its own modules to draw them.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace capstan::lab {

// Collects pictures as they come from /api/v1/events, in pieces, and keeps of every other what is
// drawn: enough to see, in a report of less than 400 KB.
class PictureLog {
 public:
  void take(std::string_view piece);
  std::vector<std::string> pictures() { return std::move(pictures_); }

 private:
  std::string rest_;
  std::optional<long long> first_;  // when the first was taken, ms
  long long last_ = 0;              // and the last that was kept
  std::vector<std::string> pictures_;
};

// Scripts and data; without scripts there is nothing to see of it. Empty where there are none.
std::string replay_html(const std::vector<std::string>& pictures);

}  // namespace capstan::lab
