// What a group begins with whose keys come from the log: the same rows on every member, put into
// its base before there is an engine on it. So nobody need send them, and whoever writes later has
// seen them.
//
//   take()  take()  take() ...  finish()          a row again as often as it changes
//      └──── checkpoints ────┘     └─ the last one, with what makes it a beginning
//
// A base whose beginning was not finished is begun anew: the log has all of it until then.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "ap/replica/replica.h"
#include "core/storage/base.h"
#include "core/storage/disk.h"
#include "core/storage/table.h"
#include "engine/engine.h"

namespace capstan::ap {

class Beginning {
 public:
  // All of its rows are one write, of somebody who never was. `group` tells groups apart.
  Beginning(const EngineConfig& config, std::uint64_t group, Base& base, Disk& disk);
  ~Beginning() { *alive_ = false; }
  Beginning(const Beginning&) = delete;
  Beginning& operator=(const Beginning&) = delete;

  // The row as it is now; nullopt: there is none of this name any more. Not after finish().
  void take(const std::string& name, std::optional<std::string> value);
  // Whether the disk keeps up; if not, go on later.
  bool has_room() const;
  // Whether finish() would have little left to write.
  bool is_settled() const;
  void finish() { finishing_ = true; }
  bool is_finishing() const { return finishing_; }
  // Once a turn: gives the disk what is due. True once all is durable.
  bool advance();

  // Of a base that was begun so: what it was, equal where the rows were.
  // It is one byte longer in a store of keys. Members differ in that if cluster version 5 was
  // activated during the switch.
  static std::optional<std::string> found_in(const Base& base);
  // Whether an engine has run on this store. It must then not be initialized again, even if it was
  // filled by its peers: the WAL builds on the present contents, which may hold unreplicated
  // writes.
  static bool was_used(const Base& base, const Recovered& recovered);

 private:
  const Actor origin_;
  Disk& disk_;
  Table table_;
  Replica replica_;
  bool clearing_ = true;  // what an unfinished one may have left
  bool finishing_ = false, finished_ = false;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);  // the disk may answer after us
};

}  // namespace capstan::ap
