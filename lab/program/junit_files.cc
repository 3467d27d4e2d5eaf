#include "lab/program/junit_files.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "core/util/shell_word.h"
#include "lab/run/child_process.h"

namespace capstan::lab {

JunitFiles::JunitFiles(const std::vector<std::string>& command, const std::string& given,
                       const std::string& scratch)
    : given_(given),
      scratch_file_(std::filesystem::absolute(scratch + "/junit.xml")),
      paths_{given.empty() ? scratch_file_ : given} {
  for (const std::string& word : command) {
    if (given.empty() && word.ends_with(".xml"))
      paths_.emplace_back(word.substr(word.rfind('=') + 1));
  }
}

void JunitFiles::request(ProcessGroup::Variables& variables) {
  if (given_.empty()) {
    // A later option overrides this one.
    variables["PYTEST_ADDOPTS"].insert(0, "--junitxml=" + quoted_for_shell(scratch_file_) + ' ');
    for (const char* name : {"JEST_JUNIT_OUTPUT_FILE", "GOTESTSUM_JUNITFILE"})
      paths_.emplace_back(variables.try_emplace(name, scratch_file_).first->second);
  }
  before_ = modification_times();
}

JunitFiles::Times JunitFiles::modification_times() const {
  Times times;
  std::error_code error;
  const auto add = [&](const std::filesystem::path& file) {
    if (std::filesystem::is_regular_file(file, error))
      times[std::filesystem::canonical(file, error)] =
          std::filesystem::last_write_time(file, error);
  };
  for (const std::filesystem::path& path : paths_) {
    add(path);
    for (std::filesystem::recursive_directory_iterator at(path, error), end; at != end;
         at.increment(error)) {
      if (at->path().extension() == ".xml") add(at->path());
    }
  }
  return times;
}

Result<std::vector<TestCase>> JunitFiles::read() const {
  std::vector<std::pair<std::filesystem::file_time_type, std::string>> written;
  for (const auto& [file, time] : modification_times()) {
    if (const auto at = before_.find(file); at == before_.end() || at->second != time)
      written.emplace_back(time, file);
  }
  std::ranges::sort(written);
  std::vector<TestCase> tests;
  std::string problem = "the program wrote no report to " + given_;
  for (const auto& [time, file] : written) {
    auto found = parse_junit(file_text(file));
    problem = file + ": " + (found ? "the report has no test" : found.error().context);
    if (found) {
      std::ranges::move(*found, std::back_inserter(tests));
    } else if (found.error().code != ErrorCode::kNotFound) {
      return fail(found.error().code, problem);
    }
  }
  if (tests.empty() && !given_.empty()) return fail(ErrorCode::kNotFound, problem);
  number_equal_ids(tests);
  return tests;
}

}  // namespace capstan::lab
