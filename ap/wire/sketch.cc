#include "ap/wire/sketch.h"

#include <algorithm>
#include <cmath>

#include "core/util/check.h"
#include "core/util/hash.h"
#include "core/util/random.h"

namespace capstan::ap {
namespace {

std::uint64_t check_of(const SketchItem& item) {
  const std::uint64_t words[2] = {item.key, item.state};
  return xxh3({reinterpret_cast<const char*>(words), sizeof words});
}

// The numbers of the symbols that an item is part of, ascending, from 0. None of the next x with a
// chance of about ((i + 1.5) / (i + x + 1.5))^2, from which x is drawn.
class Places {
 public:
  explicit Places(std::uint64_t check) : rng_(check) {}
  std::size_t at() const { return at_; }
  void advance() {
    const double drawn = static_cast<double>((rng_.next() >> 11) + 1) * 0x1.0p-53;  // (0, 1]
    const double skip = (static_cast<double>(at_) + 1.5) * (1 / std::sqrt(drawn) - 1);
    at_ += std::max<std::size_t>(static_cast<std::size_t>(std::ceil(skip)), 1);
  }

 private:
  Rng rng_;
  std::size_t at_ = 0;
};

void put_into(Symbol& symbol, const SketchItem& item, std::uint64_t check, std::int64_t times) {
  symbol.key ^= item.key;
  symbol.state ^= item.state;
  symbol.check ^= check;
  symbol.count += times;
}

// Whether one item is left in it.
bool names_one(const Symbol& symbol) {
  return (symbol.count == 1 || symbol.count == -1) &&
         symbol.check == check_of({symbol.key, symbol.state});
}

}  // namespace

void add_to(std::span<Symbol> symbols, std::size_t first, const SketchItem& item) {
  const std::uint64_t check = check_of(item);
  for (Places place(check); place.at() < first + symbols.size(); place.advance()) {
    if (place.at() >= first) put_into(symbols[place.at() - first], item, check, 1);
  }
}

void subtract(std::span<Symbol> from, std::span<const Symbol> symbols) {
  CAPSTAN_ASSERT(from.size() == symbols.size());
  for (std::size_t i = 0; i < from.size(); ++i) {
    put_into(from[i], {symbols[i].key, symbols[i].state}, symbols[i].check, -symbols[i].count);
  }
}

std::optional<std::vector<SketchItem>> decode(std::vector<Symbol> difference) {
  std::vector<SketchItem> found;
  std::vector<std::size_t> clear;
  for (std::size_t i = 0; i < difference.size(); ++i) {
    if (names_one(difference[i])) clear.push_back(i);
  }
  while (!clear.empty()) {
    const Symbol one = difference[clear.back()];
    clear.pop_back();
    if (!names_one(one)) continue;  // it has been taken out since
    if (found.size() == difference.size()) return std::nullopt;
    found.push_back({one.key, one.state});
    for (Places place(one.check); place.at() < difference.size(); place.advance()) {
      Symbol& symbol = difference[place.at()];
      put_into(symbol, found.back(), one.check, -one.count);
      if (names_one(symbol)) clear.push_back(place.at());
    }
  }
  if (std::ranges::any_of(difference, [](const Symbol& each) { return each != Symbol{}; })) {
    return std::nullopt;
  }
  return found;
}

}  // namespace capstan::ap
