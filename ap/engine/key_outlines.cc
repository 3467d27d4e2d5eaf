// The layout of an outline (notation and parts: ap/wire/key_codec.cc):
//
//   name  = the expiry row of the key's collection of type `e`, u8 kind, element
//   value = vector, context, u8 flags (1 root, 2 string, 4 cell, 8 empty key), [flag 1: head],
//           [flag 2: the string as a cell], [flag 4: cell]
#include "ap/engine/key_outlines.h"

#include "ap/key/row_place.h"
#include "ap/legacy/legacy.h"
#include "ap/replica/key_store.h"
#include "ap/wire/key_codec.h"
#include "ap/wire/packed.h"
#include "core/util/check.h"
#include "datatypes/expiry.h"

namespace capstan::ap {
namespace {

constexpr unsigned kHasRoot = 1, kHasString = 2, kHasCell = 4, kIsEmpty = 8;

KeyCell without_value(const KeyRegister& reg, const std::vector<KeySlot>& slots = {}) {
  return {{reg.tag, reg.origin, reg.deletes}, slots};
}

}  // namespace

std::string KeyOutline::name_of(ByteView key, Kind kind, ByteView element) {
  return (expiry_name(collection_name(key, DataType::kExpiry)) + static_cast<char>(kind))
      .append(element);
}

KeyOutline KeyOutline::decode(ByteView bytes) {
  Reader row(bytes);
  KeyOutline outline{.saw = read_vector(row)};
  const KeyContext context = KeyContext::read(row);
  KeyReader in(row.raw(row.left()), context);
  const std::uint64_t flags = in.number();
  if ((flags & kHasRoot) != 0) {
    outline.root = Root{in.head(), (flags & kHasString) != 0 ? in.cell().reg : KeyRegister()};
  }
  if ((flags & kHasCell) != 0) outline.cell = in.cell();
  outline.is_empty = (flags & kIsEmpty) != 0;
  CAPSTAN_ASSERT(in.done());  // the backend has verified the checksum
  return outline;
}

std::string KeyOutline::encode() const {
  KeyContext context;
  ByteBuffer actors, body;
  KeyWriter out(body, context);
  const bool has_string = root && root->string.tag.dot;
  out.number((root ? kHasRoot : 0) | (has_string ? kHasString : 0) | (cell.empty() ? 0 : kHasCell) |
             (is_empty ? kIsEmpty : 0));
  if (root) out.head(root->head);
  if (has_string) out.cell(without_value(root->string));
  if (!cell.empty()) out.cell(without_value(cell.reg, cell.slots));
  context.write(actors);
  std::string bytes;
  put_vector(bytes, saw);
  return bytes.append(actors.bytes()).append(body.bytes());
}

std::string key_outlines_marker() { return KeyOutline::name_of({}, KeyOutline::Kind::kCutover); }

bool can_outline_keys(const Table& store) {
  return stores_keys(store) && !legacy::has_unconverted_rows(store);
}

std::vector<std::pair<std::string, std::string>> key_outlines(const Table& store, ByteView row,
                                                              const VersionVector& held) {
  const std::string name = key_of_row(row);
  if (name.empty() || is_element(name) || is_marker_row(row)) return {};
  const std::unique_ptr<const StoredKey> key = read_stored_key(KeyRows(store), name);
  const KeyHead& head = key->head();
  std::vector<std::pair<std::string, std::string>> outlines;
  if (!is_expiry(row)) {
    const std::string element = place_of(row).element;
    const KeyCell& cell = key->cells().get(element);
    if (!cell.slots.empty() || !cell.is_covered_by(held)) {
      outlines.emplace_back(KeyOutline::name_of(name, KeyOutline::Kind::kCell, element),
                            KeyOutline{.cell = cell}.encode());
    }
  }
  if (!outlines.empty() || !head.ttls().empty() || head.has_expiry() || !head.is_covered_by(held)) {
    const KeyRegister& own = key->cells().get(kOwnCell).reg;
    const KeyOutline root{.root = KeyOutline::Root{head, {own.tag, own.origin, own.deletes}},
                          .is_empty = key->cells().count(head.visible()) == 0};
    outlines.emplace_back(KeyOutline::name_of(name, KeyOutline::Kind::kCutover), root.encode());
  }
  return outlines;
}

}  // namespace capstan::ap
