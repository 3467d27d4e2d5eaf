#include "cli/txn_words.h"

#include <algorithm>
#include <array>
#include <charconv>

#include "core/util/ascii.h"
#include "node/config/option_values.h"
#include "node/config/terminal.h"

namespace capstan::node {
namespace {

// In the order of CompareTarget and CompareResult.
constexpr std::array<std::string_view, 4> kTargets{"version", "create", "mod", "value"};
constexpr std::array<std::string_view, 4> kSigns{"=", ">", "<", "!="};

constexpr std::size_t kValueShownMax = 60;

class Words {
 public:
  explicit Words(std::span<const std::string> words) : left_(words) {}

  bool done() const { return left_.empty(); }
  bool at(std::string_view word) const { return !done() && ascii_lower(left_.front()) == word; }
  bool skip(std::string_view word) {
    if (!at(word)) return false;
    left_ = left_.subspan(1);
    return true;
  }
  // True if another of the same kind follows, or ought to.
  bool more() {
    return skip("and") || !(done() || at("then") || at("else"));
  }
  // The next so many words, or fewer at the end.
  std::span<const std::string> next(std::size_t count) const {
    return left_.first(std::min(count, left_.size()));
  }
  void take(std::size_t count) { left_ = left_.subspan(count); }

 private:
  std::span<const std::string> left_;
};

std::unexpected<UsageError> none_of(const char* what, std::span<const std::string> words,
                                    const char* known) {
  std::string said;
  for (const std::string& word : words) said += (said.empty() ? "" : " ") + word;
  return wrong(words.empty() ? std::string(what) + " is missing. " + known
                             : "\"" + said + "\" is not a valid " + what + ". " + known);
}

Checked<Compare> condition(Words& words) {
  const std::span<const std::string> said = words.next(4);
  const auto no = none_of("condition", said,
                          "Expected value KEY = TEXT or version|create|mod KEY = NUMBER. The "
                          "operators are =, !=, '<' and '>'.");
  if (said.size() < 4) return no;
  const auto target = std::ranges::find(kTargets, ascii_lower(said[0]));
  const auto sign = std::ranges::find(kSigns, said[2]);
  if (target == kTargets.end() || sign == kSigns.end()) return no;
  Compare out;
  out.target = static_cast<CompareTarget>(target - kTargets.begin());
  out.result = static_cast<CompareResult>(sign - kSigns.begin());
  out.range.key = said[1];
  const std::string& than = said[3];
  if (out.target == CompareTarget::kValue) {
    out.value = than;
  } else {
    const auto read = std::from_chars(than.data(), than.data() + than.size(), out.number);
    if (read.ec != std::errc{} || read.ptr != than.data() + than.size()) return no;
  }
  words.take(4);
  return out;
}

Checked<RequestOp> operation(Words& words) {
  const std::span<const std::string> said = words.next(3);
  const std::string verb = said.empty() ? "" : ascii_lower(said[0]);
  const std::size_t wanted = verb == "put" ? 3 : verb == "get" || verb == "del" ? 2 : 0;
  if (wanted == 0 || said.size() < wanted) {
    return none_of(
        "operation", said,
        "Expected put KEY VALUE, get KEY or del KEY. Quote arguments that contain spaces.");
  }
  words.take(wanted);
  if (verb == "put") return RequestOp{PutRequest{.key = said[1], .value = said[2]}};
  if (verb == "get") return RequestOp{RangeRequest{.range = {said[1], ""}}};
  return RequestOp{DeleteRangeRequest{.range = {said[1], ""}}};
}

template <class T>
std::optional<UsageError> read_all(Words& words, Checked<T> (*read)(Words&), std::vector<T>& into) {
  do {
    Checked<T> one = read(words);
    if (!one) return one.error();
    into.push_back(std::move(*one));
  } while (words.more());
  return std::nullopt;
}

}  // namespace

Checked<TxnRequest> parse_txn(std::span<const std::string> words) {
  TxnRequest txn;
  Words left(words);
  std::optional<UsageError> problem;
  const bool asks = left.skip("if");
  if (asks) problem = read_all(left, condition, txn.compare);
  if (!problem && (left.skip("then") || !asks)) problem = read_all(left, operation, txn.success);
  if (!problem && asks && left.skip("else")) problem = read_all(left, operation, txn.failure);
  if (!problem && !left.done()) {
    problem = UsageError{"\"" + left.next(1)[0] +
                         "\" is unexpected; the syntax is if ... then ... else ..."};
  }
  if (problem) return std::unexpected(*problem);
  return txn;
}

std::string fact(const Compare& asked, const KeyValue* kv) {
  const std::string_view target = kTargets[static_cast<std::size_t>(asked.target)];
  const std::string about = std::string(target) + " " + printable(asked.range.key);
  if (asked.target == CompareTarget::kValue) {
    if (kv == nullptr) return "no key " + printable(asked.range.key);
    const bool whole = kv->value.size() <= kValueShownMax;
    return about + " = " + printable(kv->value.substr(0, kValueShownMax)) + (whole ? "" : "...");
  }
  const std::uint64_t number = kv == nullptr                             ? 0
                               : asked.target == CompareTarget::kVersion ? kv->version
                               : asked.target == CompareTarget::kCreate  ? kv->create_revision.value
                                                                         : kv->mod_revision.value;
  return about + " = " + std::to_string(number);
}

}  // namespace capstan::node
