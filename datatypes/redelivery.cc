// The layout of pending pops (notation: core/util/coding.h).
//
// The `redelivery.*` commands need cluster version 3. A pending list element is a row in its key's
// collection of type `g`, and has an expiry row. Its name is `p`, `l` or `r` for the end, be64
// revision, v sequence, and the complement of its be64 index. The `tally` row `p` counts these
// rows.
#include "datatypes/redelivery.h"

#include <array>
#include <optional>
#include <utility>
#include <variant>
#include <vector>

#include "core/util/check.h"
#include "core/util/coding.h"
#include "datatypes/data_expiry.h"
#include "datatypes/list_rows.h"
#include "datatypes/mutants.h"

namespace capstan::data {
namespace {
namespace redelivery {

constexpr char kFromHead = 'l', kFromTail = 'r';  // the first byte of a receipt

// The collection of the generation row is hidden from clients, and outlives the key's contents.
std::string prefix_of(ByteView key) { return generation_name(key) + 'p'; }

// Rows with one deadline return in the order of their names. The last element of a pop therefore
// returns first, which restores the order and leaves no gap in the remaining indexes.
std::string row_of(ByteView key, ByteView receipt, std::uint64_t index) {
  std::string name = prefix_of(key).append(receipt);
  put_u64_be(name, ~index);
  return name;
}

template <class Visit>
DataResult each_row_of_receipt(const DataStore& store, const Args& args, const Visit& visit) {
  for (std::size_t index = 0;; ++index) {
    const std::string row = row_of(args[1], args[2], index);
    if (!store.has(row)) return number(index);
    visit(row);
  }
}

std::optional<std::string> deadline_after(const DataStore& store, const std::string& ms) {
  const std::int64_t delay = integer(ms).value_or(0), now = store.context().latest_now();
  if (delay <= 0 || delay >= kNever - now) return std::nullopt;
  return std::to_string(now + delay);
}

DataResult bad_timeout() { return error("ERR invalid redelivery timeout"); }

void release(DataStore& store, const std::string& row) {
  CAPSTAN_ASSERT(store.has(expiry_name(row)));
  store.erase(expiry_name(row));
  store.erase(row);
}

// One transaction can pop twice in the same revision.
std::string new_receipt(const DataStore& store, ByteView key, char end) {
  for (std::uint64_t attempt = 0;; ++attempt) {
    std::string receipt = end + store.context().unique_name();
    put_varint(receipt, attempt);
    if (!store.has(row_of(key, receipt, 0))) return receipt;
  }
}

DataResult pop(DataStore& store, const Args& args) {
  // Covers the name of the deadline's row, and that of the returned element in any generation.
  constexpr std::size_t kNameReserve = 32 + sequence::kEndPositionBytesMax;
  if (!store.context().decides()) {
    return error(
        "ERR refused: --redis-redelivery requires CP mode. Nothing was popped. Use a CP keyspace "
        "or BLMOVE");
  }
  const auto deadline = deadline_after(store, args[3]);
  if (!deadline) return bad_timeout();
  Args plain{"lmpop", args[1], args[2]};
  for (const std::string& key : std::span(args).subspan(4)) {
    if (prefix_of(key).size() + kNameReserve > kKeyBytesMax) {
      return error("ERR refused: the key is too long for --redis-redelivery. Nothing was popped");
    }
    plain.push_back(key);
  }
  DataResult result = find_data_command(plain[0])->run(store, plain);
  auto* parts = std::get_if<std::vector<DataResult>>(&result.value);
  if (parts == nullptr) return result;
  const auto& key = std::get<std::string>(parts->front().value);
  std::string receipt = new_receipt(store, key, is(args[1], "left") ? kFromHead : kFromTail);
  std::uint64_t index = 0;
  for (const DataResult& element : std::get<std::vector<DataResult>>(parts->back().value)) {
    const std::string row = row_of(key, receipt, index++);
    store.put(row, std::get<std::string>(element.value));
    store.put(expiry_name(row), *deadline);
  }
  parts->push_back({std::move(receipt)});
  return result;
}

DataResult renew(DataStore& store, const Args& args) {
  const auto deadline = deadline_after(store, args[3]);
  if (!deadline) return bad_timeout();
  return each_row_of_receipt(
      store, args, [&](const std::string& row) { store.put(expiry_name(row), *deadline); });
}

DataResult acknowledge(DataStore& store, const Args& args) {
  return each_row_of_receipt(store, args, [&](const std::string& row) { release(store, row); });
}

// An acknowledgement or a renewal can precede this command in the log.
DataResult return_element(DataStore& store, const Args& args) {
  const std::string row = prefix_of(args[1]) + args[2];
  if (!has_ended(store, row)) return number(0);
  const std::optional<std::string> element = store.get(row);
  CAPSTAN_ASSERT(element.has_value() && store.context().decides());
  release(store, row);
  ListRows list(store, args[1]);
  if (!list.usable() || mutants::pending_element_dropped) return number(0);
  const auto end = args[2].starts_with(kFromHead) ? ListRows::End::kHead : ListRows::End::kTail;
  return number(list.push(end, {&*element, 1}) ? 1 : 0);
}

// No command adds an element, so all of them run when the quota is exceeded.
constexpr auto kTable = [] {
  using enum DataCommand::Kind;
  using enum Permission::Kind;
  using costs::kAny;
  auto table = std::to_array<DataCommand>({
      {"redelivery.ack", 3, kRemoves, kAny, 1, 1, 1, 0, acknowledge, {kReadWrite}},
      {"redelivery.pop", -5, kRemoves, kAny, 4, -1, 1, 0, pop, {kReadWrite}},
      {"redelivery.renew", 4, kRemoves, kAny, 1, 1, 1, 0, renew, {kReadWrite}},
      {"redelivery.return", 3, kRemoves, kAny, 1, 1, 1, 0, return_element, {kReadWrite}},
  });
  for (DataCommand& command : table) command.since = ClusterVersion::k3;
  return table;
}();

}  // namespace redelivery
}  // namespace

bool is_pending_row(ByteView name) {
  return is_element(name) && name.starts_with(redelivery::prefix_of(collection_of(name).key));
}

DataRequest return_request(ByteView row) {
  CAPSTAN_ASSERT(is_pending_row(row));
  const std::string key = collection_of(row).key;
  return {{"redelivery.return", key, std::string(row.substr(redelivery::prefix_of(key).size()))}};
}

void each_pending_key(const Table& table, ByteView prefix, const DataStore::NameVisitor& visit) {
  if (tally_of(table, kPendingTally) == 0 || mutants::pending_element_leaves_cp) return;
  const std::string from = expiry_name(collections_from(prefix));
  table.scan(Space::kNow, from, end_of_collection(expiry_set()), [&](ByteView name, ByteView) {
    const ByteView row = name.substr(expiry_set().size());
    return name.starts_with(from) && (!is_pending_row(row) || visit(collection_of(row).key));
  });
}

std::span<const DataCommand> redelivery_commands() { return redelivery::kTable; }

}  // namespace capstan::data
