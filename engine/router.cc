#include "engine/router.h"

#include <algorithm>
#include <string>
#include <utility>

#include "core/api/key_range.h"
#include "datatypes/databases.h"
#include "datatypes/script_call.h"

namespace capstan {
namespace {

// Looks for a write of a type that its keyspace does not take. A visitor of requests.
class TypeCheck {
 public:
  explicit TypeCheck(const KeyspaceRules& rules) : rules_(rules) {}

  void operator()(std::monostate) {}
  // Only data commands write types other than strings.
  template <class T>
  void operator()(const T& request) {
    if constexpr (kTraits<T>.scope == traits::kKeys && kTraits<T>.effect == traits::kAddsData) {
      look(request.key, KeyType::kString);
    }
  }
  void operator()(const TxnRequest& txn) {
    for (const auto* branch : {&txn.success, &txn.failure}) {
      for (const RequestOp& op : *branch) std::visit(*this, op.op);
    }
  }
  void operator()(const DataRequest& data) {
    const DataCommand* command = command_of(data);
    if (command == nullptr || !command->adds() || is_script(*command)) return;
    if (command->writes && command->key_step > 1) {  // pairs of a key and its value
      return command->each_key(data.args,
                               [&](const std::string& key) { look(key, *command->writes); });
    }
    const std::string& key = data.args[command->added_key()];
    if (command->writes) return look(key, *command->writes);
    // What moves is what it was: good where it was already taken.
    if (command->kind != DataCommand::Kind::kMoves) return;
    const KeyspaceRule& to = rules_.of(key);
    const bool stays = &to == &rules_.of(data.args[1]);
    if (!stays && to.takes().any()) refusal_ = no(to, "a value of unchecked type");
  }

  std::optional<Refusal> take_refusal() { return std::move(refusal_); }

 private:
  void look(const std::string& key, KeyType type) {
    const KeyspaceRule& rule = rules_.of(key);
    if (!rule.accepts(type)) refusal_ = no(rule, to_text(type));
  }
  static Refusal no(const KeyspaceRule& rule, std::string_view what) {
    const bool counts = rule.takes().test(static_cast<std::size_t>(KeyType::kNumber));
    return {
        Reason::kInvalid,
        "refused: the keyspace \"" + rule.prefix + "\" accepts only " + to_text(rule.takes()) +
            ", but this request writes " + std::string(what) + ". Not applied." +
            (counts ? " To increment a counter, use capstan incr KEY or the Redis command INCRBY."
                    : "")};
  }

  const KeyspaceRules& rules_;
  std::optional<Refusal> refusal_;
};

// Where `joins` says so of two rules that follow each other, their keys are one part.
template <class Joins>
std::vector<RangePart> cut(const KeyspaceRules& rules, const KeyRange& range, const Joins& joins) {
  const KeyBounds bounds(range);
  if (rules.only_own() || bounds.single || bounds.empty()) return {{range, &rules.of(range.key)}};
  std::vector<std::string> cuts{bounds.from, bounds.to};
  for (const KeyspaceRule& rule : rules.all()) {
    for (std::string cut : {rule.prefix, end_of_prefix(rule.prefix)}) {
      if (cut > bounds.from && cut < bounds.to) cuts.push_back(std::move(cut));
    }
  }
  std::ranges::sort(cuts);
  std::vector<RangePart> parts;
  for (std::size_t i = 0; i + 1 < cuts.size(); ++i) {
    if (cuts[i] == cuts[i + 1]) continue;
    const KeyspaceRule& rule = rules.of(cuts[i]);
    if (!parts.empty() && joins(*parts.back().rule, rule)) {
      parts.back().range.end = cuts[i + 1];
    } else {
      parts.push_back({{cuts[i], cuts[i + 1]}, &rule});
    }
  }
  return parts;
}

}  // namespace

std::vector<RangePart> parts_of(const KeyspaceRules& rules, const KeyRange& range) {
  return cut(rules, range,
             [](const KeyspaceRule& a, const KeyspaceRule& b) { return a.group() == b.group(); });
}

std::vector<KeyRange> watched_ranges(const KeyRange& range, bool skips_databases) {
  const KeyBounds bounds(range);
  if (!skips_databases || bounds.single || bounds.from >= kDatabaseAreaEnd ||
      bounds.to <= kDatabaseArea) {
    return {range};
  }
  std::vector<KeyRange> ranges;
  if (bounds.from < kDatabaseArea) ranges.push_back({bounds.from, std::string(kDatabaseArea)});
  if (bounds.to > kDatabaseAreaEnd) ranges.push_back({std::string(kDatabaseAreaEnd), bounds.to});
  if (ranges.empty()) ranges.push_back(range);
  return ranges;
}

std::vector<KeyRange> ranges_of(const KeyspaceRules& rules, const KeyspaceRule& rule) {
  std::vector<KeyRange> ranges;
  const KeyRange all{rule.prefix, end_of_prefix(rule.prefix)};
  for (RangePart& part : cut(rules, all, [](const auto& a, const auto& b) { return &a == &b; })) {
    if (part.rule->prefix == rule.prefix) ranges.push_back(std::move(part.range));
  }
  return ranges;
}

KeyRange listed_range(const DataRequest& list) {
  const std::string& to = list.args[2];
  return {list.args[1], to.empty() ? std::string(1, '\0') : to};
}

std::optional<Refusal> refuse_type(const KeyspaceRules& rules, const RequestBody& body) {
  if (rules.only_own() && rules.own().takes().none()) return std::nullopt;
  TypeCheck check(rules);
  std::visit(check, body);
  return check.take_refusal();
}

}  // namespace capstan
