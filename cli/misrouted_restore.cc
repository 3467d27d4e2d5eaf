#include "cli/misrouted_restore.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cstddef>
#include <cstring>
#include <set>
#include <tuple>
#include <utility>

#include "ap/wire/loss.h"
#include "core/util/coding.h"
#include "core/util/hex.h"
#include "crdt/hyperloglog.h"
#include "crdt/sequence.h"
#include "datatypes/data_registers.h"
#include "datatypes/data_removals.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"
#include "datatypes/sketch_elements.h"

namespace capstan::node {
namespace {

using RedisWords = std::vector<std::string>;

std::optional<std::int64_t> whole_number(ByteView text) {
  std::int64_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  return error == std::errc() && end == text.data() + text.size() ? std::optional(number)
                                                                  : std::nullopt;
}

// A write ID is [EPOCH/]NODE:INCARNATION:SEQUENCE.
ByteView writer_of(const Conflict& write) {
  ByteView id = write.loser_id;
  const std::string epoch = std::to_string(write.epoch) + "/";
  if (id.starts_with(epoch)) id.remove_prefix(epoch.size());
  return id.substr(0, id.rfind(':'));
}
std::int64_t sequence_of(const Conflict& write) {
  return whole_number(ByteView(write.loser_id).substr(write.loser_id.rfind(':') + 1)).value_or(0);
}

bool is_ttl_write(const Conflict& write) {
  return is_expiry(write.key) && !data::removal_of(write.key);
}

// The first byte of an element selects the kind (datatypes/data_registers.cc).
RedisWords register_command(const std::string& key, ByteView element, const Conflict& write) {
  if (auto added = data::added_element(write.key)) return {"rw.add", key, *std::move(added)};
  const char kind = element.empty() ? '\0' : element.front();
  if (kind == 'v') return {"mv.set", key, write.loser_value};
  if (kind == 'e' || kind == 'd') return {kind == 'e' ? "flag.enable" : "flag.disable", key};
  if (kind == 'h' || kind == 'l') {
    return {kind == 'h' ? "max.set" : "min.set", key,
            score_text(read_order(element.substr(1), {}).score)};
  }
  const bool adds = kind == 'b' && whole_number(write.loser_value).value_or(0) > 0;
  return adds ? RedisWords{"bounded.add", key, write.loser_value} : RedisWords{};
}

// The elements of the other types have no name that a command accepts.
RedisWords delete_command(const std::string& key, const Conflict& write) {
  if (!is_element(write.key)) return {"del", key};
  if (auto removed = data::added_element(write.key)) return {"rw.rem", key, *std::move(removed)};
  const std::string element = write.key.substr(collection_prefix(write.key).size());
  const DataType type = collection_of(write.key).type;
  if (type == DataType::kHash) return {"hdel", key, element};
  if (type == DataType::kSet) return {"srem", key, element};
  if (type == DataType::kSortedSet) return {"zrem", key, element};
  if (type == DataType::kDocument) return {"json.del", key, json_path_of(element)};
  return {};
}

// Only DEL removes a row of a register or a HyperLogLog without writing its successor.
bool implies_del(const Conflict& write, const std::set<ByteView>& written) {
  if (!write.loser_deletes || !is_element(write.key) || data::added_element(write.key))
    return false;
  const DataType type = collection_of(write.key).type;
  const std::string collection(collection_prefix(write.key));
  const auto has_from = [&](const std::string& from, std::size_t shared) {
    const auto at = written.lower_bound(from);
    return at != written.end() && at->starts_with(from.substr(0, collection.size() + shared));
  };
  if (type == DataType::kSketch) return !has_from(write.key, 2);
  if (type != DataType::kRegister) return false;
  const char kind = write.key[collection.size()];
  if (kind == 'h') return !has_from(write.key, 1);
  if (kind == 'l') return written.lower_bound(collection + kind) == written.lower_bound(write.key);
  if (kind == 'e' || kind == 'd') return !has_from(collection + (kind == 'e' ? 'd' : 'e'), 1);
  return kind != 'v' || !has_from(collection + kind, 1);
}

// The context with which MV.SET replaces the siblings that the writes have removed.
std::string removed_siblings(std::vector<Conflict> writes) {
  std::erase_if(writes, [](const Conflict& write) {
    return !write.loser_deletes || data::siblings_prefix(write.key).empty();
  });
  // The first removals concern the siblings that the cluster has.
  std::ranges::sort(writes, {}, sequence_of);
  writes.resize(std::min(writes.size(), data::kSiblingsMax));
  std::string context;
  for (const Conflict& write : writes) {
    put_bytes(context, write.key.substr(data::siblings_prefix(write.key).size()));
  }
  return hex(context);
}

bool adds_to_list(const Conflict& write) {
  return !write.loser_deletes && is_element(write.key) &&
         collection_of(write.key).type == DataType::kList;
}

// Whether the element was pushed at the head of its list, or inserted next to such an element.
bool is_at_head(const Conflict& write) {
  if (!adds_to_list(write)) return false;
  const auto steps =
      sequence::detail::steps_of(ByteView(write.key).substr(collection_prefix(write.key).size()));
  return !steps.empty() && steps.front().counter < 0;
}

// Empty for a row that needs no command of its own.
RedisWords command_of_row(const std::string& key, const Conflict& write) {
  if (write.loser_deletes) return delete_command(key, write);
  const std::string& value = write.loser_value;
  const bool adds = is_lost_increment(write);
  // INCRBY would refuse a counter that has restarted with a fraction.
  constexpr std::size_t kExactFloatDigits = 15;
  const bool may_have_fraction = is_renewed(write) && value.size() <= kExactFloatDigits;
  const std::string incr = whole_number(value) && !may_have_fraction ? "incrby" : "incrbyfloat";
  if (!is_element(write.key)) return {adds ? incr : "set", key, value};
  if (is_ttl_write(write)) return {};
  if (is_expiry(write.key)) {
    const auto removed = data::added_element(ByteView(write.key).substr(expiry_set().size()));
    return removed ? RedisWords{"rw.rem", key, *removed} : RedisWords{"rw.clear", key};
  }
  const std::string element = write.key.substr(collection_prefix(write.key).size());
  switch (collection_of(write.key).type) {
    case DataType::kHash:
      return {adds ? "h" + incr : "hset", key, element, value};
    case DataType::kSet:
      return {"sadd", key, element};
    case DataType::kSortedSet:
      return {adds ? "zincrby" : "zadd", key, value, element};
    case DataType::kList:
      return {"rpush", key, value};
    case DataType::kDocument:
      return {adds ? "json.numincrby" : "json.set", key, json_path_of(element), value};
    case DataType::kRegister:
      return register_command(key, element, write);
    case DataType::kSketch:
      return element.empty() ? RedisWords{"pfadd", key} : RedisWords{};
    default:
      return {};
  }
}

// A HyperLogLog keeps no elements, so this searches for others that set the same registers. Ranks
// above about 13 are rare, and get the nearest lower rank that the search finds.
void add_sketch_commands(const std::string& key, const std::vector<Conflict>& writes,
                         std::vector<DataRequest>& commands) {
  constexpr std::uint64_t kCandidatesMax = std::uint64_t{1} << 27;
  HyperLogLog wanted, reached;
  std::size_t missing = 0;
  for (const Conflict& write : writes) {
    if (write.loser_deletes || !is_element(write.key)) continue;
    if (collection_of(write.key).type != DataType::kSketch) continue;
    data::each_register(ByteView(write.key).substr(collection_prefix(write.key).size()),
                        [&](std::size_t index, std::uint8_t rank) {
                          missing += wanted.rank(index) == 0 ? 1 : 0;
                          wanted.raise(index, rank);
                        });
  }
  std::vector<std::string> elements(missing > 0 ? HyperLogLog::kRegisters : 0);
  std::array<char, sizeof(std::uint64_t)> candidate{};
  for (std::uint64_t number = 0; missing > 0 && number < kCandidatesMax; ++number) {
    std::memcpy(candidate.data(), &number, sizeof number);
    const ByteView element(candidate.data(), candidate.size());
    const auto [index, rank] = HyperLogLog::position_of(element);
    if (rank > wanted.rank(index) || rank <= reached.rank(index)) continue;
    reached.raise(index, rank);
    elements[index] = element;
    missing -= rank == wanted.rank(index) ? 1 : 0;
  }
  for (std::string& element : elements) {
    if (!element.empty()) commands.push_back({{"pfadd", key, std::move(element)}});
  }
}

}  // namespace

std::string json_path_of(ByteView element) {
  std::string path = "$";
  for (Reader in(element); in.ok() && !in.done();) {
    path += "[\"";
    for (const char c : in.name()) {
      if (c == '"' || c == '\\') path += '\\';
      path += c;
    }
    path += "\"]";
  }
  return path;
}

bool is_misrouted(const Conflict& conflict) {
  return conflict.winner_id.empty() &&
         (conflict.winner_value == ap::kMisroutedWrite ||
          conflict.winner_value == ap::kMisroutedIncrement || is_renewed(conflict));
}

bool is_renewed(const Conflict& conflict) {
  return conflict.winner_id.empty() && (conflict.winner_value == ap::kMissedRenewal ||
                                        conflict.winner_value == ap::kRenewedAmount);
}

bool is_list_edit(const Conflict& conflict) {
  return conflict.winner_id.empty() && conflict.winner_value == ap::kListEdit;
}

// A counter slot has no timestamp (ap/replica/rebuild.h, ap/replica/stale_writes.h). Neither has a
// value from a mode switch or a restore, whose incarnation is 0.
bool is_lost_increment(const Conflict& conflict) {
  if (is_misrouted(conflict)) {
    return conflict.winner_value == ap::kMisroutedIncrement ||
           conflict.winner_value == ap::kRenewedAmount;
  }
  const std::string actor = conflict.loser_id.substr(0, conflict.loser_id.rfind(':'));
  return conflict.loser_wall == 0 && !conflict.loser_deletes && !actor.ends_with(":0");
}

bool are_restored_together(const Conflict& a, const Conflict& b) {
  return is_misrouted(a) && is_misrouted(b) && key_of_row(a.key) == key_of_row(b.key) &&
         a.epoch == b.epoch && writer_of(a) == writer_of(b);
}

std::optional<std::int64_t> deadline_of(const std::vector<Conflict>& writes) {
  const Conflict* last = nullptr;
  for (const Conflict& write : writes) {
    if (is_ttl_write(write) && (last == nullptr || sequence_of(write) > sequence_of(*last))) {
      last = &write;
    }
  }
  return last != nullptr ? whole_number(last->loser_value) : std::nullopt;
}

std::vector<DataRequest> commands_of(std::vector<Conflict> writes, std::int64_t current_deadline) {
  if (writes.empty()) return {};
  const std::string key = key_of_row(writes.front().key);
  // The order of the rows is that of a list, and puts a JSON object before its fields. The newest
  // entry of a counter includes the earlier ones.
  std::ranges::sort(writes, {}, [](const Conflict& write) {
    return std::tuple(!write.loser_deletes, ByteView(write.key), is_lost_increment(write),
                      -sequence_of(write));
  });
  const auto repeated = std::ranges::unique(writes, {}, [](const Conflict& write) {
    return std::pair(ByteView(write.key), is_lost_increment(write));
  });
  writes.erase(repeated.begin(), repeated.end());
  std::vector<DataRequest> commands;
  std::set<ByteView> written;
  for (const Conflict& write : writes) {
    if (!write.loser_deletes) written.insert(write.key);
  }
  const auto deletes_key = [&](const Conflict& write) { return implies_del(write, written); };
  if (std::ranges::any_of(writes, deletes_key)) commands.push_back({{"del", key}});
  written.clear();
  const std::string context = removed_siblings(writes);
  const auto first = std::ranges::find_if(writes, adds_to_list);
  auto last = std::find_if_not(first, writes.end(), is_at_head);
  // Renewed elements are the oldest of their list, so they return opposite the end that grows.
  if (is_renewed(writes.front())) {
    const auto end = std::find_if_not(first, writes.end(), adds_to_list);
    last = last - first > end - last ? first : end;
  }
  std::reverse(first, last);
  for (auto at = writes.begin(); at != writes.end(); ++at) {
    if (at >= first && at < last) {
      commands.push_back({{"lpush", key, at->loser_value}});
    } else if (RedisWords words = command_of_row(key, *at); !words.empty()) {
      if (words.front() == "mv.set" && !context.empty()) words.push_back(context);
      commands.push_back({std::move(words)});
    }
  }
  add_sketch_commands(key, writes, commands);
  if (auto deadline = deadline_of(writes)) {
    // A renewal must not shorten the life of a collection that was created again.
    if (is_renewed(writes.front())) {
      if (current_deadline == -1 && is_element(writes.front().key)) return commands;
      deadline = std::max(*deadline, current_deadline);
    }
    commands.push_back({{"pexpireat", key, std::to_string(*deadline)}});
  } else if (std::ranges::any_of(writes, is_ttl_write)) {
    commands.push_back({{"persist", key}});
  } else if (current_deadline > 0 && writes.front().loser_deletes &&
             is_element(writes.front().key)) {
    // The deletes come first, and can empty the collection for a moment.
    commands.push_back({{"pexpireat", key, std::to_string(current_deadline)}});
  }
  return commands;
}

}  // namespace capstan::node
