// What an engine gives and takes where its keyspace changes its mode.
#include <algorithm>
#include <string>
#include <utility>

#include "ap/engine/engine_state.h"
#include "ap/engine/left_out.h"
#include "ap/replica/moment.h"
#include "ap/wire/packed.h"
#include "core/api/key_range.h"
#include "core/util/coding.h"
#include "datatypes/data_registers.h"
#include "datatypes/data_removals.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"
#include "engine/router.h"

namespace capstan::ap {
namespace {

constexpr std::size_t kErasedAtOnce = 1000;

// Keys as rules: those under these prefixes in AP mode, all others in CP mode.
KeyspaceRules marked(const std::vector<std::string>& prefixes) {
  KeyspaceRules rules;
  for (const std::string& prefix : prefixes) rules.set({.prefix = prefix, .mode = Mode::kAp});
  return rules;
}
bool is_marked(const KeyspaceRule* rule) { return rule != nullptr && rule->mode == Mode::kAp; }
bool touches_marked(const KeyspaceRules& marked, const RequestBody& body) {
  if (marked.only_own()) return false;
  Touched touched(marked);
  std::visit(touched, body);
  return is_marked(touched.rule()) || is_marked(touched.other());
}

// Of a row that says when something ends.
std::optional<Engine::Row> end_row_of(const Replica& replica, ByteView name, const Cell& cell) {
  if (data::removal_of(name)) {
    return Engine::Row{name, {}, "a deletion has not reached every replica yet"};
  }
  const std::string of(name.substr(expiry_set().size()));
  const auto moment = latest_moment(cell, content_of(replica.load(of)));
  if (!moment || moment->ms >= kNever) return std::nullopt;
  if (is_element(of) || moment->lease != 0) {
    return Engine::Row{name, {}, "leases exist and cannot switch mode"};
  }
  return Engine::Row{name, std::to_string(moment->ms)};
}

// The values of MV.SET that one key holds, each with its tag. `prefix`: of siblings_prefix().
std::vector<std::pair<LwwTag, std::string>> values_under(const Table& table,
                                                         const std::string& prefix) {
  std::vector<std::pair<LwwTag, std::string>> values;
  if (prefix.empty()) return values;
  table.scan(Space::kCell, prefix, end_of_prefix(prefix), [&](ByteView name, ByteView bytes) {
    if (!is_tombstone(bytes)) values.emplace_back(decode_cell(bytes).tag, name);
    return true;
  });
  return values;
}

// As people see it.
std::optional<Engine::Row> row_of(const Table& table, const Replica& replica, ByteView name,
                                  ByteView bytes) {
  if (is_tombstone(bytes)) return std::nullopt;
  const Cell cell = decode_cell(bytes);
  if (is_expiry(name)) return end_row_of(replica, name, cell);
  Engine::Row row{name, text_of(cell)};
  if (const auto values = values_under(table, data::siblings_prefix(name)); values.size() > 1) {
    using enum Engine::Row::Sibling;
    row.sibling = std::ranges::max(values).second == name ? kLatest : kEarlier;
  }
  return row;
}

}  // namespace

std::optional<CopyReport> Engine::report() const {
  const State& s = *state_;
  const Replica& replica = s.replica;
  const bool settled = s.groups.empty() && s.parked.empty() && !replica.filling() &&
                       s.members.standing() == Standing::kMember &&
                       replica.durable_vector() == replica.vector();
  if (!settled) return std::nullopt;
  CopyReport report;
  report.member = s.config.self;
  put_vector(report.vector, replica.vector());
  put_u64(report.vector, replica.ahead_hash());
  put_u64(report.digest, replica.digest().low);
  put_u64(report.digest, replica.digest().high);
  return report;
}

void Engine::each_row(const std::string& from, const std::string& to,
                      const std::function<bool(const Row&)>& visit) const {
  state_->table.scan(Space::kCell, from, to, [&](ByteView name, ByteView bytes) {
    const std::optional<Row> row = row_of(state_->table, state_->replica, name, bytes);
    return !row || visit(*row);
  });
}

bool Engine::find_row(const std::string& name, const std::function<void(const Row&)>& visit) const {
  const auto bytes = state_->table.get(Space::kCell, name);
  const std::optional<Row> row =
      bytes ? row_of(state_->table, state_->replica, name, *bytes) : std::nullopt;
  if (row) visit(*row);
  return row.has_value();
}

bool Engine::erase_rows(const std::string& from, const std::string& to) {
  State& s = *state_;
  std::vector<std::string> names;
  s.table.scan(Space::kCell, from, to, [&](ByteView name, ByteView bytes) {
    if (!is_tombstone(bytes)) names.emplace_back(name);
    return names.size() < kErasedAtOnce;
  });
  if (s.stop != State::Stop::kNo || !s.disk.writes_allowed() || s.refusal(true)) return true;
  for (const std::string& name : names) {
    s.replica.write(name, std::nullopt);
    s.replica.cut_if_large();
  }
  return !names.empty();
}

void Engine::each_cell(const std::string& from,
                       const std::function<bool(ByteView, const Cell&)>& visit) const {
  state_->table.scan(Space::kCell, from, {}, [&](ByteView name, ByteView bytes) {
    const bool of_no_client = is_element(name) && collection_of(name).key.empty();
    return of_no_client || visit(name, decode_cell(bytes));
  });
}

void Engine::each_outline(const std::string& from, const std::vector<MemberId>& away,
                          const OutlineVisitor& visit) const {
  const Replica& replica = state_->replica;
  VersionVector everywhere = replica.vector();
  for (const MemberId member : away) everywhere.meet(replica.held_by(member));
  each_cell(from, [&](ByteView name, const Cell& cell) {
    const bool lacking = cell.has_register() && !everywhere.covers(cell.tag.dot);
    return visit(name, lacking || !cell.counter.empty() ? outline_of(cell) : std::string());
  });
}

void Engine::note_changes(bool on) { state_->replica.note_changes(on); }

std::set<std::string> Engine::take_changed() {
  std::set<std::string> changed = state_->replica.take_changed(), prefixes;
  for (const std::string& row : changed) prefixes.insert(data::siblings_prefix(row));
  for (const std::string& prefix : prefixes) {
    for (auto& [tag, name] : values_under(state_->table, prefix)) changed.insert(std::move(name));
  }
  return changed;
}

void Engine::follow_rules(const std::vector<std::string>& fenced,
                          const std::vector<std::string>& parted) {
  State& s = *state_;
  s.fenced = marked(fenced);
  KeyspaceRules now = marked(parted);
  if (now.all() == s.parted.all()) return;
  s.parted = std::move(now);
  s.watches.recheck();
  s.listeners.recheck();
}

bool Engine::State::holds_any() const { return is_marked(&fenced.own()) || !fenced.only_own(); }

bool Engine::State::holds(const RequestBody& writes) const {
  return is_marked(&fenced.own()) || touches_marked(fenced, writes);
}

std::string Engine::State::why_not_watched(const KeyRange& range) const {
  return touches_marked(parted, RangeRequest{.range = range})
             ? "some of these keys now belong to a separate keyspace: watch each keyspace "
               "separately"
             : "";
}

const VersionVector& Engine::durable_vector() const { return state_->replica.durable_vector(); }

const VersionVector& Engine::vector() const { return state_->replica.vector(); }

void Engine::follow(const std::vector<Member>& members, const std::vector<MemberId>& removed) {
  state_->members.follow(members, removed);
}

void Engine::want_log() { state_->members.want_log(); }
void Engine::use_log() { state_->members.use_log(); }
void Engine::await(std::vector<MemberId> in_log) { state_->members.await(std::move(in_log)); }

RequestIds& Engine::request_ids() { return state_->request_ids; }

}  // namespace capstan::ap
