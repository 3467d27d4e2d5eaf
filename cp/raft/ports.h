// What the CP engine needs from outside besides core/storage/disk.h and core/storage/base.h.
#pragma once

#include <optional>
#include <variant>

#include "core/api/transfer.h"
#include "cp/raft/message.h"

namespace capstan::cp {

inline constexpr StreamId kLogStream{kRaftGroup, StreamKind::kLog};
inline constexpr StreamId kForwardStream{kRaftGroup, StreamKind::kForwards};

// A message without a stream overtakes the others.
inline std::optional<StreamId> stream_of(const Message& message) {
  if (std::holds_alternative<Forward>(message.body)) return kForwardStream;
  const bool is_log = std::holds_alternative<Append>(message.body) ||
                      std::holds_alternative<SnapshotChunk>(message.body);
  return is_log ? std::optional(kLogStream) : std::nullopt;
}

class Sender : public virtual PeerStreams {
 public:
  // Queues a message for a peer. It may be lost, late or repeated; it is never an error.
  virtual void send(MemberId to, Message message) = 0;
};

}  // namespace capstan::cp
