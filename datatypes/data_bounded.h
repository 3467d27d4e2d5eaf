// A number that never falls below 0, on whatever sides of a cut it is taken from: stock, balances.
//
//   BOUNDED.ADD key amount    more is there; answers with all there is
//   BOUNDED.TAKE key amount   answers with what is left; where so much is not sure to be there,
//                             it is refused, and nothing taken
//   BOUNDED.GET key           what is there, and how much of it can be taken at this node
//
// In CP mode the log decides. In AP mode the number is shared out: each member has a part, and only
// it takes from that. So all parts together never hold less than 0, and what is there is their sum.
// Each part is an element, a counter that others add to when they pass on some of theirs. Who has
// too little asks the others for more (ap/engine/shares.h).
//
// crdt/escrow.h has the rule.
#pragma once

#include <string>

#include "crdt/escrow.h"
#include "datatypes/data_elements.h"

namespace capstan::data {

DataResult bounded_add(DataStore& store, const Args& args);
DataResult bounded_get(DataStore& store, const Args& args);
DataResult bounded_take(DataStore& store, const Args& args);

// The parts of what is under a key, by who has them (DataStore::member()).
using Parts = escrow::Rights;
Parts parts_of(DataStore& store, const std::string& key);
// Is this row the part that a member has?
bool is_part(ByteView name, ByteView member);
// Passes some of one's part on to another's; `amount` is no more than it has.
void pass_on(DataStore& store, const std::string& key, const std::string& from,
             const std::string& to, std::int64_t amount);

}  // namespace capstan::data
