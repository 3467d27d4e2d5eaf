// Finds the JUnit reports that one run of a program writes.
//
// Invariant: a file that the run did not change is not read, and no file is changed or removed.
#pragma once

#include <filesystem>
#include <map>
#include <string>
#include <vector>

#include "lab/program/junit.h"
#include "lab/run/child_process_group.h"

namespace capstan::lab {

class JunitFiles {
 public:
  // `given` is a file or a directory. If it is empty, the candidates are the XML files that the
  // command names, and one in the directory `scratch`.
  JunitFiles(const std::vector<std::string>& command, const std::string& given,
             const std::string& scratch);

  // Call before the run. Without a given path, it asks the known runners for the scratch file.
  void request(ProcessGroup::Variables& variables);
  // The tests of all reports, the oldest file first. A given path must have a report.
  Result<std::vector<TestCase>> read() const;

 private:
  using Times = std::map<std::filesystem::path, std::filesystem::file_time_type>;
  Times modification_times() const;

  const std::string given_, scratch_file_;
  std::vector<std::filesystem::path> paths_;
  Times before_;
};

}  // namespace capstan::lab
