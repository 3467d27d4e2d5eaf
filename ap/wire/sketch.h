// Which cells of two copies differ, told in some 40 bytes a difference however many are equal.
// Nobody need know before how many there are: symbols are sent until they suffice.
//
//   copy A ─► symbols 0, 1, 2 ... ─┐
//                                  ├─► A - B ─► decode() ─► what only one of them has
//   copy B ─► symbols 0, 1, 2 ... ─┘
//
// A cell is part of symbol i with a chance of 1 in 1 + i/2; which these are follows from its hash.
// A symbol adds its cells up, so what both copies have falls out of the difference. Where one cell is
// left alone the symbol names it, and it can be taken out of the others.
//
//   needs  1.35 symbols a difference where there are many, up to 1.7 where there are few
//   cost   a cell: about 5 ns for each symbol it is part of, 2 ln(i/2) of the first i
//
// Source  Yang, Gilad and Alizadeh, "Practical Rateless Set Reconciliation", SIGCOMM 2024, section 4
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

namespace capstan::ap {

struct SketchItem {
  std::uint64_t key = 0;    // hash of the key
  std::uint64_t state = 0;  // and of what the cell holds
  friend auto operator<=>(const SketchItem&, const SketchItem&) = default;
};

struct Symbol {
  std::uint64_t key = 0, state = 0, check = 0;  // exclusive or of its items, and of their hashes
  std::int64_t count = 0;                       // of a difference: less those of the other side
  friend bool operator==(const Symbol&, const Symbol&) = default;
};

inline constexpr std::size_t kSymbolsMax = 128 * 1024;  // in all; enough for 90,000 differences

// Adds the item to `symbols`, of which the first has the number `first`.
void add_to(std::span<Symbol> symbols, std::size_t first, const SketchItem& item);

void subtract(std::span<Symbol> from, std::span<const Symbol> symbols);

// What only one side has, in no order. nullopt: more symbols are needed, or they are of something
// else. Trusts nothing: never takes longer than honest symbols could.
std::optional<std::vector<SketchItem>> decode(std::vector<Symbol> difference);

}  // namespace capstan::ap
