// Applies the local writes to AP keys. The changes that one command makes to one key are one write,
// which has one dot and becomes one update of the batch (ap/replica/local_writer.h).
//
// The first change of a key writes its expiry if that is due. A command that changes nothing
// therefore writes nothing.
//
// Invariant: at most one write is open, and finish() precedes every other use of the replica but a
// read of keys. A command becomes several writes if it returns to a key, or if it is very large.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "ap/replica/key_edit.h"
#include "ap/replica/key_observer.h"
#include "ap/replica/local_writer.h"

namespace capstan::ap {

// The functions of commands are those of KeyCommand, and return the dot of their write.
class KeyEditor {
 public:
  KeyEditor(const ReplicaOptions& options, Journal& journal, const CausalState& causal,
            CellStore& cells, KeyStore& keys, LocalWriter& writer)
      : options_(options),
        journal_(journal),
        causal_(causal),
        cells_(cells),
        keys_(keys),
        writer_(writer) {}

  // Returns no dot if the key holds nothing that a renewal could restore.
  Dot clear(ByteView key);
  Dot put(ByteView key, ByteView element, std::string value);
  Dot add(ByteView key, ByteView element, const Amount& by, CounterKind kind);
  Dot remove(ByteView key, ByteView element);
  Dot renew(ByteView key, std::int64_t deadline, std::int64_t lease);
  // The following commands get this mark.
  void set_mark(KeyMark mark) { mark_ = mark; }
  void finish();
  bool is_writing(ByteView key) const { return write_ && write_->edit.name() == key; }

  // Each of these is a write of its own. nullopt is a new timestamp.
  Dot restamp(ByteView key, ByteView element, std::optional<std::string> value,
              std::optional<Stamp> stamp);
  Dot delete_writes(ByteView key, const VersionVector& writes);
  Dot join_slot(ByteView key, ByteView element, const KeySlot& slot);
  // Removes a cell in such a way that every concurrent write survives.
  void evict(ByteView key, ByteView element);
  // Removes an addition to a remove-wins set, and lists its writes as lost to `winner`.
  void discard(ByteView key, ByteView element, std::span<const Dot> writes, const Dot& winner);
  // Expires a whole key to make room.
  Dot evict_key(ByteView key);
  // Replaces a deadline that a slow clock has set, even if it has passed.
  void postpone(ByteView key, std::int64_t deadline, std::int64_t lease);
  // See ap/legacy/legacy.h.
  void publish_conversion(ByteView key);
  // Writes the expiry that is due.
  bool expire(ByteView key);

  // Publishes a write that the caller has made under the next dot. The edit must not be committed.
  void publish(KeyEdit& edit, std::span<std::string> elements, bool is_expiry);
  // Lists a loss that WAL replay would not find again.
  void log_durably(const StoredKey& key, const KeyLoss& loss, std::int64_t deadline = 0) {
    log_durably(key, key.head().visible(), loss, deadline);
  }
  void log_durably(const StoredKey& key, const DotSpans& visible, const KeyLoss& loss,
                   std::int64_t deadline = 0);

  // Null during a trial run or WAL replay.
  KeyObserver* observer() const {
    return writer_.in_trial() || journal_.replaying() ? nullptr : options_.key_observer;
  }
  // The counter for a position in a list (crdt/sequence.h). It rises with each call.
  std::int64_t next_insert();

 private:
  struct Write {
    Write(KeyStore& keys, ByteView key, const LwwTag& written)
        : edit(keys, key, {KeyEdit::Source::kLocal}),
          tag(written),
          command(edit.key().rules(), written) {}

    KeyEdit edit;
    LwwTag tag;
    KeyCommand command;
    std::size_t bytes = 0;
  };

  KeyCommand& command_for(ByteView key, std::optional<Stamp> stamp = {});
  Dot wrote(const KeyObserver::Step& step, std::size_t value_bytes = 0);

  const ReplicaOptions& options_;
  Journal& journal_;
  const CausalState& causal_;
  CellStore& cells_;
  KeyStore& keys_;
  LocalWriter& writer_;
  std::optional<Write> write_;
  std::int64_t inserts_ = 0;
  KeyMark mark_ = KeyMark::kNone;
};

}  // namespace capstan::ap
