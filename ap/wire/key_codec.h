// The bytes of an AP key (crdt/key/key.h), for its rows and for messages. key_codec.cc has the
// layout.
//
// A row or a message starts with a context (ap/wire/key_context.h).
//
// Invariant: a reader trusts nothing. It returns sorted and consistent parts, or it rejects the
// input and returns parts that the caller must discard.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "ap/wire/key_context.h"
#include "core/util/coding.h"
#include "core/util/concat.h"
#include "core/util/result.h"
#include "crdt/key/key.h"

namespace capstan::ap {

// Appends to `body`, and extends `context`.
class KeyWriter {
 public:
  KeyWriter(ByteBuffer& body, KeyContext& context) : body_(body), context_(context) {}

  void number(std::uint64_t value) { body_.number(value); }
  void fixed(std::uint64_t value) { body_.fixed(value); }
  void bytes(ByteView value) { body_.field(value); }
  void state(const KeyState& state);
  // As state() for the delta that has these changes.
  void state(const KeyChanges& changes);
  void head(const KeyHead& head);
  void upkeep(const KeyUpkeep& upkeep);
  void cell(const KeyCell& cell, bool with_value = true);
  void cells(const CellMap& cells);
  void summary(const CellSummary& summary);

 private:
  void dot(const Dot& dot);
  void vector(const VersionVector& vector);
  void spans(const DotSpans& spans);
  void ttl(const KeyTtl& ttl, const KeyHead& head);
  void slot(const KeySlot& slot);

  ByteBuffer& body_;
  KeyContext& context_;
};

// The arguments must outlive the reader.
class KeyReader {
 public:
  KeyReader(ByteView body, const KeyContext& context) : in_(body), context_(context) {}

  std::uint64_t number() { return in_.varint(); }
  std::uint64_t fixed() { return in_.u64(); }
  ByteView bytes() { return in_.bytes(); }
  void state(KeyState& empty);
  KeyHead head();
  void upkeep(KeyUpkeep& empty);
  void cell(KeyCell& empty);
  KeyCell cell() {
    KeyCell one;
    cell(one);
    return one;
  }
  CellSummary summary();

  bool done() const { return in_.done(); }

 private:
  void require(bool holds) {
    if (!holds) in_.reject();
  }
  std::uint64_t count();
  Sequence sequence();
  Sequence before(Sequence last);
  Actor actor();
  Dot dot();
  VersionVector vector();
  DotSpans spans();
  void ttl(KeyHead& head);
  KeyPart part(bool has_string);
  void cells(KeyState& state);
  KeySlot slot();
  Amount amount();

  Reader in_;
  const KeyContext& context_;
};

// Also takes KeyChanges.
template <class State = KeyState>
std::string pack_key(const State& state) {
  KeyContext context;
  ByteBuffer head, body;
  KeyWriter(body, context).state(state);
  context.write(head);
  return concat(head.bytes(), body.bytes());
}
// kMalformed.
Result<KeyState> unpack_key(ByteView bytes);

}  // namespace capstan::ap
