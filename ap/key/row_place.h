// Translates between the rows that commands and reports name (datatypes/element.h) and the cells
// of AP keys.
//
//   row                              key                        element
//   a string                         its name                   none: the key's own cell
//   an element of a collection       the collection's key       its type, then its name
//   a lease                          the lease's row            't', then its TTL in seconds
//   a key under a lease              the lease's row            's', then that key
//   a marker of a remove-wins set    a key beside the set       'm', then the marker's name
//
// A lease is a set member, so that a keep-alive of one grant outlasts the expiry of another. A
// converted lease has 't' and the dot of its grant, and its TTL as the value.
//
// The markers have a key of their own, because they outlast a delete of their set. A generation
// (datatypes/key_removal.h) has no place.
#pragma once

#include <string>

#include "crdt/key/cell.h"
#include "datatypes/element.h"

namespace capstan::ap {

struct RowPlace {
  std::string key, element;
};

// The name of a collection or a lease has the place before its first element. Requires that the row
// is not the TTL of a key.
RowPlace place_of(ByteView row);
std::string row_at(ByteView key, ByteView element);

bool is_lease(ByteView row);
// All keys of markers begin with it.
ByteView marker_keys();
bool is_marker_row(ByteView row);

// What a client reads of an existing cell. The result can be a view into `buffer`.
ByteView text_of(const KeyCell& cell, ByteView element, const DotSpans& visible,
                 std::string& buffer);

}  // namespace capstan::ap
