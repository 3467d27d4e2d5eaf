// The bytes of an AP key (crdt/key/key.h), for its rows and for messages. key_codec.cc has the
// layout.
//
// A row or a message lists its actors once, and a dot names its actor by position. A timestamp is
// stored as the difference to the previous one.
//
// Invariant: a reader trusts nothing. It returns sorted and consistent parts, or it rejects the
// input and returns parts that the caller must discard.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "core/util/coding.h"
#include "core/util/result.h"
#include "crdt/key/key.h"

namespace capstan::ap {

class KeyWriter {
 public:
  void number(std::uint64_t value) { put_varint(body_, value); }
  void fixed(std::uint64_t value) { put_u64(body_, value); }
  void bytes(ByteView value) { put_bytes(body_, value); }
  void head(const KeyHead& head);
  void upkeep(const KeyUpkeep& upkeep);
  void cells(const CellMap& cells);
  void summary(const CellSummary& summary);

  std::string finish() const;

 private:
  void actor(const Actor& actor);
  void dot(const Dot& dot);
  void vector(const VersionVector& vector);
  void spans(const DotSpans& spans);
  void cell(const KeyCell& cell);
  void slot(const KeySlot& slot);

  std::string body_;
  std::vector<Actor> actors_;
  Stamp last_stamp_;
};

// The bytes must outlive the reader.
class KeyReader {
 public:
  explicit KeyReader(ByteView bytes);

  std::uint64_t number() { return in_.varint(); }
  std::uint64_t fixed() { return in_.u64(); }
  ByteView bytes() { return in_.bytes(); }
  KeyHead head();
  KeyUpkeep upkeep();
  CellMap cells();
  CellSummary summary();

  bool done() const { return in_.done(); }

 private:
  void require(bool holds);
  std::uint64_t count();
  Sequence sequence();
  Sequence before(Sequence last);
  Actor actor();
  Dot dot();
  VersionVector vector();
  DotSpans spans();
  KeyCell cell();
  KeySlot slot();
  Amount amount();

  Reader in_;
  std::vector<Actor> actors_;
  Stamp last_stamp_;
};

// An estimate of the bytes that KeyWriter::cells() takes for one cell.
std::size_t encoded_bytes(ByteView element, const KeyCell& cell);

std::string pack_key(const KeyState& state);
// kMalformed.
Result<KeyState> unpack_key(ByteView bytes);

}  // namespace capstan::ap
