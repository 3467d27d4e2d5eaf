// net/peer/copy_server.cc describes the frames.
#include "net/peer/copy_receiver.h"

#include "core/util/coding.h"
#include "core/util/limits.h"

namespace capstan::net {

Result<std::optional<std::string>> CopyReceiver::on_frame(const Frame& frame, Micros own_delay) {
  if (frame.kind == FrameKind::kCopy) {
    if (id_ == 0) return std::string(frame.payload);
    return on_part(frame.payload);
  }
  if (frame.kind == FrameKind::kFragment) {
    const auto message = fragments_.on_fragment(frame.payload);
    if (!message) return std::unexpected(message.error());
    if (const std::optional<Channel::Message>& part = *message) return on_part(part->payload);
  }
  if (frame.kind == FrameKind::kPing) {
    std::string pong;
    put_u64(pong, Reader(frame.payload).u64());
    put_u64(pong, static_cast<std::uint64_t>(own_delay));
    reply_(FrameKind::kPong, std::move(pong));
  }
  return std::nullopt;
}

Result<std::optional<std::string>> CopyReceiver::on_part(ByteView part) {
  Reader in(part);
  const std::uint8_t ends_piece = in.u8();
  if (!in.ok() || ends_piece > 1) return fail(ErrorCode::kMalformed, "snapshot: invalid part");
  if (piece_.size() + in.left() > kFrameBytesMax) {
    return fail(ErrorCode::kTooLarge, "snapshot: a piece exceeds the size limit");
  }
  piece_.append(in.raw(in.left()));
  std::string confirmation;
  put_varint(confirmation, ++parts_);
  reply_(FrameKind::kCopy, std::move(confirmation));
  if (ends_piece == 0) return std::nullopt;
  return std::exchange(piece_, {});
}

}  // namespace capstan::net
