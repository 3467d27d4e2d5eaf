// Keeps the leader's WAL readable for members that are catching up.
//
// A snapshot is useful only if the entries behind it still exist when it has been installed.
// Otherwise the member needs another one, possibly for ever. A hold therefore lasts from the start
// of a transfer until the member no longer needs the disk, and advances with its acknowledgements.
//
// A hold ends early if the member is silent, or if the log behind it exceeds the limit: the larger
// of EngineConfig::log_retention_bytes and the size of the data. The disk also deletes the log when
// space is short. Both cases are logged, and shown in `status` until the member has caught up.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "cp/engine/context.h"
#include "cp/engine/log_writer.h"
#include "cp/engine/membership.h"
#include "cp/engine/quorum_monitor.h"

namespace capstan::cp {

class LogRetention {
 public:
  LogRetention(const Context& ctx, const Membership& members, const QuorumMonitor& quorum,
               LogWriter& log)
      : ctx_(ctx), members_(members), quorum_(quorum), log_(log) {}

  // Keeps the entries after `index` for `member`.
  void hold(MemberId member, Index index);
  // The disk no longer has the entries after `index`, which `member` needs.
  void on_log_missing(MemberId member, Index index);
  void advance();
  void describe(StatusResult& status) const;

 private:
  struct Hold {
    Index index;
    std::uint64_t limit_bytes;
    Micros since;
  };
  bool needs_disk(MemberId member) const;
  void report(MemberId member, const std::string& cause);

  const Context& ctx_;
  const Membership& members_;
  const QuorumMonitor& quorum_;
  LogWriter& log_;
  std::map<MemberId, Hold> holds_;
  std::map<MemberId, std::string> errors_;
};

}  // namespace capstan::cp
