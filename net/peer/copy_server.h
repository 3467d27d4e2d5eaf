// Sends the initial snapshot to joining AP nodes. Such a node has no peer port yet, so its snapshot
// uses the connection on which it asked. The counterpart is net/peer/copy_receiver.h.
//
//   BackupStream ─► pieces ─► parts ─► Channel ─► connection
//                               ▲
//                               └─ the receiver confirms the number of its parts
//
// The channel keeps the link's queue short, so a join does not delay the members' heartbeats. After
// a lost connection, the receiver names its snapshot and continues at its first missing part. A
// node before release 0.5.0 gets whole pieces, and cannot resume.
//
// Invariants:
//   P1  A part is kept until the receiver has confirmed it.
//   P2  A snapshot is abandoned only after kPatience without progress, or for a new request.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <memory>
#include <string>

#include "core/api/backup.h"
#include "core/util/time.h"
#include "core/util/types.h"
#include "net/peer/peer_hello.h"
#include "net/peer/peer_link.h"

namespace capstan::net {

class CopyServer {
 public:
  static constexpr Micros kPatience = 30 * kSecond;

  // Takes a connection that the server no longer needs. It must not call the server.
  using Close = std::function<void(std::unique_ptr<Link>)>;
  // Returns null if this node has no snapshot to give.
  using Open = std::function<std::unique_ptr<BackupStream>()>;

  CopyServer(ClusterId cluster, std::size_t queue_bytes_max, Close close)
      : cluster_(cluster), queue_bytes_max_(queue_bytes_max), close_(std::move(close)) {}

  // Answers the request `theirs` with the hello `ours`, and starts or resumes its snapshot.
  void serve(std::unique_ptr<Link> link, const Hello& theirs, Hello ours, const Open& open,
             Now now);
  // `own_delay` is the part of a round trip that this process may have caused.
  void on_frame(const Link& link, const Frame& frame, Micros now, Micros own_delay);
  // Returns the connection, or null if it is not this server's. Its snapshot awaits a resumption.
  std::unique_ptr<Link> release(const Link& link);
  void abandon(MemberId receiver);
  void tick(Micros now);

 private:
  struct Copy {
    MemberId receiver;
    std::uint64_t id = 0;                // 0: the receiver cannot resume
    std::unique_ptr<Link> link = {};     // null: the connection is lost
    std::unique_ptr<BackupStream> rows;  // null: all are read
    std::deque<std::string> parts = {};  // unconfirmed
    std::uint64_t confirmed = 0;         // the number of parts before them
    std::size_t sent = 0;                // of `parts`, on this connection
    std::size_t socket_bytes = 0;        // queued at the last tick
    Micros progress_at = 0;

    bool is_delivered() const { return !rows && parts.empty(); }
  };

  void attach(Copy& copy, std::unique_ptr<Link> link, Hello ours, Micros now) const;
  bool has_room(const Copy& copy) const;
  bool read_piece(Copy& copy, Micros now) const;
  static bool confirm(Copy& copy, std::uint64_t parts);
  static void send_parts(Copy& copy, Micros now);
  void abandon_if(const std::function<bool(Copy&)>& is_over);

  ClusterId cluster_;
  std::size_t queue_bytes_max_;
  Close close_;
  std::list<Copy> copies_;
  std::uint64_t last_id_ = 0;
};

}  // namespace capstan::net
