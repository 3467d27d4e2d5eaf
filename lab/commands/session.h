// Someone at the prompt of a stage. What is typed is a command of the program, started as from a
// shell, with the stage's nodes to talk to; a few words are the session's own.
#pragma once

#include <expected>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "cli/status_table.h"
#include "cli/subcommand.h"
#include "core/util/types.h"
#include "lab/commands/stage.h"

namespace capstan::lab {

// On stderr.
//   returns   exit code 2
int complain(const std::string& sentence);

// Installs the signal handlers of the prompt and starts the clusters. Sets the executable and a
// random lab token in `options`. A failure is reported and returned as an exit code.
std::expected<std::unique_ptr<Stage>, int> start_stage(const node::Invocation& call,
                                                       StageOptions& options);

class Session {
 public:
  // The arguments must outlive it.
  Session(Stage& stage, const StageOptions& options, node::Registry registry)
      : stage_(stage), options_(options), registry_(registry) {}

  Mode mode() const { return mode_; }
  const std::string& node() const { return node_; }  // empty: whichever answers

  std::string prompt() const {
    return std::string(to_text(mode_)) + (node_.empty() ? "" : ' ' + node_) + "> ";
  }
  // Exit codes as everywhere; nullopt: that is enough.
  std::optional<int> run(const std::vector<std::string>& words);
  // The same, and nobody sees what it says.
  std::optional<int> run_unseen(const std::vector<std::string>& words);
  // Returns when all nodes of both clusters have noticed a cut, or that it is over and hold the
  // same; after 5 s in any case.
  void wait_for(bool cut) const;
  // Cuts off the node that leads the consistent cluster, and writes there before it can have
  // noticed.
  //   returns   the exit code of that write
  int race(const std::string& key, const std::string& value, const std::string& request_id) const;
  std::vector<std::string> complete(const std::vector<std::string>& before,
                                    const std::string& word) const;

 private:
  int use(const std::vector<std::string>& words);
  int stay_at(const std::vector<std::string>& words);
  int set_load(const std::vector<std::string>& words);
  int start(const std::vector<std::string>& words, const std::string& endpoints) const;
  std::vector<node::NodeView> ask_all(Mode mode) const;
  std::vector<std::string> nodes() const;
  // Of the one called `at`, or of all.
  std::string endpoints(Mode mode, const std::string& at = "") const;

  Stage& stage_;
  const StageOptions& options_;
  node::Registry registry_;
  Mode mode_ = Mode::kCp;
  std::string node_;
  bool seen_ = true;
};

}  // namespace capstan::lab
