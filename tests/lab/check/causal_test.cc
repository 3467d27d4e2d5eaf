#include "lab/check/causal.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <string>

namespace capstan::lab {
namespace {

// "1 x=a": client 1 writes a under x. "1 x?a": it reads a; "1 x?": nothing. "1 x~a": its write of a
// was not answered. One a line, and the one begins before the next.
History history_of(const std::string& text) {
  History out;
  std::size_t from = 0;
  while (from < text.size()) {
    const std::size_t to = std::min(text.find(',', from), text.size());
    const std::string one = text.substr(from, to - from);
    from = to + 2;
    Operation& op = out.emplace_back();
    op.client = static_cast<std::uint32_t>(one[0] - '0');
    op.key = one[2];
    op.start = static_cast<Micros>(out.size());
    op.outcome = one[3] == '~' ? Outcome::kUnknown : Outcome::kOk;
    const std::string value = one.substr(4);
    if (one[3] != '?') {
      op.kind = OpKind::kPut;
      op.value = value;
    } else if (!value.empty()) {
      op.read = value;
    }
  }
  return out;
}

}  // namespace

TEST_CASE("causal: the table of small histories is judged right") {
  struct Row {
    const char* what;
    const char* history;
    const char* afterwards;
    const char* wrong;  // what the verdict begins with
  };
  const char* const replaced = "A read missed a write that causally precedes it";
  const char* const no_order = "No write order satisfies all reads";
  const Row rows[] = {
      {"nothing happened", "", "", ""},
      {"a read of what is not there", "1 x?", "", ""},
      {"a value nobody wrote", "1 x?a", "", "A read returned a value that was never written"},
      {"one's own write", "1 x=a, 1 x?a", "", ""},
      {"one's own write is missing", "1 x=a, 1 x?", "", replaced},
      {"another's may be", "1 x=a, 2 x?", "", ""},
      {"reads go forward", "1 x=a, 1 x=b, 2 x?a, 2 x?b", "", ""},
      {"and back", "1 x=a, 1 x=b, 2 x?b, 2 x?a", "", replaced},
      {"a cause with its effect", "1 x=a, 1 y=b, 2 y?b, 2 x?a", "", ""},
      {"an effect without its cause", "1 x=a, 1 y=b, 2 y?b, 2 x?", "", replaced},
      {"nor over a third", "1 x=a, 2 x?a, 2 y=b, 3 y?b, 3 x?", "", replaced},
      {"at the same time", "1 x=a, 2 x=b, 3 x?a, 3 x?b, 4 x?b", "", ""},
      {"in one order for this one, in another for that one",
       "1 x=a, 2 x=b, 3 x?a, 3 x?b, 4 x?b, 4 x?a", "", no_order},
      {"in two orders for one", "1 x=a, 2 x=b, 3 x?a, 3 x?b, 3 x?a", "", no_order},
      {"what was not answered may be there, or not", "1 x~a, 1 x?, 2 x?a", "", ""},
      {"from the future", "1 x?a, 1 y=b, 2 y?b, 2 x=a", "", "These operations form a causal cycle"},
      {"in the end all is there", "1 x=a, 2 x=b, 1 y=c", "9 x?b, 9 y?c", ""},
      {"in the end something is missing", "1 x=a", "9 x?", replaced},
      {"in the end an older one is there", "1 x=a, 1 x=b", "9 x?a", replaced},
      {"in the end the nodes differ", "1 x=a, 2 x=b", "8 x?a, 9 x?b", no_order},
      {"what was never answered nor seen may be missing", "1 x=a, 2 x~b", "9 x?a", ""},
      {"what was never answered may be lost after it was seen", "1 x=a, 2 x~b, 1 x?b", "9 x?a", ""},
  };
  for (const Row& row : rows) {
    CAPTURE(row.what);
    const std::string verdict = check_causal(history_of(row.history), history_of(row.afterwards));
    CAPTURE(verdict);
    const std::string wrong = row.wrong;
    CHECK(verdict.empty() == wrong.empty());
    CHECK(verdict.starts_with(wrong));
  }
}

}  // namespace capstan::lab
