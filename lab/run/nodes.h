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
#include "lab/run/recorded_clients.h"
#include "lab/run/sides.h"

namespace capstan::lab {

class Nodes {
 public:
  virtual ~Nodes() = default;

  virtual Mode mode() const = 0;
  virtual std::string_view label() const { return mode() == Mode::kCp ? "CP" : "AP"; }
  virtual std::uint32_t size() const = 0;
  virtual const std::string& name(std::uint32_t node) const = 0;

  virtual Micros now() const = 0;  // any origin, the same for all clusters of a run
  // Clients of all of them, who record times from `origin` on.
  virtual std::unique_ptr<RecordedClients> clients(Micros origin) = 0;

  // How many are ready for clients.
  virtual void count_ready(std::function<void(std::uint32_t)> done) = 0;
  // CP: has it lead; again and again, until it does.
  virtual void let_lead(std::uint32_t node, std::function<void(bool)> done) = 0;
  virtual void status(std::uint32_t node, std::function<void(Result<StatusResult>)> done) = 0;
  virtual void books(std::uint32_t node, std::function<void(Result<BooksResult>)> done) = 0;
  // Everything in the node's conflict log.
  virtual void conflicts(std::uint32_t node,
                         std::function<void(Result<std::vector<Conflict>>)> done) = 0;
  // Bytes of frames to and from the node's peers since it started; -1: not told.
  virtual void peer_bytes(std::uint32_t node, std::function<void(std::int64_t)> done) = 0;
  // A sentence about the first node that has ended by itself; empty: none has.
  virtual std::string trouble() = 0;

  // Parts the sides from each other: each node drops what comes from and goes to other sides. With
  // kIn and kOut only the first side does: it does not hear them, or is not heard. With kBridge the
  // last node goes on hearing everybody, and is heard; with kHole only frames above kHoleBytes are
  // lost; with kSlowDisk nobody is parted, but each write to the first side's disks takes kSlowDisk
  // longer. `done` gets an empty string once every node has confirmed, else a sentence.
  enum class Way : std::uint8_t { kBoth, kIn, kOut, kBridge, kHole, kSlowDisk };
  static constexpr std::size_t kHoleBytes = 1400;
  static constexpr Micros kSlowDisk = 500 * kMillisecond;
  virtual void cut(const Sides& sides, Way way, Micros for_micros,
                   std::function<void(std::string)> done) = 0;
  virtual void heal(std::function<void(std::string)> done) = 0;
  // Does such a cut concern these two?
  bool parts(const Sides& sides, Way way, std::uint32_t a, std::uint32_t b) const {
    return way != Way::kSlowDisk && side_of(sides, a) != side_of(sides, b) &&
           (way != Way::kBridge || std::max(a, b) + 1 < size());
  }

  // It stands still, and goes on where it stood.
  virtual void pause(std::uint32_t node) = 0;
  virtual void resume(std::uint32_t node) = 0;
  // It ends at once, and starts again on what its disk has.
  virtual void kill(std::uint32_t node) = 0;
  virtual Status restart(std::uint32_t node) = 0;
};

// Returns a function to call once per node. After the last call, `done` receives the number of
// calls with `true`.
inline auto ready_counter(std::uint32_t nodes, std::function<void(std::uint32_t)> done) {
  auto answers = std::make_shared<std::vector<bool>>();
  return [nodes, answers, done = std::move(done)](bool ready) {
    answers->push_back(ready);
    if (answers->size() == nodes)
      done(static_cast<std::uint32_t>(std::ranges::count(*answers, true)));
  };
}

inline constexpr Micros kFlapInterval = 500 * kMillisecond;

inline Nodes::Way way_of(Fault fault) {
  switch (fault) {
    case Fault::kDeaf:
      return Nodes::Way::kIn;
    case Fault::kMute:
      return Nodes::Way::kOut;
    case Fault::kBridge:
      return Nodes::Way::kBridge;
    case Fault::kHole:
      return Nodes::Way::kHole;
    case Fault::kSlowDisk:
      return Nodes::Way::kSlowDisk;
    default:
      return Nodes::Way::kBoth;
  }
}

}  // namespace capstan::lab
