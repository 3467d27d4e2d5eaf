// The memory budget that all client connections of a node share, whatever their protocol.
//
// Each connection charges a ClientAccount and asks it before it reads input, starts a request or
// builds a reply. The budget escalates in three steps:
//
//   1. A connection waits while it has too many pending requests or unsent replies of its own.
//   2. As the node's budget fills, connections with large requests or replies take turns. Others
//      keep running.
//   3. Connections are closed, largest first: those that hold memory without making progress while
//      others wait for it, and any if the limit is exceeded.
//
// A connection that was told to wait is woken when it can continue. No I/O and no clock: the owner
// calls settle() and tick().
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <vector>

#include "core/api/reply_gate.h"

namespace capstan::net {

inline constexpr std::size_t kClientMemoryDefault = std::size_t{256} << 20;
inline constexpr std::size_t kClientMemoryMin = std::size_t{16} << 20;

enum class MemoryUse : std::uint8_t {
  kInput,    // requests that are incomplete or have not started
  kState,    // queued MULTI commands, watched keys, subscriptions, HTTP/2 streams
  kPending,  // requests that have started and have no reply yet
  kOutput,   // replies that the kernel has not taken
};

class MemoryUsage {
 public:
  std::size_t operator[](MemoryUse use) const { return bytes_[static_cast<std::size_t>(use)]; }
  std::size_t total() const { return total_; }
  void add(MemoryUse use, std::ptrdiff_t bytes) {
    bytes_[static_cast<std::size_t>(use)] += static_cast<std::size_t>(bytes);
    total_ += static_cast<std::size_t>(bytes);
  }

 private:
  std::array<std::size_t, 4> bytes_ = {};
  std::size_t total_ = 0;
};

class ClientAccount;

class ClientBudget {
 public:
  explicit ClientBudget(std::size_t limit) : limit_(limit) {}
  ClientBudget(const ClientBudget&) = delete;

  // Enforces the limit and wakes the connections that can continue. Call it at the end of each
  // event-loop iteration. Returns whether it woke any.
  bool settle();
  // Closes stalled connections if others wait. Call it ten times a second.
  void tick();

  const MemoryUsage& usage() const { return usage_; }
  // The most that a connection should read at once, unless its account allows more.
  std::size_t read_limit() const;

 private:
  friend class ClientAccount;

  std::size_t sixteenths(std::size_t count) const { return limit_ / 16 * count; }
  std::size_t fair_share() const;
  bool input_is_scarce() const;
  bool grant_input();
  // Closes accounts that have been stalled for `stalled_ticks` until at most `target` is in use.
  void evict(std::size_t target, int stalled_ticks);

  std::size_t limit_;
  MemoryUsage usage_;
  std::vector<ClientAccount*> accounts_;
  std::vector<ClientAccount*> waiting_;  // for requests or output, oldest first
  std::vector<ClientAccount*> readers_;  // waiting to read, or allowed to
  std::uint64_t last_ticket_ = 0;
  bool output_contended_ = false;  // large replies queue behind those that already wait
  int contended_ticks_ = 0;
};

class ClientAccount final : public ReplyGate {
 public:
  // `wake` must only take a note. It is also called when the budget closes the account.
  ClientAccount(ClientBudget& budget, std::function<void()> wake);
  ClientAccount(const ClientAccount&) = delete;
  ~ClientAccount() override { detach(); }

  // Releases every charge. Afterwards the account is closed and may outlive the budget.
  void detach();
  // The connection must end. Until then it must discard new input and replies.
  bool closed() const { return closed_; }
  void close();
  const MemoryUsage& usage() const { return usage_; }

  // A negative size releases memory.
  void add(MemoryUse use, std::ptrdiff_t bytes);
  void set(MemoryUse use, std::size_t bytes) {
    if (bytes != usage_[use]) add(use, static_cast<std::ptrdiff_t>(bytes - usage_[use]));
  }
  // Like add(), and takes a positive size as the forecast for the connection's next reply.
  void add_output(std::ptrdiff_t bytes) override;

  // The charge for one request, from its start until the engine answers.
  struct Pending {
    std::uint32_t bytes = 0;
    bool returns_data = false;
  };
  // `returns_data`: a write whose reply can be large. Such a reply cannot be postponed, so the
  // number of these writes in flight follows the size of their recent replies.
  Pending begin_request(std::size_t bytes, bool returns_data);
  void end_request(Pending request, std::size_t reply_bytes);

  // After a false result, `wake` is called when the result may have changed.
  bool admit_request();
  // A health check has a small reply. It need not wait for the node, which would look dead.
  bool admit_probe();
  bool admit_output();  // the next message of a stream
  bool admit_input();
  State admit_reply() override;

  std::size_t read_limit() const;
  bool waits_for_input() const { return in_readers_ && !input_granted_; }

  // The unsent bytes from which the connection waits for its client. The default is 1 MiB.
  void set_output_window(std::size_t bytes) { output_window_ = bytes; }
  // For protocols that reply in order: nothing can be sent before a pending read is answered, so
  // the window must not hold that read back.
  void set_needs_reply(bool needs) { needs_reply_ = needs; }
  // Records bytes that the client has sent or taken.
  void transferred(std::size_t bytes) { transferred_ += bytes; }

 private:
  friend class ClientBudget;
  enum class Forecast : std::uint8_t { kUnknown, kSmall, kLarge };
  enum class Obstacle : std::uint8_t { kNone, kConnection, kNode };

  Obstacle output_obstacle() const;
  Obstacle request_obstacle() const;
  Obstacle obstacle() const { return waits_for_output_ ? output_obstacle() : request_obstacle(); }
  void wait();
  void leave_readers();

  ClientBudget* budget_;  // null: detached
  std::function<void()> wake_;
  std::size_t index_;  // in ClientBudget::accounts_
  MemoryUsage usage_;
  std::size_t output_window_ = std::size_t{1} << 20;
  std::size_t data_writes_ = 0;  // in flight
  std::size_t data_write_forecast_ = std::size_t{1} << 20;
  std::size_t transferred_ = 0;  // since stalled_ticks_ was reset
  std::uint64_t ticket_ = 0;     // orders the readers; kept until a request is complete
  int stalled_ticks_ = 0;
  Forecast forecast_ = Forecast::kUnknown;
  bool needs_reply_ = false;
  bool in_waiting_ = false, waits_for_output_ = false;
  bool in_readers_ = false, input_granted_ = false;
  bool closed_ = false;
};

}  // namespace capstan::net
