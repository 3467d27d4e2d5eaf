// What people see anew of their keys, update by update, in order: the events of watches.
//
// Every write pays for this and few are ever looked at, so they are packed into blocks. What
// changes nothing that people see is not in it: a write that lost, a delete of what was gone, the
// elements within a key (datatypes/element.h).
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "ap/replica/cell.h"
#include "engine/watches.h"

namespace capstan::ap {

class Changes {
 public:
  // Under `key` stood `was`, and from `revision` on `is`; nullptr: nothing.
  void add(Revision revision, ByteView key, const Cell* was, const Cell* is);
  struct Version {
    ByteView value;
    Revision create, mod;
    std::uint64_t version = 0;
  };
  void add_versions(Revision revision, ByteView key, const Version* was, const Version* is);

  bool empty() const { return all_.empty(); }
  std::size_t bytes() const { return bytes_; }  // that it takes, about
  // The bytes of previous values, minus those of the values that replaced them.
  std::size_t deleted_bytes() const { return deleted_bytes_; }
  // Those from `from` on; false: `visit` has had enough.
  bool each(Revision from, const WatchHistory::Visitor& visit) const;

 private:
  struct Entry {
    Revision revision;
    std::uint32_t block, offset;
  };

  std::string& block_with_room(std::size_t bytes);

  std::vector<Entry> all_;
  std::vector<std::string> blocks_;
  std::size_t bytes_ = 0;
  std::size_t deleted_bytes_ = 0;
};

}  // namespace capstan::ap
