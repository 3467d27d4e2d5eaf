#include "datatypes/bitmap_commands.h"

#include <algorithm>
#include <array>
#include <bit>
#include <expected>
#include <utility>

#include "datatypes/bit_field.h"
#include "datatypes/data_elements.h"
#include "datatypes/data_expiry.h"
#include "datatypes/key_removal.h"

namespace capstan::data {
namespace {

template <class Value>
using OrError = std::expected<Value, DataResult>;

std::unexpected<DataResult> bitmap_error(const char* text) { return std::unexpected(error(text)); }
constexpr const char* kBadBitOffset = "ERR bit offset is not an integer or out of range";
constexpr const char* kBadInteger = "ERR value is not an integer or out of range";
constexpr const char* kBadBitmapSyntax = "ERR syntax error";

// nullopt: the key does not exist.
OrError<std::optional<std::string>> read_bitmap(const DataStore& store, const std::string& key) {
  std::optional<std::string> bits = store.get(key);
  if (!bits && has_collection(store, key)) return std::unexpected(not_a_string(store, key));
  if (bits) SlicedTask::count_work(bits->size() / kBytesPerWork);
  return bits;
}

// With a `width`, "#N" is the offset of the field number N.
std::optional<std::uint64_t> bit_offset(const std::string& text, unsigned width = 0) {
  constexpr std::int64_t kBitsMax = std::int64_t{1} << 32;
  const bool counts_fields = width > 0 && text.starts_with('#');
  const std::int64_t given = integer(counts_fields ? text.substr(1) : text).value_or(-1);
  if (given < 0 || given >= kBitsMax) return std::nullopt;
  const std::int64_t offset = counts_fields ? given * width : given;
  return offset < kBitsMax ? std::optional(static_cast<std::uint64_t>(offset)) : std::nullopt;
}

DataResult getbit(DataStore& store, const Args& args) {
  const auto offset = bit_offset(args[2]);
  if (!offset) return error(kBadBitOffset);
  const auto bits = read_bitmap(store, args[1]);
  return bits ? number(*bits && bit_at(**bits, *offset) ? 1 : 0) : bits.error();
}

DataResult setbit(DataStore& store, const Args& args) {
  const auto offset = bit_offset(args[2]);
  if (!offset) return error(kBadBitOffset);
  if (args[3] != "0" && args[3] != "1") return error("ERR bit is not an integer or out of range");
  auto stored = read_bitmap(store, args[1]);
  if (!stored) return stored.error();
  std::string bits = std::move(*stored).value_or("");
  const bool old = bit_at(bits, *offset), on = args[3] == "1";
  const std::size_t bytes = *offset / 8 + 1;
  if (auto refusal = check_string_size(store, bytes)) return *std::move(refusal);
  if (old != on || bytes > bits.size()) {
    bits.resize(std::max(bits.size(), bytes));
    set_bit(bits, *offset, on);
    put_keeping_moment(store, args[1], std::move(bits));
  }
  return number(old ? 1 : 0);
}

// The bits [begin, end).
struct BitRange {
  std::uint64_t begin = 0, end = 0;
};

// Takes "[start [end [BYTE|BIT]]]". Negative indexes count from the end.
OrError<BitRange> bit_range(std::span<const std::string> words, std::size_t bytes) {
  std::array<std::int64_t, 2> ends{0, -1};
  for (std::size_t at = 0; at < std::min(words.size(), ends.size()); ++at) {
    const auto given = integer(words[at]);
    if (!given) return bitmap_error(kBadInteger);
    ends[at] = *given;
  }
  const bool in_bits = words.size() == 3 && is(words[2], "bit");
  if (words.size() == 3 && !in_bits && !is(words[2], "byte")) return bitmap_error(kBadBitmapSyntax);
  const auto size = static_cast<std::int64_t>(in_bits ? 8 * bytes : bytes);
  for (std::int64_t& index : ends)
    index = index < 0 ? std::max<std::int64_t>(size + index, 0) : index;
  const std::int64_t begin = ends[0], end = std::min(ends[1], size - 1) + 1, unit = in_bits ? 1 : 8;
  if (begin >= end) return BitRange();
  return BitRange{static_cast<std::uint64_t>(begin * unit), static_cast<std::uint64_t>(end * unit)};
}

// Calls visit(index, mask) for each byte of the range, until it returns false.
void each_masked_byte(BitRange range, const auto& visit) {
  for (std::uint64_t at = range.begin / 8; 8 * at < range.end; ++at) {
    unsigned mask = 0xff;
    if (8 * at < range.begin) mask >>= range.begin % 8;
    if (8 * at + 8 > range.end) mask &= 0xff00U >> range.end % 8;
    if (!visit(at, mask)) return;
  }
}

DataResult bitcount(DataStore& store, const Args& args) {
  const auto stored = read_bitmap(store, args[1]);
  if (!stored) return stored.error();
  if (!*stored) return number(0);
  if (args.size() == 3 || args.size() > 5) return error(kBadBitmapSyntax);
  const std::string& bits = **stored;
  if (args.size() > 3) {
    const auto start = integer(args[2]), end = integer(args[3]);
    if (start && end && *start < 0 && *end < *start) return number(0);
  }
  const auto range = bit_range(std::span(args).subspan(2), bits.size());
  if (!range) return range.error();
  std::int64_t count = 0;
  each_masked_byte(*range, [&](std::uint64_t at, unsigned mask) {
    count += std::popcount(static_cast<unsigned char>(bits[at]) & mask);
    return true;
  });
  return {count};
}

DataResult bitpos(DataStore& store, const Args& args) {
  const auto bit = integer(args[2]);
  if (!bit) return error(kBadInteger);
  if (*bit != 0 && *bit != 1) return error("ERR The bit argument must be 1 or 0.");
  const auto stored = read_bitmap(store, args[1]);
  if (!stored) return stored.error();
  if (!*stored) return {-*bit};
  if (args.size() > 6) return error(kBadBitmapSyntax);
  const std::string& bits = **stored;
  const auto range = bit_range(std::span(args).subspan(3), bits.size());
  if (!range) return range.error();
  // Without an explicit end, clear bits follow the string.
  const bool is_padded = *bit == 0 && args.size() < 5 && range->begin < range->end;
  std::int64_t found = is_padded ? static_cast<std::int64_t>(range->end) : -1;
  each_masked_byte(*range, [&](std::uint64_t at, unsigned mask) {
    const unsigned byte = static_cast<unsigned char>(bits[at]);
    const auto matches = static_cast<std::uint8_t>((*bit == 1 ? byte : ~byte) & mask);
    if (matches != 0) found = static_cast<std::int64_t>(8 * at) + std::countl_zero(matches);
    return matches == 0;
  });
  return {found};
}

// BITOP AND|OR|XOR|NOT target source...
DataResult bitop(DataStore& store, const Args& args) {
  const bool is_and = is(args[1], "and"), is_or = is(args[1], "or"), is_not = is(args[1], "not");
  if (!is_and && !is_or && !is_not && !is(args[1], "xor")) return error(kBadBitmapSyntax);
  if (is_not && args.size() != 4) {
    return error("ERR BITOP NOT must be called with a single source key.");
  }
  std::string result;
  for (std::size_t source = 3; source < args.size(); ++source) {
    OrError<std::optional<std::string>> stored;
    store.transiently([&] { stored = read_bitmap(store, args[source]); });
    if (!stored) return stored.error();
    std::string bits = std::move(*stored).value_or("");
    const std::size_t size = std::max(result.size(), bits.size());
    store.charge_work(size);
    bits.resize(size);
    result.resize(size, is_not || (is_and && source == 3) ? '\xff' : '\0');
    std::ranges::transform(result, bits, result.begin(), [&](char left, char right) {
      return static_cast<char>(is_and ? left & right : is_or ? left | right : left ^ right);
    });
  }
  const std::size_t size = result.size();
  remove_key(store, args[2]);
  if (size > 0) store.put(args[2], std::move(result));
  return number(size);
}

struct FieldStep {
  enum class Kind : std::uint8_t { kGet, kSet, kIncrement };

