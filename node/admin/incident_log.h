// What clients ask of this node and how it ends, and which members it hears: a file for
// `capstan replay`, which asks the same of the other mode. Keys are in it, values are not
// (node/admin/command_redaction.h). Its format is in incident_log.cc.
//
// A thread of its own writes, so that a disk that hangs stops nobody; what it cannot take in time
// is left out, and said to be. Of more than half of `bytes_max` the file becomes FILE.before, in
// place of an earlier one: so at least the later half is there.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <cstdio>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "core/api/member.h"
#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/util/result.h"

namespace capstan::node {

class IncidentLog {
 public:
  struct Options {
    std::string path;
    std::uint64_t bytes_max = 64 * 1024 * 1024;
    std::string node;
    Mode mode = Mode::kCp;
    std::vector<std::string> members;
  };
  // kIo, kNoSpace: the file cannot be written.
  static Result<std::unique_ptr<IncidentLog>> open(Options options);
  ~IncidentLog();
  IncidentLog(const IncidentLog&) = delete;
  IncidentLog& operator=(const IncidentLog&) = delete;

  // The reads and writes of keys in a request, each a word and a key; none: it is about something
  // else.
  struct Asked {
    std::string_view what;  // get, put, del, add, expire; if: a conditional write
    std::string key;
    std::vector<std::string> command = {};   // of a data command that writes, redacted
    std::string range_end = {};              // of a range delete
    std::vector<std::size_t> position = {};  // in the nested transactions
  };
  static std::vector<Asked> asked_in(const RequestBody& body);
  // Times in microseconds: `at` of the wall clock, when it came.
  // Marks the data commands that returned an error.
  void answered(const std::vector<Asked>& asked, const Reply& reply, Micros at, Micros took);
  void hears(const std::string& member, bool heard, Micros at);
  // Records the differences from the previous member list.
  void set_members(const std::vector<Member>& members, Micros at);
  // Appends a line, which includes its line feed.
  void add(const std::string& line);

 private:
  explicit IncidentLog(Options options)
      : options_(std::move(options)), members_(options_.members) {}
  Status begin_file(bool goes_on);  // the same start of the node as the file before
  void write_loop(const std::stop_token& stop);

  const Options options_;
  std::vector<std::string> members_;  // used only by the caller's thread
  std::FILE* file_ = nullptr;         // the thread's, like the next two
  std::uint64_t bytes_ = 0;
  bool failed_ = false;

  std::mutex mutex_;  // of what follows
  std::condition_variable_any wakes_;
  std::string waiting_;
  std::uint64_t left_out_ = 0;  // lines
  std::jthread writer_;
};

}  // namespace capstan::node
