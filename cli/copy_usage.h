// Compares the commands and settings that an application uses on the source with those that the
// target accepts. No function here writes.
//
// The source's INFO commandstats names the commands. The target decides: COMMAND lists its
// commands, a discarded transaction tests each subcommand, and a keyspace reports its mode and
// settings. The statistics omit options, so a command such as SET is only named as a risk.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "cli/copy_audit.h"

namespace capstan::node::redis_copy {

class UsageCheck {
 public:
  explicit UsageCheck(const Task& task) : task_(task) {}

  // Notes that the application has this key, which belongs in the target's selected database.
  void add_key(const std::string& key);
  // Returns only warnings, because the statistics also count operators and former applications.
  Findings finish();

 private:
  void check_commands(const Words& used, Findings& findings);
  void check_keyspace(const std::string& key, const Words& used, Findings& findings);
  void check_settings(Findings& findings);

  const Task& task_;
  // One key for each database and keyspace prefix of the target.
  std::map<std::pair<std::int64_t, std::string>, std::string> keys_;
};

}  // namespace capstan::node::redis_copy
