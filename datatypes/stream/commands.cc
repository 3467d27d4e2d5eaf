#include "datatypes/stream/commands.h"

#include <array>

namespace capstan::stream {
namespace {

template <auto kRun>
DataResult in_cp_mode(DataStore& store, const Args& args) {
  if (store.context().decides()) return kRun(store, args);
  return data::needs_cp(
      "ERR refused: streams require CP mode. In AP mode, entries could arrive behind a reader's "
      "position. Not applied. Use a CP keyspace");
}

// With a step of 2, keys and IDs alternate to the end.
template <auto kRun>
constexpr DataCommand row(std::string_view name, int arity, DataCommand::Kind kind,
                          CommandCost cost, Permission::Kind access, int key = 1, int step = 1) {
  const bool creates = kind == DataCommand::Kind::kAdds;
  return {.name = name,
          .arity = arity,
          .kind = kind,
          .cost = cost,
          .first_key = key,
          .last_key = step == 1 ? key : -1,
          .key_step = step,
          .element_step = 0,
          .run = in_cp_mode<kRun>,
          .access = {access},
          .writes = creates ? std::optional(KeyType::kStream) : std::nullopt,
          .since = ClusterVersion::k3};
}

}  // namespace

// Consumers count as removing, so that they can drain a stream while the cluster is over its quota.
std::span<const DataCommand> commands() {
  using enum DataCommand::Kind;
  using enum Permission::Kind;
  using costs::kAny, costs::kPoint;
  static constexpr std::array kTable{
      row<xack>("xack", -4, kRemoves, kPoint, kWrite),
      row<xadd>("xadd", -5, kAdds, {cost_of_xadd, true}, kWrite),
      row<xautoclaim>("xautoclaim", -6, kRemoves, kAny, kReadWrite),
      row<xclaim>("xclaim", -6, kRemoves, kAny, kReadWrite),
      row<xdel>("xdel", -3, kRemoves, kPoint, kWrite),
      row<xgroup>("xgroup", -4, kAdds, kAny, kWrite, 2),
      row<xinfo>("xinfo", -4, kReads, kAny, kRead, 2),
      row<xlen>("xlen", 2, kReads, kPoint, kRead),
      row<xpending>("xpending", -4, kReads, kAny, kRead),
      row<xrange>("xrange", -4, kReads, kAny, kRead),
      row<xread>("xread", -4, kReads, kAny, kRead, 2, 2),
      row<xreadgroup>("xreadgroup", -7, kRemoves, kAny, kReadWrite, 5, 2),
      row<xrange>("xrevrange", -4, kReads, kAny, kRead),
      row<xsetid>("xsetid", -3, kAdds, kAny, kWrite),
      row<xtrim>("xtrim", -4, kRemoves, kAny, kWrite),
  };
  return kTable;
}

DataResult bad_subcommand(const Args& args) {
  return data::error("ERR unknown subcommand or wrong number of arguments for '" +
                     args[1].substr(0, 128) + "'");
}

DataResult no_key_or_group(const std::string& key, const std::string& group, ByteView where) {
  return data::error("NOGROUP No such key '" + key + "' or consumer group '" + group + "'" +
                     std::string(where));
}

DataResult no_group(const std::string& key, const std::string& group) {
  return data::error("NOGROUP No such consumer group '" + group + "' for key name '" + key + "'");
}

Parsed<std::vector<Id>> parse_ids(std::span<const std::string> texts) {
  std::vector<Id> ids;
  for (const std::string& text : texts) {
    const Parsed<Id> id = parse_id(text);
    if (!id) return std::unexpected(id.error());
    ids.push_back(*id);
  }
  return ids;
}

std::size_t count_or_all(const std::string& text) {
  const std::int64_t count = data::integer(text).value_or(0);
  return count > 0 ? static_cast<std::size_t>(count) : kAll;
}

}  // namespace capstan::stream
