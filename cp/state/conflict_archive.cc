#include "cp/state/conflict_archive.h"

#include <algorithm>
#include <string>
#include <utility>

#include "core/util/check.h"
#include "core/util/coding.h"
#include "core/util/limits.h"

namespace capstan::cp {
namespace {

constexpr ByteView kArchiveCounters = "cp/conflicts";

std::string archived_row(std::uint64_t number) {
  std::string name = "cp/conflict/";
  put_u64_be(name, number);
  return name;
}
std::string archived_id(ByteView id) { return std::string("cp/conflict-id/").append(id); }

}  // namespace

ConflictArchive::Counters ConflictArchive::counters() const {
  const auto row = table_.get(Space::kMeta, kArchiveCounters);
  if (!row) return {};
  Reader in(*row);
  return {in.varint(), in.varint(), in.varint()};
}

bool ConflictArchive::contains(ByteView id) const {
  return table_.get(Space::kMeta, archived_id(id)).has_value();
}

void ConflictArchive::add(const KeyspaceStep& step) {
  Counters state = counters();
  for (const auto& [id, entry] : step.rows) {
    if (contains(id)) continue;
    std::string row;
    put_varint(row, step.about.value);
    put_bytes(row, id);
    state.bytes += row.append(entry).size();
    table_.put(Space::kMeta, archived_row(++state.total), std::move(row));
    table_.put(Space::kMeta, archived_id(id), std::string());
  }
  while (state.bytes > kConflictLogBytesMax) {
    const std::string name = archived_row(++state.evicted);
    const auto row = table_.get(Space::kMeta, name);
    CAPSTAN_ASSERT(row);
    Reader in(*row);
    in.varint();
    table_.erase(Space::kMeta, archived_id(in.bytes()));
    table_.erase(Space::kMeta, name);
    state.bytes -= row->size();
  }
  std::string row;
  for (const std::uint64_t value : {state.evicted, state.total, state.bytes})
    put_varint(row, value);
  table_.put(Space::kMeta, kArchiveCounters, std::move(row));
}

void ConflictArchive::each(std::uint64_t after, const EntryVisitor& visit) const {
  const Counters state = counters();
  for (std::uint64_t number = std::max(after, state.evicted); number < state.total;) {
    const auto row = table_.get(Space::kMeta, archived_row(++number));
    CAPSTAN_ASSERT(row);
    Reader in(*row);
    const Epoch store{in.varint()};
    in.bytes();
    if (!visit(number, store, in.raw(in.left()))) return;
  }
}

}  // namespace capstan::cp
