// Restores the writes of a salvaged key that no peer has, by the rules of ap/replica/rebuild.h.
//
//   deletes     are repeated first, for the writes that they had seen. Of a counter that has grown
//               since, they remove only a total that was salvaged.
//   registers   return under a new dot, with their old timestamps
//   increments  with a sum keep their actor, so that they merge with the original of an old copy
//   a TTL       returns if it is the latest, or if it had replaced the current one
//
// Nothing returns after the deadline of its key.
#pragma once

#include <functional>
#include <string>

#include "ap/replica/key_editor.h"
#include "ap/replica/stability.h"

namespace capstan::ap {

// The object restores one key. All arguments must outlive it.
class KeyRestorer {
 public:
  struct Parts {
    const PeerTable& peers;
    const CausalState& causal;
    const Stability& stability;
    Books& books;
    const KeyStore& keys;
    KeyEditor& editor;
  };
  // Whether a write has moved to another keyspace.
  using HasMoved = std::function<bool(const Dot&)>;

  KeyRestorer(const Parts& parts, const std::string& key, const KeyState& salvaged,
              const HasMoved& has_moved);

  void restore();

 private:
  bool is_unseen(const Dot& write) const;
  bool is_missing(const Dot& write) const;
  bool is_renewed(const Dot& write) const;
  KeyCell current(ByteView element) const;
  DotSpans visible_now() const;

  VersionVector deleted_writes() const;
  void repeat_deletes();
  bool splits_counter(const Dot& last) const;
  void delete_from_cells(const Dot& last);
  void restore_register(const std::string& element, const KeyRegister& reg);
  void repeat_removal(const std::string& element, const KeySlot& slot);
  void report_undone_removal(const std::string& element, const KeySlot& slot);
  void restore_slot(const std::string& element, const KeySlot& slot);
  void restore_ttl();

  const Parts parts_;
  const std::string& key_;
  const KeyState& salvaged_;
  const HasMoved& has_moved_;
  const VersionVector seen_;  // by this replica
  const KeyView view_;        // of the salvaged key
  bool has_string_ = false;   // the salvaged string is the current one
};

}  // namespace capstan::ap
