// Who has too little of a bounded number asks who has most, and is passed on half of that, or what
// it wants (datatypes/data_bounded.h). What a removed member had goes to one heir: the first member,
// once it has met all the others since, so that there are not two. So does what is nobody's, since
// it was counted in CP mode.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "ap/gossip/members.h"
#include "ap/gossip/membership.h"
#include "ap/replica/replica.h"
#include "ap/wire/message.h"
#include "core/storage/table.h"
#include "datatypes/data_command.h"

namespace capstan::ap {

class Shares {
 public:
  Shares(Replica& replica, const Table& table, const Members& members, const Membership& there)
      : replica_(replica), table_(table), members_(members), there_(there) {}

  // A client could not take so much here.
  void want(const Want& want);
  void receive(MemberId from, const Want& want);
  std::vector<std::pair<MemberId, Body>> take_messages() { return std::exchange(out_, {}); }

 private:
  void inherit(DataStore& store, const std::string& key);

  Replica& replica_;
  const Table& table_;
  const Members& members_;
  const Membership& there_;
  std::vector<std::pair<MemberId, Body>> out_;
};

}  // namespace capstan::ap
