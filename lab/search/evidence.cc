#include "lab/search/evidence.h"

#include <algorithm>
#include <iterator>
#include <ranges>

#include "lab/search/key_shape.h"
#include "lab/search/script_constants.h"

namespace capstan::lab {
namespace {

constexpr std::size_t kShapesMax = 1024, kKeySampleMax = 4096;

}  // namespace

void Evidence::add(const TrialRecord& result, const std::vector<OperationType>& types) {
  for (std::int64_t id = 0; const TrialOperation& op : result.operations) {
    const std::string& name = types[op.type].name;
    code_[name].lines.insert(op.lines.code.begin(), op.lines.code.end());
    ran_.insert(op.lines.ran.begin(), op.lines.ran.end());
    add_uses(op, name, ++id);
    for (const SentRequest& request : op.requests) {
      if (!request.found_data && !op.sends_eval) continue;  // a script need not return anything
      for (const KeyAccess& access : request.accesses) with_data_.insert(key_prefix(access.key));
    }
  }
  add_encounters(result, types);
  invariants_.insert(result.kept.begin(), result.kept.end());
  violated_.insert(result.violated.begin(), result.violated.end());
}

void Evidence::add_faulty(const TrialRecord& result, const std::vector<OperationType>& types) {
  for (const TrialOperation& op : result.operations)
    std::ranges::set_difference(op.lines.ran, op.lines.before_write,
                                std::inserter(ran_, ran_.end()));
  add_encounters(result, types);
  violated_.insert(result.violated.begin(), result.violated.end());
}

void Evidence::add_uses(const TrialOperation& op, const std::string& name, std::int64_t id) {
  std::map<Use*, std::set<std::string>> keys;
  for (const KeyAccess& access : op.accesses) {
    const KeyShape key = shape_of(access.key);
    if (uses_.size() == kShapesMax && !uses_.contains(key.shape)) continue;
    Use& use = uses_[key.shape][name];
    use.prefix = key_prefix(access.key);
    use.writes = use.writes || access.writes();
    use.has_own_id = use.has_own_id && std::ranges::count(key.numbers, id) > 0;
    if (use.keys.size() < kKeySampleMax) use.keys.insert(access.key);
    use.most_at_once =
        std::max(use.most_at_once, (keys[&use].insert(access.key), keys[&use].size()));
    code_[name].prefixes.insert(use.prefix);
  }
}

void Evidence::add_encounters(const TrialRecord& result, const std::vector<OperationType>& types) {
  std::map<std::string, std::map<std::uint32_t, bool>> earlier;  // by key and type: it has written
  for (const TrialOperation& op : result.operations) {
    std::map<std::string, bool> own;
    for (const KeyAccess& access : op.accesses) own[access.key] |= access.writes();
    for (const auto& [key, writes] : own) {
      for (const auto& [type, has_written] : earlier[key]) {
        const auto [a, b] = std::minmax(types[type].name, types[op.type].name);
        if (writes || has_written) encounters_.emplace(key_prefix(key), a, b);
      }
      earlier[key][op.type] |= writes;
    }
  }
}

void Evidence::absorb(const Evidence& other) {
  ran_.insert(other.ran_.begin(), other.ran_.end());
  with_data_.insert(other.with_data_.begin(), other.with_data_.end());
  encounters_.insert(other.encounters_.begin(), other.encounters_.end());
  violated_.insert(other.violated_.begin(), other.violated_.end());
}

std::set<Evidence::Encounter> Evidence::missing_encounters() const {
  std::set<Encounter> missing;
  for (const auto& by_operation : uses_ | std::views::values) {
    for (const auto& [first, a] : by_operation) {
      for (const auto& [second, b] : by_operation) {
        const bool cannot_meet = (a.has_own_id && b.has_own_id) ||
                                 (first != second && a.is_constant() && b.is_constant());
        const Encounter pair{a.prefix, first, second};
        if (first <= second && (a.writes || b.writes) && !cannot_meet &&
            !encounters_.contains(pair))
          missing.insert(pair);
      }
    }
  }
  return missing;
}

std::vector<EvidenceGap> Evidence::gaps(const std::string& script) const {
  using enum EvidenceGap::Kind;
  std::vector<EvidenceGap> all;
  if (script.empty()) return all;
  std::set<std::string> prefixes;
  for (const Code& code : code_ | std::views::values)
    prefixes.insert(code.prefixes.begin(), code.prefixes.end());
  for (const std::string& name : invariants_) {
    if (!violated_.contains(name)) all.push_back({kInvariantNeverFailed, {name}, {}, prefixes});
  }
  const std::set<std::uint32_t> statements = statement_lines(script);
  for (const auto& [name, code] : code_) {
    EvidenceGap gap{kLinesNeverRan, {name}, {}, code.prefixes};
    std::ranges::copy_if(code.lines, std::back_inserter(gap.lines), [&](std::uint32_t line) {
      return statements.contains(line) && !ran_.contains(line);
    });
    if (!gap.lines.empty()) all.push_back(std::move(gap));
  }
  std::map<std::string, std::string> empty;  // by prefix: an operation that writes it
  for (const auto& by_operation : uses_ | std::views::values) {
    for (const auto& [name, use] : by_operation) {
      if (use.writes && !with_data_.contains(use.prefix)) empty.emplace(use.prefix, name);
    }
  }
  for (const auto& [prefix, name] : empty) all.push_back({kNeverHeldData, {name}, {}, {prefix}});
  for (const auto& [prefix, first, second] : missing_encounters())
    all.push_back({kNeverMet, {first, second}, {}, {prefix}});
  return all;
}

}  // namespace capstan::lab
