// Rewrites local writes whose timestamps came from a wrong clock, before a peer gets them. A
// correction is a new write of the same value, and peers pull the corrected cells.
//
// An exposed write (ap/replica/exposed_writes.h) gets a timestamp above the collected tombstones.
// A provisional write (ap/replica/provisional_writes.h) can get a lower one than it had. That is
// safe because no peer has seen the original, and because the new timestamp still exceeds
// everything that the replica has shared or received.
#pragma once

#include <functional>
#include <set>

#include <optional>
#include <string>

#include "ap/replica/key_editor.h"
#include "ap/replica/local_writer.h"

namespace capstan::ap {

class TimestampRepair {
 public:
  TimestampRepair(Journal& journal, const PeerTable& peers, CausalState& causal,
                  const CellStore& cells, ProvisionalWrites& provisional, ExposedWrites& exposed,
                  LocalWriter& writer, const KeyStore& keys, KeyEditor& editor)
      : journal_(journal),
        peers_(peers),
        causal_(causal),
        cells_(cells),
        provisional_(provisional),
        exposed_(exposed),
        writer_(writer),
        keys_(keys),
        editor_(editor) {}

  // Checks the exposed writes against the tombstone GC horizon in a peer's heartbeat.
  void check_exposed(MemberId from, const Beat& beat);

  // See the functions of the same names in ap/replica/replica.h.
  bool needs_correction(Micros tolerance) const;
  void correct_provisional(Beat peer, Micros tolerance, bool conclusive);
  void close_provisional();
  // At least the timestamp of each stored provisional write.
  Stamp provisional_stamp() const;

 private:
  void rewrite_exposed(const Beat& beat);
  // Rewrites the registers among `writes` for which `stamp_for` has a new timestamp. A null one
  // stands for the next of the HLC. Returns their number.
  using StampFor = std::function<std::optional<Stamp>(const LwwTag&)>;
  std::size_t restamp_keys(const VersionVector& writes, const StampFor& stamp_for);
  std::set<std::string> keys_with(const VersionVector& writes) const;
  Micros shortfall_of(const Dot& write) const;
  void correct_key_deadlines(Micros tolerance);

  Journal& journal_;
  const PeerTable& peers_;
  CausalState& causal_;
  const CellStore& cells_;
  ProvisionalWrites& provisional_;
  ExposedWrites& exposed_;
  LocalWriter& writer_;
  const KeyStore& keys_;
  KeyEditor& editor_;
};

}  // namespace capstan::ap
