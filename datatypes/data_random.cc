#include "datatypes/data_random.h"

#include <set>
#include <unordered_map>
#include <utility>

#include "core/util/random.h"
#include "datatypes/element_rank.h"

namespace capstan::data {
namespace {

constexpr std::size_t kCountedMax = 1024;  // of so few each is as likely, to the last digit
constexpr std::size_t kFew = 32, kDepthMax = 256;
constexpr std::size_t kTriesMax = 4;  // for each that is wanted
constexpr std::int64_t kAgainMax = 10'000;

// The biased draw of release 0.1.0, which SPOP must repeat under DataStore::legacy_rules().
//
// One of many, without a look at all. Names go on from what they have in common in up to 256 ways:
// takes any of these, and goes on until few names are left. So among names that fill their ways
// alike, such as numbers, each is about as likely.
class Descent {
 public:
  Descent(const DataStore& store, const Elements& elements, Rng& rng)
      : store_(store), elements_(elements), rng_(rng) {}

  std::string draw() {
    std::string drawn;
    store_.transiently([&] { drawn = descend(); });
    store_.charge_memory(kElementCost + drawn.size());
    return drawn;
  }

 private:
  std::string descend() {
    std::string prefix = elements_.name(), end = elements_.end();
    for (std::size_t depth = 0; depth < kDepthMax; ++depth) {
      const std::vector<std::string> ways = ways_on(prefix, end);
      const std::string& way = ways[rng_.below(ways.size())];
      if (way == prefix) return element(way);
      prefix = way;
      end = behind(prefix, end);
      // Where there was no choice there are as many names as before.
      if (ways.size() > 1 && few(prefix, end).size() < kFew) break;
    }
    const std::vector<std::string> last = few(prefix, end);
    return element(last[rng_.below(last.size())]);
  }

  std::string element(const std::string& name) const {
    return name.substr(elements_.name().size());
  }
  // Behind all that begins so; that is within [prefix, end).
  static std::string behind(std::string prefix, const std::string& end) {
    if (static_cast<std::uint8_t>(prefix.back()) == 0xff) return end;
    ++prefix.back();
    return std::min(prefix, end);
  }

  std::vector<std::string> few(const std::string& from, const std::string& to) const {
    std::vector<std::string> names;
    store_.names(from, to, [&](ByteView name) {
      names.emplace_back(name);
      return names.size() < kFew;
    });
    return names;
  }

  // What the names in [prefix, end) begin with, one byte longer; or the prefix, if it is a name.
  std::vector<std::string> ways_on(const std::string& prefix, const std::string& end) const {
    std::vector<std::string> ways;
    for (std::string at = prefix; at < end;) {
      std::string next;
      store_.names(at, end, [&](ByteView name) {
        next = name.substr(0, prefix.size() + 1);
        return false;
      });
      if (next.empty()) break;
      at = next == prefix ? prefix + '\0' : behind(next, end);
      ways.push_back(std::move(next));
    }
    return ways;
  }

