#include "datatypes/data_joins.h"

#include <cmath>
#include <map>
#include <numeric>
#include <span>
#include <sstream>
#include <utility>

#include "core/util/sliced_containers.h"
#include "core/util/sliced_task.h"
#include "datatypes/key_removal.h"

namespace capstan::data {
namespace {

enum class Joint : std::uint8_t { kUnion, kInter, kDiff };
using Scored = std::map<std::string, double>;

struct Weighing {
  std::string together;
  std::vector<double> factors;

  explicit Weighing(const std::string& text) {
    std::istringstream in(text);
    in >> together;
    for (std::string factor; in >> factor;) factors.push_back(score_of(factor).value_or(1));
  }
  double product(double score, std::size_t i) const {
    return i < factors.size() ? score * factors[i] : score;
  }
  double of_set(double score, std::size_t i) const { return or_zero(product(score, i)); }
  double both(double a, double b) const {
    if (together == "min") return std::min(a, b);
    if (together == "max") return std::max(a, b);
    return or_zero(a + b);
  }
  // What infinities that cancel each other leave.
  static double or_zero(double score) { return std::isnan(score) ? 0 : score; }
};

// A sorted set, or a set whose elements have the score 1.
class JoinOperand {
 public:
  // nullopt: the key holds another type.
  static std::optional<JoinOperand> open(DataStore& store, const std::string& key) {
    for (const DataType type : {DataType::kSortedSet, DataType::kSet}) {
      const Elements elements(store, key, type);
      if (elements.usable()) return JoinOperand(store, elements, type == DataType::kSortedSet);
    }
    return std::nullopt;
  }

  std::size_t size() const { return size_; }
  std::optional<double> find(const std::string& element) const {
    std::optional<double> score;
    store_.transiently([&] {
      const std::optional<std::string> text = store_.get(elements_.at(element));
      if (text) score = sorted_ ? score_of(*text).value_or(0) : 1;
    });
    return score;
  }
  template <class Visit>  // (element, score)
  void each(const Visit& visit) const {
    store_.charge_memory(kRowCost * size_);  // the nodes of a map
    if (!sorted_) return elements_.each_name([&](ByteView element) { visit(element, 1); });
    elements_.each([&](ByteView element, ByteView score) {
      visit(element, score_of(std::string(score)).value_or(0));
    });
  }
  // Stops when `visit` returns false.
  void each_name(const DataStore::NameVisitor& visit) const {
    store_.names(elements_.name(), elements_.end(),
                 [&](ByteView name) { return visit(name.substr(elements_.name().size())); });
  }
  bool has(ByteView element) const { return store_.has(elements_.at(std::string(element))); }

 private:
  JoinOperand(const DataStore& store, const Elements& elements, bool sorted)
      : store_(store), elements_(elements), sorted_(sorted), size_(elements.size()) {}

