#include "datatypes/data_scores.h"

#include <algorithm>
#include <cmath>

#include "core/util/sliced_task.h"
#include "datatypes/data_lex.h"
#include "datatypes/element_rank.h"

namespace capstan::data {
namespace {

DataResult not_a_float() { return error("ERR value is not a valid float"); }
DataResult syntax_error() { return error("ERR syntax error"); }

Elements sorted(DataStore& store, const Args& args) {
  return {store, args[1], DataType::kSortedSet};
}

std::optional<double> score_at(const DataStore& store, const std::string& name) {
  const std::optional<std::string> text = store.get(name);
  return text ? score_of(*text) : std::nullopt;
}

// An infinite score is written like one of ZADD. So is a fraction in a store that cannot merge it.
void add_score(DataStore& store, const std::string& name, double by, double sum) {
  constexpr double kExact = 9007199254740992;  // 2^53
  if (store.context().merges_floats() && std::isfinite(sum)) {
    store.add_up_to(name, score_text(sum), CounterKind::kScore);
  } else if (!store.context().merges_floats() && std::trunc(by) == by && std::abs(by) < kExact) {
    store.add(name, static_cast<std::int64_t>(by));
  } else {
    store.put(name, score_text(sum));
  }
}

// ---- Which elements -----------------------------------------------------------------------------

struct Found {
  std::string element;
  double score;
};

// The sort key at which a range of scores begins or ends. "(" excludes the score.
std::optional<std::string> score_bound(const std::string& text, bool is_upper) {
  const bool exclusive = text.starts_with('(');
  const auto score = score_of(exclusive ? text.substr(1) : text);
  if (!score) return std::nullopt;
  return exclusive == is_upper ? order_name({}, *score) : end_of_score(*score);
}

std::optional<SortKeyRange> score_range(const std::string& from, const std::string& to) {
  auto begin = score_bound(from, false), end = score_bound(to, true);
  if (!begin || !end) return std::nullopt;
  return SortKeyRange{*std::move(begin), std::move(end)};
}

std::vector<Found> select(const DataStore& store, const Elements& set, const SortKeyRange& range,
                          bool backwards, std::size_t skip, std::size_t most) {
  std::vector<std::string> keys = ElementOrder(store, set).select(range, backwards, skip, most);
  std::vector<Found> all;
  all.reserve(keys.size());
  for (std::string& key : keys) {
    SlicedTask::count_work();
    const double score = read_order(key, {}).score;
    all.push_back({std::move(key.erase(0, kScoreBytes)), score});
  }
  return all;
}

// From one place to another, both included; negative ones count from the end.
std::vector<Found> by_place(const DataStore& store, const Elements& set, std::int64_t from,
                            std::int64_t to, bool backwards) {
  const auto size = static_cast<std::int64_t>(set.size());
  if (from < 0) from = std::max<std::int64_t>(size + from, 0);
  if (to < 0) to += size;
  to = std::min(to, size - 1);
  if (from > to) return {};
  // Without an index, the nearer end is the cheaper one to start from.
  const bool from_far_end = size - 1 - to < from;
  const auto skip = static_cast<std::size_t>(from_far_end ? size - 1 - to : from);
  std::vector<Found> all = select(store, set, {}, backwards != from_far_end, skip,
                                  static_cast<std::size_t>(to - from + 1));
  if (from_far_end) std::ranges::reverse(all);
  return all;
}

DataResult told(std::vector<Found> all, bool with_scores) {
  std::vector<DataResult> out;
  out.reserve(all.size() * (with_scores ? 2 : 1));
  for (Found& found : all) {
    SlicedTask::count_work();
    out.emplace_back().value.emplace<std::string>(std::move(found.element));
    if (with_scores) out.emplace_back().value = found.score;
  }
  return {std::move(out)};
}

DataResult removed(DataStore& store, const Elements& set, const std::vector<Found>& all) {
  for (const Found& found : all) store.erase(set.at(found.element));
  return number(all.size());
}

// ---- ZRANGE and its forms -----------------------------------------------------------------------

struct RangeForm {
  bool by_score = false, by_lex = false, backwards = false, with_scores = false;
  std::int64_t skip = 0, most = -1;  // negative: all
};

DataResult range(DataStore& store, const Args& args, const RangeForm& form) {
  const Elements set = sorted(store, args);
  const std::size_t skip = static_cast<std::size_t>(std::max<std::int64_t>(form.skip, 0));
  const std::size_t most = form.most < 0 ? SIZE_MAX : static_cast<std::size_t>(form.most);
  if (form.by_lex) {
    return range_by_lex(store, args[1], args[2], args[3], form.backwards, form.skip, form.most);
  }
  if (form.by_score) {
    // Backwards the greater end is named first.
    const auto scores =
        form.backwards ? score_range(args[3], args[2]) : score_range(args[2], args[3]);
    if (!scores) return error("ERR min or max is not a float");
    if (!set.usable()) return wrong_type();
    if (form.skip < 0) return {std::vector<DataResult>()};
    return told(select(store, set, *scores, form.backwards, skip, most), form.with_scores);
  }
  const auto from = integer(args[2]), to = integer(args[3]);
  if (!from || !to) return error("ERR value is not an integer or out of range");
  if (!set.usable()) return wrong_type();
  return told(by_place(store, set, *from, *to, form.backwards), form.with_scores);
}

// Options behind the two ends; those that ZRANGE alone has only with `all`.
std::optional<DataResult> read_options(const Args& args, bool all, RangeForm& form) {
  bool limited = false;
  for (std::size_t i = 4; i < args.size(); ++i) {
    if (is(args[i], "withscores")) {
      form.with_scores = true;
    } else if (is(args[i], "limit") && i + 2 < args.size()) {
      const auto skip = integer(args[i + 1]), most = integer(args[i + 2]);
      if (!skip || !most) return error("ERR value is not an integer or out of range");
      form.skip = *skip;
      form.most = *most;
      limited = true;
      i += 2;
    } else if (all && is(args[i], "byscore")) {
      form.by_score = true;
    } else if (all && is(args[i], "bylex")) {
      form.by_lex = true;
    } else if (all && is(args[i], "rev")) {
      form.backwards = true;
    } else {
      return syntax_error();
    }
  }
  if (form.by_lex && form.by_score) return syntax_error();
  if (form.by_lex && form.with_scores) {
    return error("ERR syntax error, WITHSCORES not supported in combination with BYLEX");
  }
  if (limited && !form.by_score && !form.by_lex) {
    return error(
        "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX");
  }
  return std::nullopt;
}

DataResult range_of_form(DataStore& store, const Args& args, bool all, RangeForm form) {
  if (auto wrong = read_options(args, all, form)) return *std::move(wrong);
  return range(store, args, form);
}

DataResult rank(DataStore& store, const Args& args, bool backwards) {
  const Elements set = sorted(store, args);
  if (!set.usable()) return wrong_type();
  const auto score = score_at(store, set.at(args[2]));
  if (!score) return {};
  const std::string key = order_name({}, *score, args[2]);
  const SortKeyRange before = backwards ? SortKeyRange{key + '\0', {}} : SortKeyRange{{}, key};
  return number(ElementOrder(store, set).count(before));
}

DataResult pop(DataStore& store, const Args& args, bool backwards) {
  if (args.size() > 3) return syntax_error();
  const auto count = args.size() == 3 ? integer(args[2]) : 1;
  if (!count || *count < 0) return error("ERR value is out of range, must be positive");
  const Elements set = sorted(store, args);
  if (!set.usable()) return wrong_type();
  auto all = select(store, set, {}, backwards, 0, static_cast<std::size_t>(*count));
  removed(store, set, all);
  return told(std::move(all), true);
}

}  // namespace

// ZADD key [NX | XX] [GT | LT] [CH] [INCR] score element ...
DataResult zadd(DataStore& store, const Args& args) {
  bool if_absent = false, if_there = false, if_greater = false, if_less = false;
  bool changes = false, adds = false;
  std::size_t first = 2;
  for (; first < args.size(); ++first) {
    const std::string& option = args[first];
    if (is(option, "nx")) {
      if_absent = true;
    } else if (is(option, "xx")) {
      if_there = true;
    } else if (is(option, "gt")) {
      if_greater = true;
    } else if (is(option, "lt")) {
      if_less = true;
    } else if (is(option, "ch")) {
      changes = true;
    } else if (is(option, "incr")) {
      adds = true;
    } else {
      break;
    }
  }
  if (args.size() == first || (args.size() - first) % 2 != 0) return syntax_error();
  if (if_absent && if_there) {
    return error("ERR XX and NX options at the same time are not compatible");
  }
  if ((if_greater && if_less) || (if_absent && (if_greater || if_less))) {
    return error("ERR GT, LT, and/or NX options at the same time are not compatible");
  }
  if (adds && args.size() - first > 2) {
    return error("ERR INCR option supports a single increment-element pair");
  }
  if ((if_absent || if_there || if_greater || if_less) &&
      !store.context().begin_condition(args[1], DataContext::Scope::kElement)) {
    return cannot_decide();
  }
  std::vector<double> scores;
  for (std::size_t i = first; i < args.size(); i += 2) {
    const auto score = score_of(args[i]);
    if (!score) return not_a_float();
    scores.push_back(*score);
  }
  const Elements set = sorted(store, args);
  if (!set.usable()) return wrong_type();
  std::size_t added = 0, changed = 0;
  for (std::size_t i = 0; i < scores.size(); ++i) {
    const std::string name = set.at(args[first + 2 * i + 1]);
    const auto old = score_at(store, name);
    const double score = adds ? old.value_or(0) + scores[i] : scores[i];
    if (old && if_absent && adds && !store.context().legacy_rules()) return {};
    if (std::isnan(score)) return error("ERR resulting score is not a number (NaN)");
    const bool skipped =
        old ? if_absent || (if_greater && score <= *old) || (if_less && score >= *old) : if_there;
    if (skipped) {
      if (adds) return {};
      continue;
    }
    added += old ? 0 : 1;
    changed += old && *old != score ? 1 : 0;
    if (adds) {
      add_score(store, name, scores[i], score);
      return {score};
    }
    // In AP mode an unchanged score is written too, so that it wins over a concurrent removal.
    if (!old || *old != score || !store.context().decides()) store.put(name, score_text(score));
  }
  return number(changes ? added + changed : added);
}

DataResult zincrby(DataStore& store, const Args& args) {
  const auto by = score_of(args[2]);
  if (!by) return not_a_float();
  const Elements set = sorted(store, args);
  if (!set.usable()) return wrong_type();
  const std::string name = set.at(args[3]);
  const double sum = score_at(store, name).value_or(0) + *by;
  if (std::isnan(sum)) return error("ERR resulting score is not a number (NaN)");
  add_score(store, name, *by, sum);
  return {sum};
}

DataResult zrem(DataStore& store, const Args& args) {
  const Elements set = sorted(store, args);
  if (!set.usable()) return wrong_type();
  std::size_t gone = 0;
  for (std::size_t i = 2; i < args.size(); ++i) {
    const std::string name = set.at(args[i]);
    if (!store.has(name)) continue;
    store.erase(name);
    ++gone;
  }
  return number(gone);
}

DataResult zscore(DataStore& store, const Args& args) {
  const Elements set = sorted(store, args);
  if (!set.usable()) return wrong_type();
  const auto score = score_at(store, set.at(args[2]));
  return score ? DataResult{*score} : DataResult{};
}

DataResult zmscore(DataStore& store, const Args& args) {
  const Elements set = sorted(store, args);
  if (!set.usable()) return wrong_type();
  std::vector<DataResult> all;
  for (std::size_t i = 2; i < args.size(); ++i) {
    const auto score = score_at(store, set.at(args[i]));
    all.push_back(score ? DataResult{*score} : DataResult{});
  }
  return {std::move(all)};
}

DataResult zcard(DataStore& store, const Args& args) {
  const Elements set = sorted(store, args);
  return set.usable() ? number(set.size()) : wrong_type();
}

DataResult zcount(DataStore& store, const Args& args) {
  const auto scores = score_range(args[2], args[3]);
  if (!scores) return error("ERR min or max is not a float");
  const Elements set = sorted(store, args);
  if (!set.usable()) return wrong_type();
  return number(ElementOrder(store, set).count(*scores));
}

DataResult zrange(DataStore& store, const Args& args) {
  return range_of_form(store, args, true, {});
}
DataResult zrevrange(DataStore& store, const Args& args) {
  return range_of_form(store, args, false, {.backwards = true});
}
DataResult zrangebyscore(DataStore& store, const Args& args) {
  return range_of_form(store, args, false, {.by_score = true});
}
DataResult zrevrangebyscore(DataStore& store, const Args& args) {
  return range_of_form(store, args, false, {.by_score = true, .backwards = true});
}

DataResult zrank(DataStore& store, const Args& args) { return rank(store, args, false); }
DataResult zrevrank(DataStore& store, const Args& args) { return rank(store, args, true); }
DataResult zpopmin(DataStore& store, const Args& args) { return pop(store, args, false); }
DataResult zpopmax(DataStore& store, const Args& args) { return pop(store, args, true); }

DataResult zremrangebyrank(DataStore& store, const Args& args) {
  const auto from = integer(args[2]), to = integer(args[3]);
  if (!from || !to) return error("ERR value is not an integer or out of range");
  const Elements set = sorted(store, args);
  if (!set.usable()) return wrong_type();
  return removed(store, set, by_place(store, set, *from, *to, false));
}
DataResult zremrangebyscore(DataStore& store, const Args& args) {
  const auto scores = score_range(args[2], args[3]);
  if (!scores) return error("ERR min or max is not a float");
  const Elements set = sorted(store, args);
  if (!set.usable()) return wrong_type();
  return removed(store, set, select(store, set, *scores, false, 0, SIZE_MAX));
}

}  // namespace capstan::data