  const DataStore& store_;
  const Elements& elements_;
  Rng& rng_;
};

std::vector<std::string> elements_at(const DataStore& store, const Elements& elements,
                                     DataType type, const std::vector<std::size_t>& ranks) {
  std::vector<std::string> found = ElementOrder(store, elements).at(ranks);
  if (type == DataType::kSortedSet) {
    for (std::string& key : found) key.erase(0, kScoreBytes);
  }
  return found;
}

// Draws `count` different elements, or all, uniformly. It runs the first steps of a Fisher-Yates
// shuffle of the ranks, and stores only the ranks that have moved.
std::vector<std::string> draw(const DataStore& store, const Elements& elements, DataType type,
                              std::size_t count, Rng& rng) {
  const std::size_t size = elements.size();
  count = std::min(count, size);
  std::vector<std::size_t> ranks;
  store.transiently([&] {
    store.charge_memory(kElementCost * count);
    std::unordered_map<std::size_t, std::size_t> moved;
    const auto rank_at = [&](std::size_t position) {
      const auto found = moved.find(position);
      return found == moved.end() ? position : found->second;
    };
    for (std::size_t i = 0; i < count; ++i) {
      const std::size_t other = i + rng.below(size - i);
      ranks.push_back(rank_at(other));
      moved.insert_or_assign(other, rank_at(i));
    }
  });
  return elements_at(store, elements, type, ranks);
}

std::vector<std::string> legacy_draw(const DataStore& store, const Elements& set, std::size_t count,
                                     Rng& rng) {
  const std::size_t size = set.size();
  if (size > kCountedMax && count < size / 16) {
    std::set<std::string> drawn;
    Descent descent(store, set, rng);
    for (std::size_t i = 0; i < kTriesMax * count && drawn.size() < count; ++i) {
      drawn.insert(descent.draw());
    }
    if (drawn.size() == count) return {drawn.begin(), drawn.end()};
    // Where each name begins the next, most of them hardly ever come.
  }
  return draw(store, set, DataType::kSet, count, rng);
}

// The same one may come again.
std::vector<std::string> draw_again(const DataStore& store, const Elements& elements, DataType type,
                                    std::size_t count, Rng& rng) {
  const std::size_t size = elements.size();
  std::vector<std::size_t> ranks(size == 0 ? 0 : count);
  for (std::size_t& rank : ranks) rank = rng.below(size);
  return elements_at(store, elements, type, ranks);
}

Rng rng_of(const std::string& seed) {
  return Rng(static_cast<std::uint64_t>(integer(seed).value_or(0)));
}

// `value_of`: what stands beside each in a list of two; null: nothing.
template <class ValueOf>
DataResult drawn(DataStore& store, const Args& args, DataType type, const char* with_values,
                 const ValueOf& value_of) {
  const bool pairs = args.size() == 5 && !args[4].empty() && is(args[4], with_values);
  if (args.size() > 5 || (args.size() == 5 && !pairs)) return error("ERR syntax error");
  const auto count = args.size() > 3 ? integer(args[3]) : 1;
  if (!count) return error("ERR value is not an integer or out of range");
  if (*count < -kAgainMax) {
    return limit_error("ERR value is out of range: a negative count can request at most " +
                       std::to_string(kAgainMax));
  }
  const Elements elements(store, args[1], type);
  if (!elements.usable()) return wrong_type();
  Rng rng = rng_of(args[2]);
  const auto some = *count < 0
                        ? draw_again(store, elements, type, static_cast<std::size_t>(-*count), rng)
                        : draw(store, elements, type, static_cast<std::size_t>(*count), rng);
  if (args.size() == 3) return some.empty() ? DataResult() : DataResult{some.front()};
  std::vector<DataResult> out;
  for (const std::string& element : some) {
    if (pairs) {
      out.push_back({std::vector<DataResult>{
          {element}, value_of(store.get(elements.at(element)).value_or(""))}});
    } else {
      out.push_back({element});
    }
  }
  return {std::move(out)};
}

DataResult as_text(std::string value) { return {std::move(value)}; }

}  // namespace

DataResult spop(DataStore& store, const Args& args) {
  const auto count = args.size() > 3 ? integer(args[3]) : 1;
  if (args.size() > 4) return error("ERR syntax error");
  if (!count || *count < 0) return error("ERR value is out of range, must be positive");
  const Elements set(store, args[1], DataType::kSet);
  if (!set.usable()) return wrong_type();
  Rng rng = rng_of(args[2]);
  std::vector<DataResult> out;
  const auto wanted = static_cast<std::size_t>(*count);
  for (std::string& element : store.context().legacy_rules()
                                  ? legacy_draw(store, set, wanted, rng)
                                  : draw(store, set, DataType::kSet, wanted, rng)) {
    store.erase(set.at(element));
    out.push_back({std::move(element)});
  }
  if (args.size() > 3) return {std::move(out)};
  return out.empty() ? DataResult() : std::move(out.front());
}

DataResult srandmember(DataStore& store, const Args& args) {
  return drawn(store, args, DataType::kSet, "", as_text);
}
DataResult hrandfield(DataStore& store, const Args& args) {
  return drawn(store, args, DataType::kHash, "withvalues", as_text);
}
DataResult zrandmember(DataStore& store, const Args& args) {
  return drawn(store, args, DataType::kSortedSet, "withscores",
               [](const std::string& score) { return DataResult{score_of(score).value_or(0)}; });
}

}  // namespace capstan::data
