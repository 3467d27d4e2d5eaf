// Finds the parts of a script about which its trials say nothing (docs/search.md).
//
// A level raises the questions: its operations have lines, share key shapes and keep invariants.
// Any run can settle one. A line that handles a stale read, for example, runs only at a weaker
// level or against a faulty store.
//
// Invariant: absorb() can only remove gaps.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "lab/search/trial_record.h"

namespace capstan::lab {

struct EvidenceGap {
  enum class Kind : std::uint8_t {
    kLinesNeverRan,
    kNeverMet,  // two operations use keys of one shape, and never the same key
    kInvariantNeverFailed,
    kNeverHeldData,  // an operation only deletes or changes keys that never exist
  };
  Kind kind = Kind::kLinesNeverRan;
  std::vector<std::string> names = {};  // of the operations or the invariant
  std::vector<std::uint32_t> lines = {};
  std::set<std::string> prefixes = {};  // that the gap concerns
};
inline constexpr std::string_view kEvidenceGaps[] = {
    "lines_never_ran", "operations_never_met", "invariant_never_failed", "prefix_never_held_data"};

class Evidence {
 public:
  void add(const TrialRecord& result, const std::vector<OperationType>& types);
  // A faulty store can lead an operation anywhere, so a line that precedes a write does not count.
  void add_faulty(const TrialRecord& result, const std::vector<OperationType>& types);
  void add_violation(const std::string& invariant) { violated_.insert(invariant); }
  // Takes what the runs of another level have settled.
  void absorb(const Evidence& other);

  std::vector<EvidenceGap> gaps(const std::string& script) const;

 private:
  // The keys of one shape in one operation.
  struct Use {
    std::string prefix = {};
    bool writes = false;
    bool has_own_id = true;           // each key contains op.id, so no other operation derives it
    std::set<std::string> keys = {};  // a sample
    std::size_t most_at_once = 0;

    bool is_constant() const { return keys.size() <= most_at_once; }
  };
  struct Code {
    std::set<std::uint32_t> lines = {};
    std::set<std::string> prefixes = {};
  };
  using Encounter =
      std::tuple<std::string, std::string, std::string>;  // a prefix and two operations

  void add_uses(const TrialOperation& op, const std::string& name, std::int64_t id);
  void add_encounters(const TrialRecord& result, const std::vector<OperationType>& types);
  std::set<Encounter> missing_encounters() const;

  std::map<std::string, Code> code_;                        // by operation
  std::map<std::string, std::map<std::string, Use>> uses_;  // by shape and operation
  std::set<std::string> invariants_;

  std::set<std::uint32_t> ran_;
  std::set<Encounter> encounters_;
  std::set<std::string> violated_;
  std::set<std::string> with_data_;  // prefixes
};

}  // namespace capstan::lab
