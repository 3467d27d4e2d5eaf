// One change to the names in a directory, as part of a plan.
#pragma once

#include <cstdint>
#include <string>

#include "node/startup/file_system.h"

namespace capstan::node {

struct FileStep {
  enum class Action : std::uint8_t {
    kMark,    // creates an empty file unless it exists, durably
    kRemove,  // succeeds if the file is missing
    kRename,  // `target` is a name in the same directory
    kLink,    // likewise
    kSync,    // makes the preceding steps in the directory durable
    kMove,    // `target` is a path; durable
    kRemoveTree,
  };
  // The errors after which the plan continues.
  enum class Tolerates : std::uint8_t { kNothing, kNoSpace, kAnyError };

  Action action;
  std::string directory;
  std::string name = {};
  std::string target = {};
  Tolerates tolerates = Tolerates::kNothing;
};

Status run_file_step(FileSystem& files, const FileStep& step);

}  // namespace capstan::node
