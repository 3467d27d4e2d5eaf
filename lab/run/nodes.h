// The nodes of one cluster, as the lab asks and disturbs them: processes on this machine
// (lab/run/cluster.h), or machines in time that this process keeps (lab/run/virtual_cluster.h). Answers may
// come within the call.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/api/reply.h"
#include "core/util/result.h"
#include "lab/run/client_transport.h"
#include "lab/run/plan.h"
#include "lab/run/sides.h"

namespace capstan::lab {

class RecordedClients;

class Nodes {
 public:
  virtual ~Nodes() = default;

  virtual Mode mode() const = 0;
  virtual std::string_view label() const { return mode() == Mode::kCp ? "CP" : "AP"; }
  virtual std::uint32_t size() const = 0;

  virtual Micros now() const = 0;  // any origin, the same for all clusters of a run
  virtual std::string name_of(std::uint32_t node) const { return node_name(node); }  // in statuses
  // False: cut() and heal() also inject and end pauses and crashes.
  virtual bool owns_processes() const { return true; }
  virtual Ask asker() = 0;
  // Clients of all nodes. lab/run/recorded_clients.h has the definition.
  inline std::unique_ptr<RecordedClients> clients(Micros origin);

  // How many are ready for clients.
  virtual void count_ready(std::function<void(std::uint32_t)> done) = 0;
  // CP: has it lead; again and again, until it does.
  virtual void let_lead(std::uint32_t node, std::function<void(bool)> done) = 0;
  virtual void status(std::uint32_t node, std::function<void(Result<StatusResult>)> done) = 0;
  // The undecoded reply to /api/v1/status. It is empty if the node gives none.
  using TextCallback = std::function<void(const std::string&)>;
  virtual void status_json(std::uint32_t, const TextCallback& done) { done(""); }
  virtual std::string keyspace() const { return ""; }  // its prefix; empty for the default one
  virtual void books(std::uint32_t node, std::function<void(Result<BooksResult>)> done) = 0;
  // Everything in the node's conflict log.
  virtual void conflicts(std::uint32_t node,
                         std::function<void(Result<std::vector<Conflict>>)> done) = 0;
  // Bytes of frames to and from the node's peers since it started; -1: not told.
  virtual void peer_bytes(std::uint32_t node, std::function<void(std::int64_t)> done) = 0;
  // A sentence about the first node that has ended by itself; empty: none has.
  virtual std::string trouble() = 0;

  // Injects a network or disk fault. A flap is a plain cut, which the caller repeats. kHole drops
  // the frames above kHoleBytes, and kSlowDisk delays each disk write by kSlowDisk. `done` gets an
  // empty string once every node has confirmed, and otherwise the error.
  static constexpr std::size_t kHoleBytes = 1400;
  static constexpr Micros kSlowDisk = 500 * kMillisecond;
  virtual void cut(const Sides& sides, Fault fault, Micros for_micros,
                   std::function<void(std::string)> done) = 0;
  virtual void heal(std::function<void(std::string)> done) = 0;
  // Does such a cut concern these two?
  bool parts(const Sides& sides, Fault fault, std::uint32_t a, std::uint32_t b) const {
    return fault != Fault::kSlowDisk && side_of(sides, a) != side_of(sides, b) &&
           (fault != Fault::kBridge || std::max(a, b) + 1 < size());
  }

  // It stands still, and goes on where it stood.
  virtual void pause(std::uint32_t node) = 0;
  virtual void resume(std::uint32_t node) = 0;
  // It ends at once, and starts again on what its disk has.
  virtual void kill(std::uint32_t node) = 0;
  virtual Status restart(std::uint32_t node) = 0;
};

// Returns a function that takes the answer of one node. Once every node has answered, `done`
// receives the answers by node.
template <class Value>
auto gather_answers(std::uint32_t nodes, auto done) {
  const auto state = std::make_shared<std::pair<std::vector<Value>, std::uint32_t>>(nodes, nodes);
  return [state, done = std::move(done)](std::uint32_t node, Value answer) {
    auto& [answers, missing] = *state;
    answers[node] = std::move(answer);
    if (--missing == 0) done(std::move(answers));
  };
}

// As gather_answers(), but `done` receives the number of nodes that answered `true`.
inline auto ready_counter(std::uint32_t nodes, std::function<void(std::uint32_t)> done) {
  return gather_answers<bool>(nodes, [done = std::move(done)](const std::vector<bool>& ready) {
    done(static_cast<std::uint32_t>(std::ranges::count(ready, true)));
  });
}

inline constexpr Micros kFlapInterval = 500 * kMillisecond;

}  // namespace capstan::lab
