// A cluster member as operators and peer links see it. The replication protocols use only the ID.
#pragma once

#include <string>
#include <vector>

#include "core/util/types.h"

namespace capstan {

struct Member {
  MemberId id;
  std::string name;                           // empty until the member has connected
  std::string peer = {};                      // host:port
  std::vector<std::string> client_urls = {};  // as advertised
  bool witness = false;                       // CP: votes but stores no data (cp/raft/config.h)
  friend bool operator==(const Member&, const Member&) = default;
};

}  // namespace capstan