  Kind kind;
  BitField field;
  std::int64_t operand;
  BitField::Overflow overflow;
};

OrError<BitField> bit_field(const std::string& type, const std::string& offset) {
  const bool is_signed = type.starts_with('i');
  const std::int64_t width = type.empty() ? 0 : integer(type.substr(1)).value_or(0);
  if ((!is_signed && !type.starts_with('u')) || width < 1 || width > (is_signed ? 64 : 63)) {
    return bitmap_error(
        "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but "
        "i64 is.");
  }
  const auto first = bit_offset(offset, static_cast<unsigned>(width));
  if (!first) return bitmap_error(kBadBitOffset);
  return BitField{is_signed, static_cast<unsigned>(width), *first};
}

OrError<std::vector<FieldStep>> field_steps(const Args& args) {
  using enum FieldStep::Kind;
  using enum BitField::Overflow;
  std::vector<FieldStep> steps;
  BitField::Overflow overflow = kWrap;
  for (std::span words = std::span(args).subspan(2); !words.empty();) {
    if (is(words[0], "overflow") && words.size() >= 2) {
      overflow = is(words[1], "sat") ? kSaturate : is(words[1], "fail") ? kFail : kWrap;
      if (overflow == kWrap && !is(words[1], "wrap")) {
        return bitmap_error("ERR Invalid OVERFLOW type specified");
      }
      words = words.subspan(2);
      continue;
    }
    const auto kind = is(words[0], "set") ? kSet : is(words[0], "incrby") ? kIncrement : kGet;
    const std::size_t size = kind == kGet ? 3 : 4;
    if ((kind == kGet && !is(words[0], "get")) || words.size() < size) {
      return bitmap_error(kBadBitmapSyntax);
    }
    const auto field = bit_field(words[1], words[2]);
    if (!field) return std::unexpected(field.error());
    const auto operand = kind == kGet ? 0 : integer(words[3]);
    if (!operand) return bitmap_error(kBadInteger);
    steps.push_back({kind, *field, *operand, overflow});
    words = words.subspan(size);
  }
  return steps;
}

DataResult run_field_step(const FieldStep& step, std::string& bits) {
  using enum FieldStep::Kind;
  const std::int64_t old = step.field.read(bits);
  if (step.kind == kGet) return {old};
  BitField::Wide wanted = step.operand;
  if (step.kind == kIncrement) wanted += old;
  // Redis reads a negative operand of an unsigned SET as a large positive number.
  if (step.kind == kSet && !step.field.is_signed) wanted = static_cast<std::uint64_t>(step.operand);
  const std::optional<std::int64_t> value = step.field.fit(wanted, step.overflow);
  if (!value) return {};
  step.field.write(bits, *value);
  return {step.kind == kSet ? old : *value};
}

template <bool kMayWrite>
DataResult bitfield(DataStore& store, const Args& args) {
  const auto steps = field_steps(args);
  if (!steps) return steps.error();
  std::size_t bytes = 0;  // up to the last field that a step writes
  for (const FieldStep& step : *steps) {
    if (step.kind != FieldStep::Kind::kGet) bytes = std::max(bytes, step.field.end_byte());
  }
  if (bytes > 0 && !kMayWrite) return error("ERR BITFIELD_RO only supports the GET subcommand");
  const auto stored = read_bitmap(store, args[1]);
  if (!stored) return stored.error();
  if (auto refusal = check_string_size(store, bytes)) return *std::move(refusal);
  std::string bits = stored->value_or("");
  bits.resize(std::max(bits.size(), bytes));
  std::vector<DataResult> results;
  for (const FieldStep& step : *steps) {
    results.push_back(run_field_step(step, bits));
    SlicedTask::count_work();
  }
  if (bytes > 0 && bits != *stored) put_keeping_moment(store, args[1], std::move(bits));
  return {std::move(results)};
}

constexpr DataCommand bitmap_command(std::string_view name, int arity,
                                     decltype(DataCommand::run) run, bool writes) {
  using enum Permission::Kind;
  return {.name = name,
          .arity = arity,
          .kind = writes ? DataCommand::Kind::kAdds : DataCommand::Kind::kReads,
          .cost = costs::kValue,
          .first_key = 1,
          .last_key = 1,
          .key_step = 1,
          .element_step = 0,
          .run = run,
          .access = {writes ? kReadWrite : kRead},
          .writes = writes ? std::optional(KeyType::kString) : std::nullopt,
          .since = ClusterVersion::k5};
}

constexpr DataCommand bitop_command() {
  DataCommand row = bitmap_command("bitop", -4, bitop, true);
  row.kind = DataCommand::Kind::kGathers;
  row.cost = costs::kAny;
  row.first_key = 2;
  row.last_key = -1;
  row.access = {Permission::Kind::kWrite, Permission::Kind::kRead};
  return row;
}

constexpr std::array kBitmapCommands{
    bitmap_command("bitcount", -2, bitcount, false),
    bitmap_command("bitfield", -2, bitfield<true>, true),
    bitmap_command("bitfield_ro", -2, bitfield<false>, false),
    bitop_command(),
    bitmap_command("bitpos", -3, bitpos, false),
    bitmap_command("getbit", 3, getbit, false),
    bitmap_command("setbit", 4, setbit, true),
};

}  // namespace
}  // namespace capstan::data

namespace capstan {

std::span<const DataCommand> bitmap_commands() { return data::kBitmapCommands; }

}  // namespace capstan
