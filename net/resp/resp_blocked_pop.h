// Blocking pops. A blocked client holds no request in the engine. It waits in one queue per key,
// and sends an ordinary pop when its turn comes.
//
//   key event ─► queue ─► first waiter: [size, pop] ─► as many more waiters as elements remain
//
// Guarantees
//   - No wake-up is lost. A queue watches its key before the first request of a client is sent, and
//     remembers an event until a pop has started after it.
//   - The waiters of one node are served in order of arrival. A client that arrives behind waiters
//     pops at once only if the key has more elements than waiters.
//   - A timeout never interrupts a pop that was sent, so its element reaches the client.
//
// The consumers of a group share a queue, in which each new entry gives one turn. XREAD leaves the
// entries for other readers, so each such client has queues of its own.
//
// If the watch of a queue ends, as on a mode switch or a snapshot, the queue opens another and
// tries a pop. It repeats that every 100 ms for as long as the node refuses the watch.
//
// No I/O and no clock: the session sends the requests, and passes their results and the time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/util/time.h"
#include "net/resp/resp_pops.h"
#include "net/service/session.h"

namespace capstan::net {

// Each key of a blocked client costs a watch stream.
inline constexpr std::size_t kBlockedKeysMax = 1024;

struct WaitQueue;

// Whether a blocked client of this node waits for `key`, or will move an element to it.
bool has_waiters(const DoorContext& context, ByteView key);
// Whether such a client may be about to get an element. If so, `wake` is called once when that may
// have changed.
bool is_serving_waiters(const DoorContext& context, ByteView key,
                        const std::function<void()>& wake);

class BlockedPop {
 public:
  // `wake` must only take a note. After it, and ten times a second, call next_request().
  BlockedPop(DoorContext& context, PopCommand command, Caller caller, std::function<void()> wake);
  BlockedPop(const BlockedPop&) = delete;
  // Passes the client's turn on, also if its request failed or has no result yet.
  ~BlockedPop();

  // The request to send now, if any. At most one is in flight.
  std::optional<TxnRequest> next_request();
  // Takes the result of that request. Returns the command's result, or nullopt if it continues.
  std::optional<DataResult> on_result(TxnResult result);
  // That request failed for lack of a quorum. Returns true if the client was already waiting, and
  // therefore continues to wait.
  bool retry_later(std::string error);
  // The error that keeps the waiters from a key that may have elements, or "". A timeout returns it
  // instead of nil.
  std::string obstacle() const;

  // The client found nothing and has no request in flight, so it can be cancelled without loss.
  bool is_waiting() const { return phase_ == Phase::kWaiting && !in_flight_; }
  bool has_timed_out(Micros now) const {
    return is_waiting() && turn_ == nullptr && deadline_ && now >= *deadline_;
  }
  const PopCommand& command() const { return command_; }

 private:
  enum class Phase : std::uint8_t {
    kFirstPop,  // no client waits for these keys: pop from all of them
    kCounting,  // other clients wait: read the sizes
    kWaiting,
  };
  struct Membership {
    WaitQueue* queue;
    std::list<BlockedPop*>::iterator place;
  };

  std::optional<DataResult> on_sizes(TxnResult& result);
  std::optional<DataResult> on_turn_result(TxnResult& result);
  bool reads_streams() const { return command_.format == PopCommand::Format::kStreams; }
  TxnRequest stream_turn_request() const;
  std::optional<DataResult> on_first_stream_result(DataResult result);
  std::optional<DataResult> on_consumer_result(TxnResult& result);
  std::optional<DataResult> on_reader_result(TxnResult& result);
  WaitQueue& end_turn();
  void take_turn(WaitQueue& queue);
  // Opens the stream of a queue with the credentials of this client.
  void watch(WaitQueue& queue);
  // Reads the events of a queue, and gives turns to its first waiters if there may be elements.
  static void serve(WaitQueue& queue);

  DoorContext& context_;
  PopCommand command_;
  const Caller caller_;
  const std::function<void()> wake_;
  std::optional<Micros> deadline_;
  std::shared_ptr<WaitQueues> queues_;
  std::vector<Membership> memberships_;  // in the order of the keys, without duplicates
  Phase phase_ = Phase::kFirstPop;
  bool in_flight_ = false;
  bool counted_ = false;       // in DoorCounts::blocked_resp
  WaitQueue* turn_ = nullptr;  // the queue from whose key it pops next, or is popping
};

}  // namespace capstan::net
