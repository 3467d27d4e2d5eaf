#include "datatypes/data_sketch.h"

#include <algorithm>
#include <map>

#include "core/util/coding.h"
#include "core/util/sliced_task.h"
#include "crdt/hyperloglog.h"
#include "datatypes/element_rank.h"
#include "datatypes/sketch_elements.h"

namespace capstan::data {
namespace {

constexpr std::size_t kRegisters = HyperLogLog::kRegisters;

void read_into(const DataStore& store, const Elements& sketch, HyperLogLog& registers) {
  ElementOrder(store, sketch).each([&](ByteView element) {
    each_register(element,
                  [&](std::size_t index, std::uint8_t rank) { registers.raise(index, rank); });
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

bool writes_blocks(const DataStore& store) {
  return store.context().collection_index != nullptr && !store.context().clears_keys();
}

// Returns whether a register was lower. Single registers move into the block then.
bool raise_block(DataStore& store, const Elements& sketch, std::size_t first,
                 const RegisterBlock& wanted) {
  RegisterBlock ranks{};
  std::vector<std::string> old;
  store.names(sketch.at(register_element(first, 0)),
              sketch.at(register_element(first + kBlockRegisters, 0)), [&](ByteView name) {
                each_register(ByteView(old.emplace_back(name)).substr(sketch.name().size()),
                              [&](std::size_t index, std::uint8_t rank) {
                                std::uint8_t& known = ranks[index % kBlockRegisters];
                                known = std::max(known, rank);
                              });
                return true;
              });
  const RegisterBlock before = ranks;
  std::ranges::transform(before, wanted, ranks.begin(), std::ranges::max);
  if (ranks == before) return false;
  store.keep(sketch.at(block_element(first, ranks)));
  for (const std::string& name : old) store.erase(name);
  return true;
}

// Returns whether the register was lower. A block, which comes from CP mode, stays as it is.
bool raise_register(DataStore& store, const Elements& sketch, std::size_t index, unsigned rank) {
  std::vector<std::string> lower;
  bool is_reached = false;
  const auto look = [&](std::size_t at, unsigned end) {
    store.names(sketch.at(register_element(at, 0)), sketch.at(register_element(at, end)),
                [&](ByteView name) {
                  const ByteView element = name.substr(sketch.name().size());
                  each_register(element, [&](std::size_t other, std::uint8_t its) {
                    is_reached |= other == index && its >= rank;
                  });
                  if (!is_block_element(element)) lower.emplace_back(name);
                  return true;
                });
  };
  look(index, 0xff);
  if (!is_reached && store.context().collection_index != nullptr) {
    look(index - index % kBlockRegisters, 1);
  }
  if (is_reached) return false;
  for (const std::string& name : lower) store.erase(name);
  store.keep(sketch.at(register_element(index, rank)));
  return true;
}

// Applies the ranks of one command, and writes each block once.
class SketchWriter {
 public:
  SketchWriter(DataStore& store, const Elements& sketch) : store_(store), sketch_(sketch) {}

  void raise(std::size_t index, std::uint8_t rank) {
    if (!writes_blocks(store_)) {
      is_changed_ |= raise_register(store_, sketch_, index, rank);
      return;
    }
    SlicedTask::count_work();
    std::uint8_t& wanted = blocks_[index - index % kBlockRegisters][index % kBlockRegisters];
    wanted = std::max(wanted, rank);
  }
  // Returns whether a register was lower.
  bool finish() {
    for (const auto& [first, wanted] : blocks_) {
      is_changed_ |= raise_block(store_, sketch_, first, wanted);
    }
    return is_changed_;
  }

 private:
  DataStore& store_;
  const Elements& sketch_;
  std::map<std::size_t, RegisterBlock> blocks_;  // by their first registers
  bool is_changed_ = false;
};

}  // namespace

DataResult pfadd(DataStore& store, const Args& args) {
  const Elements sketch(store, args[1], DataType::kSketch);
  if (!sketch.usable()) return wrong_type();
  const bool is_new = sketch.size() == 0;
  if (is_new) store.keep(sketch.at(""));
  SketchWriter writer(store, sketch);
  for (std::size_t i = 2; i < args.size(); ++i) {
    const auto [index, rank] = HyperLogLog::position_of(args[i]);
    writer.raise(index, rank);
  }
  return number(writer.finish() || is_new ? 1 : 0);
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
  SketchWriter writer(store, into);
  for (std::size_t index = 0; index < kRegisters; ++index) {
    if (registers.rank(index) > 0) writer.raise(index, registers.rank(index));
  }
  writer.finish();
  return {DataWord{"OK"}};
}

}  // namespace capstan::data
