#include "datatypes/data_joins.h"

#include <cmath>
#include <map>
#include <span>
#include <sstream>
#include <utility>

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
  double of_set(double score, std::size_t i) const {
    return i < factors.size() ? or_zero(score * factors[i]) : score;
  }
  double both(double a, double b) const {
    if (together == "min") return std::min(a, b);
    if (together == "max") return std::max(a, b);
    return or_zero(a + b);
  }
  // What infinities that cancel each other leave.
  static double or_zero(double score) { return std::isnan(score) ? 0 : score; }
};

// nullopt: it is no set.
std::optional<Scored> scores_in(DataStore& store, const std::string& key) {
  const Elements sorted(store, key, DataType::kSortedSet), set(store, key, DataType::kSet);
  Scored scored;
  store.charge_memory(kRowCost * sorted.size());  // the nodes of two maps
  store.charge_memory(kRowCost * set.size());
  if (sorted.usable()) {
    sorted.each([&](ByteView element, ByteView score) {
      scored.emplace(element, score_of(std::string(score)).value_or(0));
    });
  } else if (set.usable()) {
    set.each_name([&](ByteView element) { scored.emplace(element, 1); });
  } else {
    return std::nullopt;
  }
  return scored;
}

std::optional<Scored> join_scores(DataStore& store, const Weighing& how,
                                  std::span<const std::string> keys, Joint joint) {
  Scored all;
  for (std::size_t i = 0; i < keys.size(); ++i) {
    std::optional<Scored> one = scores_in(store, keys[i]);
    if (!one) return std::nullopt;
    for (auto& [element, score] : *one) score = how.of_set(score, i);
    if (i == 0) {
      all = *std::move(one);
    } else if (joint == Joint::kUnion) {
      for (const auto& [element, score] : *one) {
        const auto [at, fresh] = all.emplace(element, score);
        if (!fresh) at->second = how.both(at->second, score);
      }
    } else {
      store.charge_work(kElementCost * all.size());
      for (auto at = all.begin(); at != all.end();) {
        const auto other = one->find(at->first);
        const bool in_both = other != one->end();
        if (in_both) at->second = how.both(at->second, other->second);
        at = in_both == (joint == Joint::kInter) ? std::next(at) : all.erase(at);
      }
    }
  }
  return all;
}

// By score.
DataResult told_scores(DataStore& store, const Args& args, Joint joint) {
  const auto all = join_scores(store, Weighing(args[1]), std::span(args).subspan(2), joint);
  if (!all) return wrong_type();
  std::vector<std::pair<double, std::string>> ordered;
  for (const auto& [element, score] : *all) ordered.emplace_back(score, element);
  std::ranges::sort(ordered);
  std::vector<DataResult> out;
  for (auto& [score, element] : ordered) {
    out.emplace_back().value = std::move(element);
    out.emplace_back().value = score;
  }
  return {std::move(out)};
}

DataResult stored_scores(DataStore& store, const Args& args, Joint joint) {
  const auto all = join_scores(store, Weighing(args[1]), std::span(args).subspan(3), joint);
  if (!all) return wrong_type();
  const Elements into(store, args[2], DataType::kSortedSet);
  for (const auto& [element, score] : *all) {
    if (is_too_long(into, element)) return too_long();
  }
  remove_key(store, args[2]);
  const Elements stored(store, args[2], DataType::kSortedSet);
  for (const auto& [element, score] : *all) store.put(stored.at(element), score_text(score));
  return number(all->size());
}

}  // namespace

DataResult zdiff(DataStore& store, const Args& args) {
  return told_scores(store, args, Joint::kDiff);
}
DataResult zinter(DataStore& store, const Args& args) {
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
