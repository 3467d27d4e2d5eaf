// Reassembles the initial snapshot that net/peer/copy_server.h sends, across any number of
// connections. It does no I/O and reads no clock.
//
// Invariant: each piece is returned once and in order, whatever a lost connection has cut off.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "core/util/result.h"
#include "core/util/time.h"
#include "net/peer/channel.h"
#include "net/peer/frame.h"

namespace capstan::net {

class CopyReceiver {
 public:
  // `id` is that of the server's hello. A server before release 0.5.0 has none.
  CopyReceiver(std::uint64_t id, Channel::Emit reply) : id_(id), reply_(std::move(reply)) {}

  std::uint64_t id() const { return id_; }
  std::uint64_t parts() const { return parts_; }
  void on_new_connection() { fragments_ = Channel({}, nullptr); }

  // Returns the piece that the frame completes, if any. An empty piece ends the snapshot.
  // `own_delay` is the time for which this process may have left the frame unread.
  //   errors  kMalformed, kTooLarge
  Result<std::optional<std::string>> on_frame(const Frame& frame, Micros own_delay);

 private:
  Result<std::optional<std::string>> on_part(ByteView part);

  std::uint64_t id_;
  Channel::Emit reply_;
  Channel fragments_{{}, nullptr};  // only receives
  std::uint64_t parts_ = 0;
  std::string piece_;
};

}  // namespace capstan::net
