#include "datatypes/data_sketch.h"

#include <array>
#include <bit>
#include <cmath>
#include <limits>

#include "core/util/hash.h"

namespace capstan::data {
namespace {

constexpr unsigned kIndexBits = 14;
constexpr std::size_t kRegisters = std::size_t{1} << kIndexBits;
constexpr unsigned kRankMax = 64 - kIndexBits + 1;
using Registers = std::vector<std::uint8_t>;

// An element: the register in two bytes, big-endian, then its rank.
std::string register_name(std::size_t index, unsigned rank) {
  return {static_cast<char>(index >> 8), static_cast<char>(index & 0xff), static_cast<char>(rank)};
}

// The marker of an empty sketch is no register.
void read_into(const Elements& sketch, Registers& registers) {
  sketch.each_name([&](ByteView element) {
    if (element.size() != 3) return;
    const auto byte = [&](std::size_t i) { return static_cast<std::uint8_t>(element[i]); };
    std::uint8_t& rank = registers[(std::size_t{byte(0)} << 8 | byte(1)) % kRegisters];
    rank = std::max(rank, byte(2));
  });
}

// Raises a register; true if it was lower. What is below goes.
bool raise(DataStore& store, const Elements& sketch, std::size_t index, unsigned rank) {
  std::vector<std::string> lower;
  bool higher = false;
  const std::string from = sketch.at(register_name(index, 0)),
                    to = sketch.at(register_name(index, 0xff));
  store.names(from, to, [&](ByteView name) {
    higher |= static_cast<std::uint8_t>(name.back()) >= rank;
    lower.emplace_back(name);
    return true;
  });
  if (higher) return false;
  for (const std::string& name : lower) store.erase(name);
  store.keep(sketch.at(register_name(index, rank)));
  return true;
}

double sigma(double x) {
  if (x == 1) return std::numeric_limits<double>::infinity();
  double power = 1, sum = x;
  for (double before = -1; before != sum;) {
    x *= x;
    before = sum;
    sum += x * power;
    power += power;
  }
  return sum;
}

double tau(double x) {
  if (x == 0 || x == 1) return 0;
  double power = 1, sum = 1 - x;
  for (double before = -1; before != sum;) {
    x = std::sqrt(x);
    before = sum;
    power *= 0.5;
    sum -= (1 - x) * (1 - x) * power;
  }
  return sum / 3;
}

std::int64_t estimate(const Registers& registers) {
  std::array<double, kRankMax + 1> with{};
  for (const std::uint8_t rank : registers) ++with[std::min<unsigned>(rank, kRankMax)];
  constexpr double kCount = kRegisters;
  double z = kCount * tau((kCount - with[kRankMax]) / kCount);
  for (unsigned rank = kRankMax - 1; rank >= 1; --rank) z = (z + with[rank]) * 0.5;
  z += kCount * sigma(with[0] / kCount);
  constexpr double kAlpha = 0.721347520444481703680;  // 1 / (2 ln 2)
  const double count = kAlpha * kCount * kCount / z;
  return count < 0x1p63 ? std::llround(count) : INT64_MAX;  // overflow depends on the CPU
}

}  // namespace

DataResult pfadd(DataStore& store, const Args& args) {
  const Elements sketch(store, args[1], DataType::kSketch);
  if (!sketch.usable()) return wrong_type();
  bool changed = sketch.size() == 0;
  if (changed) store.keep(sketch.at(""));
  for (std::size_t i = 2; i < args.size(); ++i) {
    const std::uint64_t hash = xxh3(args[i]);
    const unsigned zeros = static_cast<unsigned>(std::countr_zero(hash >> kIndexBits));
    changed |= raise(store, sketch, hash % kRegisters, std::min(zeros + 1, kRankMax));
  }
  return number(changed ? 1 : 0);
}

DataResult pfcount(DataStore& store, const Args& args) {
  store.charge_work(kRegisters);
  Registers registers(kRegisters);
  for (std::size_t i = 1; i < args.size(); ++i) {
    const Elements sketch(store, args[i], DataType::kSketch);
    if (!sketch.usable()) return wrong_type();
    store.transiently([&] { read_into(sketch, registers); });
  }
  return {estimate(registers)};
}

DataResult pfmerge(DataStore& store, const Args& args) {
  store.charge_work(kRegisters);
  Registers registers(kRegisters);
  for (std::size_t i = 1; i < args.size(); ++i) {
    const Elements sketch(store, args[i], DataType::kSketch);
    if (!sketch.usable()) return wrong_type();
    store.transiently([&] { read_into(sketch, registers); });
  }
  const Elements into(store, args[1], DataType::kSketch);
  store.keep(into.at(""));
  for (std::size_t index = 0; index < kRegisters; ++index) {
    if (registers[index] > 0) raise(store, into, index, registers[index]);
  }
  return {DataWord{"OK"}};
}

}  // namespace capstan::data
