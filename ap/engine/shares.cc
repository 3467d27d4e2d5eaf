#include "ap/engine/shares.h"

#include <algorithm>

#include "ap/engine/open_store.h"
#include "core/util/coding.h"
#include "datatypes/data_bounded.h"

namespace capstan::ap {
namespace {

MemberId member_of(const std::string& name) { return {Reader(name).u64_be()}; }

}  // namespace

void Shares::inherit(DataStore& store, const std::string& key) {
  if (!members_.inherits()) return;
  for (const auto& [name, part] : data::parts_of(store, key)) {
    const GroupMember* had = members_.group().find(member_of(name));
    // An unknown owner is CP mode, a member of an earlier epoch or one from before a restore.
    if (part > 0 && (had == nullptr || had->standing == Standing::kRemoved)) {
      data::pass_on(store, key, name, store.context().member(), part);
    }
  }
}

void Shares::want(const Want& want) {
  Executed done;
  OpenStore open(replica_, table_, done);
  ClientStore& store = *open;
  inherit(store, want.key);
  MemberId richest = members_.heir();  // of those that are gone
  std::int64_t most = 0;
  for (const auto& [name, part] : data::parts_of(store, want.key)) {
    const MemberId id = member_of(name);
    if (part <= most || id == replica_.member() || !members_.is_peer(id) || !there_.direct(id)) {
      continue;
    }
    richest = id;
    most = part;
  }
  if (richest && richest != replica_.member()) out_.emplace_back(richest, want);
}

void Shares::receive(MemberId from, const Want& want) {
  if (!replica_.knows_itself() || members_.standing() != Standing::kMember) return;
  if (replica_.key_store().partial_merges().has(want.key)) return;  // the peer asks again
  Executed done;
  OpenStore open(replica_, table_, done);
  ClientStore& store = *open;
  inherit(store, want.key);
  for (const auto& [name, part] : data::parts_of(store, want.key)) {
    if (name != store.member() || part <= 0) continue;
    data::pass_on(store, want.key, name, ClientStore::member_name(from),
                  escrow::transfer(part, want.amount));
  }
}

}  // namespace capstan::ap
