// Clients that write down everything they do: operations begun whenever they are due (an open loop:
// a slow node does not slow the load down), each recorded with its times, outcome and what it saw.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "lab/check/convergence.h"
#include "lab/check/history.h"
#include "lab/run/history_recorder.h"
#include "lab/run/plan.h"

namespace capstan::lab {

// The client waits longer than the server's own limit of 1.5 s, so that what is recorded is the
// server's answer and not our impatience.
inline constexpr Micros kClientPatience = 3 * kSecond;

// The request that runs one data command.
TxnRequest single_command(std::vector<std::string> args);
// The data command that reads a set, a list, siblings or a bounded counter.
std::vector<std::string> read_command(ValueType type, const std::string& key);
// What such a command read of a key; nullopt: nothing is there.
std::optional<std::string> content_of(ValueType type, const DataResult& read);

using DataCommands = std::vector<std::vector<std::string>>;

class RecordedClients {
 public:
  // Times are those of `clock`.
  RecordedClients(std::uint32_t nodes, Ask ask, std::function<Micros()> clock);

  // What reads look for, and dumps.
  void expect(ValueType type, Mode mode) {
    type_ = type;
    mode_ = mode;
  }
  void begin(const PlannedOperation& planned);

  // Called with each operation when its answer is recorded.
  std::function<void(const Operation&)> on_answer;

  std::size_t open() const { return open_; }
  const History& history() const { return recorder_.history(); }  // includes the open operations
  // Nothing may be open.
  History take() { return recorder_.take(); }
  // Drops what was recorded, for a load that nobody judges. Nothing may be open.
  void forget();

  // Every key and value of a node. `stale`: its own state, whatever it may promise. nullptr: it did
  // not answer, or refused.
  void dump(std::uint32_t node, bool stale, std::function<void(std::unique_ptr<Dump>)> done);

  // Data commands that nobody records, all at once. nullopt: it did not answer, or refused.
  void run(std::uint32_t node, const DataCommands& commands, bool stale, Micros patience,
           std::function<void(const std::optional<std::vector<DataResult>>&)> done);

 private:
  void insert_beside(std::size_t index);
  void send(std::size_t index, RequestBody body);
  void answered(std::size_t index, const ClientReply& reply);
  std::uint32_t take_client(std::uint32_t node);

  Ask ask_;
  ValueType type_ = ValueType::kRegister;
  Mode mode_ = Mode::kCp;
  std::function<Micros()> clock_;
  HistoryRecorder recorder_;
  std::size_t open_ = 0;
  // A client that does not know what became of its operation never acts again; others are reused.
  std::vector<std::vector<std::uint32_t>> idle_clients_;
  std::uint32_t clients_ = 0;
  std::set<std::string> keys_;  // that were written
};

}  // namespace capstan::lab
