// What the AP engine needs from outside, besides core/storage/disk.h.
#pragma once

#include <optional>
#include <variant>

#include "ap/wire/message.h"
#include "core/api/transfer.h"
#include "core/util/overloaded.h"
#include "core/util/types.h"

namespace capstan::ap {

// A message without a stream overtakes the others.
inline std::optional<StreamId> stream_of(const Message& message) {
  return std::visit(
      [group = ap_group(message.epoch)]<class T>(const T&) -> std::optional<StreamId> {
        if constexpr (OneOf<T, Delta, Relayed>) {
          return StreamId{group, StreamKind::kPushes};
        } else if constexpr (OneOf<T, SyncRequest, Sketch>) {
          return StreamId{group, StreamKind::kSyncRequests};
        } else if constexpr (OneOf<T, SketchWanted, SyncSlice, SyncRefused>) {
          return StreamId{group, StreamKind::kSyncReplies};
        } else if constexpr (OneOf<T, ConflictPage>) {
          return StreamId{group, StreamKind::kConflicts};
        } else {
          return std::nullopt;
        }
      },
      message.body);
}

class Sender : public virtual PeerStreams {
 public:
  // Best effort, in order within one stream and connection; never blocks, never reports loss.
  virtual void send(MemberId to, Message message) = 0;
};

}  // namespace capstan::ap
