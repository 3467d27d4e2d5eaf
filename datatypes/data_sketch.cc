#include "datatypes/data_sketch.h"

#include "core/util/coding.h"
#include "crdt/hyperloglog.h"
#include "datatypes/element_rank.h"

namespace capstan::data {
namespace {

constexpr std::size_t kRegisters = HyperLogLog::kRegisters;

// An element: the register in two bytes, big-endian, then its rank.
std::string register_name(std::size_t index, unsigned rank) {
  return {static_cast<char>(index >> 8), static_cast<char>(index & 0xff), static_cast<char>(rank)};
}

// The marker of an empty sketch is no register.
void read_into(const DataStore& store, const Elements& sketch, HyperLogLog& registers) {
  ElementOrder(store, sketch).each([&](ByteView element) {
    if (element.size() != 3) return true;
    const auto byte = [&](std::size_t i) { return static_cast<std::uint8_t>(element[i]); };
    registers.raise((std::size_t{byte(0)} << 8 | byte(1)) % kRegisters, byte(2));
    return true;
  });
}

// The charges do not depend on the cache, which differs between members.
std::int64_t estimate_of(const DataStore& store, const Elements& sketch) {
  RowCache& cache = store.unmetered().table().summaries();
  // The deadline of a key can pass without a write.
  if (store.context().collection_index != nullptr && sketch.size() == 0) return 0;
  if (const std::optional<ByteView> known = cache.find(sketch.name())) {
    const auto estimate = static_cast<std::int64_t>(Reader(*known).u64());
    ElementOrder(store, sketch).charge_each();
    return estimate;
  }
  HyperLogLog registers;
  read_into(store, sketch, registers);
  const std::int64_t estimate = registers.estimate();
  std::string bytes;
  put_u64(bytes, static_cast<std::uint64_t>(estimate));
  cache.store(sketch.name(), bytes);
  return estimate;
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

}  // namespace

DataResult pfadd(DataStore& store, const Args& args) {
  const Elements sketch(store, args[1], DataType::kSketch);
  if (!sketch.usable()) return wrong_type();
  bool changed = sketch.size() == 0;
  if (changed) store.keep(sketch.at(""));
  for (std::size_t i = 2; i < args.size(); ++i) {
    const auto [index, rank] = HyperLogLog::position_of(args[i]);
    changed |= raise(store, sketch, index, rank);
  }
  return number(changed ? 1 : 0);
}

DataResult pfcount(DataStore& store, const Args& args) {
  store.charge_work(kRegisters);
  std::optional<HyperLogLog> registers;
  for (std::size_t i = 1; i < args.size(); ++i) {
    const Elements sketch(store, args[i], DataType::kSketch);
    if (!sketch.usable()) return wrong_type();
    if (args.size() == 2) return {estimate_of(store, sketch)};
    read_into(store, sketch, registers ? *registers : registers.emplace());
  }
  return {registers->estimate()};
}

DataResult pfmerge(DataStore& store, const Args& args) {
  store.charge_work(kRegisters);
  HyperLogLog registers;
  for (std::size_t i = 1; i < args.size(); ++i) {
    const Elements sketch(store, args[i], DataType::kSketch);
    if (!sketch.usable()) return wrong_type();
    read_into(store, sketch, registers);
  }
  const Elements into(store, args[1], DataType::kSketch);
  store.keep(into.at(""));
  for (std::size_t index = 0; index < kRegisters; ++index) {
    if (registers.rank(index) > 0) raise(store, into, index, registers.rank(index));
  }
  return {DataWord{"OK"}};
}

}  // namespace capstan::data
