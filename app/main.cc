// The program: which subcommand, and nothing else.
#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>
#include <string>
#include <vector>

#include "cli/commands.h"
#include "cli/manual.h"
#include "core/util/version.h"
#include "lab/commands/commands.h"
#include "node/config/exit_codes.h"
#include "node/config/options.h"
#include "node/config/output.h"
#include "node/server/service_notify.h"

// Of jemalloc, which is linked in its place: a thread of its own gives back what is not used for a
// while, so that a node at rest is small and a busy one does not wait for it.
extern "C" {
const char* malloc_conf = "background_thread:true,dirty_decay_ms:1000,muzzy_decay_ms:0";
}

namespace {

// jemalloc keeps freed memory mapped, and RLIMIT_DATA counts mappings. This function runs before
// the first allocation, when jemalloc reads its settings.
[[gnu::no_sanitize_address, gnu::no_sanitize_thread]] void unmap_freed_memory_if_limited() {
  rlimit data;
  if (getrlimit(RLIMIT_DATA, &data) == 0 && data.rlim_cur != RLIM_INFINITY) {
    malloc_conf =
        "background_thread:true,dirty_decay_ms:100,muzzy_decay_ms:0,retain:false,narenas:1";
  }
}
[[gnu::used, gnu::section(".preinit_array")]] void (*run_first)() = unmap_freed_memory_if_limited;

using capstan::node::Args;

struct Command {
  const char* name;
  int (*run)(Args);
};
constexpr Command kCommands[] = {
    {"serve", capstan::node::serve_command},
    {"put", capstan::node::put_command},
    {"get", capstan::node::get_command},
    {"del", capstan::node::del_command},
    {"list", capstan::node::list_command},
    {"watch", capstan::node::watch_command},
    {"incr", capstan::node::incr_command},
    {"redis", capstan::node::redis_command},
    {"txn", capstan::node::txn_command},
    {"compact", capstan::node::compact_command},
    {"lease", capstan::node::lease_command},
    {"status", capstan::node::status_command},
    {"top", capstan::node::top_command},
    {"members", capstan::node::members_command},
    {"keyspace", capstan::node::keyspace_command},
    {"switch-mode", capstan::node::switch_mode_command},
    {"outcome", capstan::node::outcome_command},
    {"conflicts", capstan::node::conflicts_command},
    {"restore", capstan::node::restore_lost_command},
    {"explain", capstan::node::explain_command},
    {"heal-report", capstan::node::heal_report_command},
    {"auth", capstan::node::auth_command},
    {"user", capstan::node::user_command},
    {"role", capstan::node::role_command},
    {"backup", capstan::node::backup_command},
    {"restore-backup", capstan::node::restore_command},
    {"lab", capstan::node::lab_command},
    {"plan", capstan::node::plan_command},
    {"config", capstan::node::config_command},
    {"completion", capstan::node::completion_command},
    {"complete", capstan::node::complete_command},
    {"compare", capstan::lab::compare_main},
    {"bench", capstan::lab::bench_main},
    {"demo", capstan::lab::demo_main},
    {"learn", capstan::lab::learn_main},
    {"check", capstan::lab::check_main},
    {"replay", capstan::lab::replay_main},
    {"maelstrom", capstan::lab::maelstrom_main},
};

int print(const std::string& text) {
  capstan::node::write_text(stdout, text);
  return capstan::node::finish_output(capstan::node::kExitDone);
}

int unknown(const std::string& word, const char* what) {
  std::string text = "capstan: unknown " + std::string(what) + " \"" + word + "\"";
  if (const auto near = capstan::node::nearest(word, capstan::node::command_names())) {
    text += "; did you mean " + *near + "?\n";
  } else {
    text += "; see capstan help.\n";
  }
  capstan::node::write_text(stderr, text);
  return capstan::node::kExitUsage;
}

// Empty: there is none.
std::string page_of(std::string_view topic) {
  if (topic == "compare") return capstan::lab::compare_help();
  if (topic == "bench") return capstan::lab::bench_help();
  if (topic == "demo") return capstan::lab::demo_help();
  if (topic == "learn") return capstan::lab::learn_help();
  if (topic == "check") return capstan::lab::check_help();
  if (topic == "replay") return capstan::lab::replay_help();
  if (topic == "maelstrom") return capstan::lab::maelstrom_help();
  return capstan::node::help_page(topic);
}

int help(const std::string& topic) {
  if (topic.empty()) return print(capstan::node::all_commands());
  if (topic == "man") return print(capstan::node::man_page(page_of));
  if (topic == "reference") return print(capstan::node::reference_page(page_of));
  const std::string page = page_of(topic);
  return page.empty() ? unknown(topic, "help topic") : print(page);
}

bool asks_help(const std::string& word) {
  return word == "-h" || word == "--help" || word == "-help";
}

// A standard stream that was closed before we started would be the number of the next file or
// socket: what is printed would go there, and libuv refuses to close such a number.
void fill_standard_streams() {
  int fd = 0;
  do {
    fd = open("/dev/null", O_RDWR);
  } while (fd >= 0 && fd <= STDERR_FILENO);
  if (fd >= 0) close(fd);
}

}  // namespace

int main(int argc, char** argv) {
  fill_standard_streams();
  // a closed pipe ends a write, not the program
  std::signal(SIGPIPE, SIG_IGN);
  const std::vector<std::string> words(argv + 1, argv + argc);
  if (words.empty()) return print(capstan::node::first_page());
  const std::string first = capstan::node::ascii_lower(words.front());
  if (asks_help(first)) return help("");
  if (first == "help") return help(words.size() > 1 ? capstan::node::ascii_lower(words[1]) : "");
  if (first == "version" || first == "--version" || first == "-version") {
    return print("capstan " + std::string(capstan::node::kVersion) + "\n");
  }
  const Args rest(words.begin() + 1, words.end());
  for (const Command& command : kCommands) {
    if (first != command.name) continue;
    for (const std::string& word : rest) {
      if (word == "--") break;
      if (asks_help(word)) return help(first);
    }
    // A server's exit code describes the node, and its crash should leave a core dump.
    if (command.run == capstan::node::serve_command) return command.run(rest);
    capstan::node::disable_service_notifications();
    capstan::node::report_uncaught_exceptions();
    return capstan::node::finish_output(command.run(rest));
  }
  return unknown(first, "command");
}
