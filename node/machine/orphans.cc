#include "node/machine/orphans.h"

#include <algorithm>
#include <utility>

#include "ap/engine/left_out.h"
#include "ap/wire/packed.h"
#include "core/util/limits.h"

namespace capstan::node {
namespace {

constexpr std::size_t kToldBytes = kEntryBytesMax;
constexpr std::size_t kComparedAtOnce = 5000;  // rows, a turn

// Of a keyspace that is in CP mode; all who took part had the same.
VersionVector cut_of(const KeyspaceRule& rule) {
  if (rule.proof.copies.empty()) return {};
  Reader in(rule.proof.copies.front().vector);
  return ap::read_vector(in);
}

}  // namespace

bool Orphans::tell(const KeyspaceRule& rule, const ap::Engine* copy) {
  if (steps_.waits()) return false;
  if (steps_.take_refused()) next_.clear();
  KeyspaceStep step{
      .kind = KeyspaceStep::Kind::kOrphans, .prefix = rule.prefix, .about = rule.epoch};
  step.copy.member = self_;
  step.batch = log_.keyspaces().told(rule);
  step.last = true;
  if (copy != nullptr) add_some(step, rule, *copy);
  const bool says = step.last || !step.counters.empty();
  if (says) steps_.say(std::move(step));
  return !says;
}

void Orphans::add_some(KeyspaceStep& step, const KeyspaceRule& rule, const ap::Engine& copy) {
  const VersionVector cut = cut_of(rule);
  std::size_t seen = 0, bytes = 0;
  copy.each_cell(std::exchange(next_, {}), [&](ByteView name, const ap::Cell& cell) {
    ap::Beyond beyond;
    if (ap::is_beyond(cell, cut)) {
      beyond = ap::beyond(cell, log_.keyspaces().outline(rule, name), cut);
    }
    std::size_t more = beyond.outline.size() + name.size();
    for (const Orphan& orphan : beyond.orphans) {
      more += name.size() + (orphan.value ? orphan.value->size() : 0);
      if (orphan.added_decimal) more += orphan.added_decimal->size();
    }
    if (++seen > kComparedAtOnce || (bytes > 0 && bytes + more > kToldBytes)) {
      next_ = name;
      step.last = false;
      return false;
    }
    if (beyond.outline.empty()) return true;
    bytes += more;
    const bool is_there = log_.keyspaces().row(std::string(name)).has_value();
    const bool deleted_since = !is_there && beyond.was_there.value_or(log_.keyspaces().may_have_had(
                                                rule, std::string(name)));
    for (Orphan& orphan : beyond.orphans) {
      if (!orphan.value && !orphan.is_increment() && !is_there) continue;  // a delete of nothing
      orphan.member = self_;
      orphan.name = name;
      step.orphans.push_back(std::move(orphan));
    }
    if (beyond.outdone || deleted_since) step.gone.emplace_back(name);
    step.counters.emplace_back(name, std::move(beyond.outline));
    return true;
  });
}

void Orphans::lead(const KeyspaceRule& rule) {
  if (steps_.waits() || !rule.proof.from || !log_.raft().established()) return;
  KeyspaceStep step{.prefix = rule.prefix, .about = rule.epoch};
  const cp::Config& config = log_.raft().config();
  const auto gone = std::ranges::find_if(
      rule.without, [&](MemberId member) { return config.was_removed(member); });
  if (gone != rule.without.end()) {
    step.kind = KeyspaceStep::Kind::kOrphans;
    step.copy.member = *gone;
    step.batch = log_.keyspaces().told(rule);
    step.orphans.push_back(Orphan{.member = *gone});  // so that people hear of it
    step.last = true;
    return steps_.say(std::move(step));
  }
  if (!rule.without.empty() || nothing_left_ == rule.epoch) return;
  if (!log_.keyspaces().holds_outlines(rule)) {
    nothing_left_ = rule.epoch;
    return;
  }
  step.kind = KeyspaceStep::Kind::kForget;
  steps_.say(std::move(step));
}

}  // namespace capstan::node
