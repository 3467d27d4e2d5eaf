// The bytes of AP messages, in core/coding's varints; net/peer/codec_ap.h wraps them for the wire
// and the engine appends the big two to the log, so a delta is packed once for the disk and every
// peer. Layout: packed.cc and packed_bodies.cc.
//
// A cell of a slice costs its key and value and about 9 bytes: actors stand once a message and are
// named by index, sequences and milliseconds are differences to the cell before, of the same actor.
//
// Unpacking trusts nothing: lengths, order, sequences and bounds are checked, and what passes is
// well formed in the sense of ap/wire/message.h.
#pragma once

#include <string>

#include "ap/wire/key_context.h"
#include "ap/wire/message.h"
#include "core/util/coding.h"
#include "core/util/result.h"

namespace capstan {
class KeyChanges;  // crdt/key/key.h
}

namespace capstan::ap {

// Numbers are on the wire; never reuse one.
enum class Kind : std::uint8_t {
  kDelta = 1,
  kBeat = 2,
  kPing = 3,
  kPong = 4,
  kPingFor = 5,
  kSyncRequest = 6,
  kSyncMore = 7,
  kSyncSlice = 8,
  kSyncRefused = 9,
  kGroup = 10,
  kWant = 11,
  kStill = 12,
  kAsk = 13,
  kRelayed = 14,
  kSketchWanted = 15,
  kSketch = 16,
  kQuorumProbe = 17,
  kQuorumVote = 18,
  kConflictPull = 19,
  kConflictPage = 20,
};
Kind kind_of(const Body& body);

// The cached bytes of a delta or slice where there are some.
std::string pack(const Body& body);
// kMalformed. Keeps `bytes` as the `packed` of a delta or slice.
Result<Body> unpack(Kind kind, SharedBytes bytes);

void put_counter(std::string& out, const Counter& counter);
Counter read_counter(Reader& in);
void put_siblings(std::string& out, const Siblings& siblings);
Siblings read_siblings(Reader& in);

std::string pack_delta(const Delta& delta);
std::string pack_slice(const SyncSlice& slice);
Result<Delta> unpack_delta(SharedBytes bytes);
Result<SyncSlice> unpack_slice(SharedBytes bytes);

void put_actor(std::string& out, const Actor& actor);
Actor read_actor(Reader& in);
void put_dot(std::string& out, const Dot& dot);
Dot read_dot(Reader& in);
void put_vector(std::string& out, const VersionVector& vector);
// Entries must be ascending and not 0; rejects otherwise.
VersionVector read_vector(Reader& in);
void put_ahead(std::string& out, const AheadVectors& ahead);
AheadVectors read_ahead(Reader& in);

// What an envelope adds at most (net/peer/codec_ap.h has a test for it): for counting sync bytes.
inline constexpr std::size_t kEnvelopeBytes = 64;

// Produces the bytes of pack_delta() from one update at a time, so that a writer keeps no copies.
class DeltaPacker {
 public:
  // `key` and `value` replace those of the update.
  void add(const Update& update, ByteView key, ByteView value);
  // For the delta of a key. Returns its size.
  std::size_t add(ByteView key, const KeyChanges& changes, Stamp stamp, bool ends);
  // Ignores `delta.updates`. Requires one add() for each of its dots, and starts the next delta.
  std::string finish(const Delta& delta);

 private:
  void add_head(unsigned flags, Stamp stamp, ByteView key);
  std::size_t add_state(ByteView key, Stamp stamp, bool ends);

  std::string updates_;
  ByteBuffer state_;    // empty between two calls
  KeyContext context_;  // of all states
  std::uint64_t count_ = 0;
  std::int64_t last_ms_ = 0;
};

}  // namespace capstan::ap
