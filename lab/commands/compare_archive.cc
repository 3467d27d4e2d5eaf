#include "lab/commands/compare_archive.h"

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <map>
#include <nlohmann/json.hpp>
#include <set>

#include "core/util/json_depth.h"
#include "lab/run/child_process.h"
#include "node/config/output.h"

namespace capstan::lab {
namespace {

// Empty if the report names none.
std::string repeat_command_in(const std::string& report) {
  const auto json = nlohmann::json::parse(depth_limited(report), nullptr, false);
  for (const char* name : {"command", "repeat"}) {
    if (json.contains(name) && json[name].is_string()) return json[name].get<std::string>();
  }
  return "";
}

// The extensions of each stem in a directory, whose path ends in a slash.
std::map<std::string, std::set<std::string>> reports_in(const std::string& directory) {
  std::map<std::string, std::set<std::string>> reports;
  std::vector<std::string> files;
  std::error_code error;
  for (std::filesystem::directory_iterator at(directory, error), end; !error && at != end;
       at.increment(error)) {
    if (std::error_code ignored; !at->is_regular_file(ignored)) continue;
    const std::string& file = files.emplace_back(directory + at->path().filename().string());
    if (file.ends_with(".json") || file.ends_with(".html"))
      reports.try_emplace(file.substr(0, file.rfind('.')));
  }
  // Both a stem and an extension can contain dots. A file belongs to the longest stem.
  for (const std::string& file : files) {
    std::size_t dot = file.size() - 1;
    while (dot > 0 && (file[dot] != '.' || !reports.contains(file.substr(0, dot)))) --dot;
    if (dot > 0) reports[file.substr(0, dot)].insert(file.substr(dot));
  }
  return reports;
}

bool have_equal_contents(const std::string& one, const std::string& other) {
  std::error_code error;
  return std::filesystem::file_size(one, error) == std::filesystem::file_size(other, error) &&
         !std::filesystem::equivalent(one, other, error) && file_text(one) == file_text(other);
}

}  // namespace

Status keep_other_reports(const std::vector<std::string>& stems, const std::string& json) {
  const std::string command = repeat_command_in(json);
  for (const std::string& stem : stems) {
    if (stem.empty() || repeat_command_in(file_text(stem + ".json")) == command) continue;
    auto reports = reports_in(stem.substr(0, stem.rfind('/') + 1));
    std::set<std::string> unique = reports[stem];
    std::erase_if(unique, [&](const std::string& extension) {
      return std::ranges::any_of(reports, [&](const auto& other) {
        return std::ranges::count(stems, other.first) == 0 && other.second.contains(extension) &&
               have_equal_contents(stem + extension, other.first + extension);
      });
    });
    if (unique.empty()) continue;
    for (const std::string& extension : reports[stem]) {
      if (!extension.ends_with(".jsonl")) unique.insert(extension);  // a history can be older
    }
    std::string copy = stem;
    for (int n = 1; reports.contains(copy); ++n) copy = stem + "-earlier" + std::to_string(n);
    for (const std::string& extension : unique) {
      const std::string file = stem + extension;
      if (std::error_code error; !std::filesystem::copy_file(file, copy + extension, error))
        return fail(ErrorCode::kIo, "cannot keep a copy of " + file + ": " + error.message());
    }
    node::write_text(stderr, "kept the report of another experiment as " + copy + ".*\n");
  }
  return {};
}

}  // namespace capstan::lab