  const DataStore& store_;
  Elements elements_;
  bool sorted_;
  std::size_t size_;
};

std::optional<std::vector<JoinOperand>> open_operands(DataStore& store,
                                                      std::span<const std::string> keys) {
  std::vector<JoinOperand> operands;
  for (const std::string& key : keys) {
    std::optional<JoinOperand> operand = JoinOperand::open(store, key);
    if (!operand) return std::nullopt;
    operands.push_back(*std::move(operand));
  }
  return operands;
}

// A `limit` of 0 means none.
DataResult count_common(DataStore& store, std::span<const std::string> keys, std::size_t limit) {
  const auto operands = open_operands(store, keys);
  if (!operands) return wrong_type();
  const JoinOperand& smallest = *std::ranges::min_element(*operands, {}, &JoinOperand::size);
  std::size_t count = 0;
  smallest.each_name([&](ByteView element) {
    const bool common = std::ranges::all_of(*operands, [&](const JoinOperand& operand) {
      return &operand == &smallest || operand.has(element);
    });
    return !common || ++count != limit;
  });
  return number(count);
}

std::optional<Scored> join_scores(DataStore& store, const Weighing& how,
                                  std::span<const std::string> keys, Joint joint) {
  const auto opened = open_operands(store, keys);
  if (!opened) return std::nullopt;
  const std::vector<JoinOperand>& operands = *opened;
  // As in Redis, the smallest operand comes first. The order affects the rounding of a sum, so
  // release 0.1.0's order of the arguments must be kept for its commands.
  std::vector<std::size_t> order(operands.size());
  std::iota(order.begin(), order.end(), std::size_t{0});
  const bool legacy = store.context().legacy_rules();
  if (joint != Joint::kDiff && !legacy) {
    std::ranges::stable_sort(order, {}, [&](std::size_t i) { return operands[i].size(); });
  }
  Scored all;
  for (const std::size_t i : order) {
    if (i == order.front() || joint == Joint::kUnion) {
      operands[i].each([&](ByteView element, double score) {
        const auto [at, fresh] = all.emplace(element, how.of_set(score, i));
        if (!fresh) at->second = how.both(at->second, how.of_set(score, i));
      });
      continue;
    }
    for (auto at = all.begin(); at != all.end();) {
      const std::optional<double> score = operands[i].find(at->first);
      // Redis keeps a NaN product here. It makes a sum 0, and MIN and MAX ignore it.
      if (score) {
        at->second = how.both(at->second, legacy ? how.of_set(*score, i) : how.product(*score, i));
      }
      at = score.has_value() == (joint == Joint::kInter) ? std::next(at) : all.erase(at);
    }
  }
  if (legacy) return all;
  for (auto& [element, score] : all) {
    score += 0.0;  // turns -0 into 0
    SlicedTask::count_work();
  }
  return all;
}

// By score.
DataResult told_scores(DataStore& store, const Args& args, Joint joint) {
  auto all = join_scores(store, Weighing(args[1]), std::span(args).subspan(2), joint);
  if (!all) return wrong_type();
  std::vector<std::pair<double, std::string>> ordered;
  ordered.reserve(all->size());
  for (const auto& [element, score] : *all) {
    ordered.emplace_back(score, element);
    SlicedTask::count_work();
  }
  clear_in_slices(*all);
  stable_sort_in_slices(ordered, std::less());
  std::vector<DataResult> out;
  out.reserve(2 * ordered.size());
  for (auto& [score, element] : ordered) {
    SlicedTask::count_work();
    out.emplace_back().value = std::move(element);
    out.emplace_back().value = score;
  }
  return {std::move(out)};
}

DataResult stored_scores(DataStore& store, const Args& args, Joint joint) {
  auto all = join_scores(store, Weighing(args[1]), std::span(args).subspan(3), joint);
  if (!all) return wrong_type();
  const Elements into(store, args[2], DataType::kSortedSet);
  for (const auto& [element, score] : *all) {
    if (is_too_long(into, element)) return too_long();
    SlicedTask::count_work();
  }
  remove_key(store, args[2]);
  const Elements stored(store, args[2], DataType::kSortedSet);
  for (const auto& [element, score] : *all) store.put(stored.at(element), score_text(score));
  return number(clear_in_slices(*all));
}

}  // namespace

DataResult zdiff(DataStore& store, const Args& args) {
  return told_scores(store, args, Joint::kDiff);
}
DataResult zinter(DataStore& store, const Args& args) {
  constexpr std::string_view kCount = "count:";
  if (args[1].starts_with(kCount)) {
    const std::optional<std::int64_t> limit = integer(args[1].substr(kCount.size()));
    if (!limit || *limit < 0) return error("ERR LIMIT can't be negative");
    return count_common(store, std::span(args).subspan(2), static_cast<std::size_t>(*limit));
  }
  return told_scores(store, args, Joint::kInter);
}
DataResult zunion(DataStore& store, const Args& args) {
  return told_scores(store, args, Joint::kUnion);
}
DataResult zdiffstore(DataStore& store, const Args& args) {
  return stored_scores(store, args, Joint::kDiff);
}
DataResult zinterstore(DataStore& store, const Args& args) {
  return stored_scores(store, args, Joint::kInter);
}
DataResult zunionstore(DataStore& store, const Args& args) {
  return stored_scores(store, args, Joint::kUnion);
}

}  // namespace capstan::data
