#include "net/peer/codec_ap.h"

#include <cstdint>
#include <cstring>
#include <vector>

#include "net/peer/codec_compat.h"

#include <capnp/message.h>
#include <capnp/serialize.h>
#include <kj/exception.h>

#include "ap.capnp.h"
#include "ap/wire/packed.h"
#include "core/util/limits.h"

namespace capstan::net {
namespace {

// A message is read once and is flat: more words than the frame has, or deeper nesting, is an
// attack.
capnp::ReaderOptions reader_options() {
  capnp::ReaderOptions options;
  options.traversalLimitInWords = kFrameBytesMax / sizeof(capnp::word) + 64;
  options.nestingLimit = 4;
  return options;
}

template <class Body>
ap::Body still_packed(SharedBytes bytes) {
  Body body;
  body.packed = std::move(bytes);
  return body;
}

Result<ap::Body> unpack_body(ap::Kind kind, SharedBytes bytes, std::size_t unpacked_max) {
  if (bytes->size() > unpacked_max) {
    if (kind == ap::Kind::kDelta) return still_packed<ap::Delta>(std::move(bytes));
    if (kind == ap::Kind::kSyncSlice) return still_packed<ap::SyncSlice>(std::move(bytes));
  }
  return ap::unpack(kind, std::move(bytes));
}

Result<ap::Message> read(kj::ArrayPtr<const capnp::word> words, std::size_t unpacked_max) {
  try {
    capnp::FlatArrayMessageReader reader(words, reader_options());
    const auto root = reader.getRoot<schema::ApMessage>();
    const auto body = root.getBody();
    if (root.getKind() > UINT8_MAX)
      return fail(ErrorCode::kMalformed, "ap message: invalid message type");
    Result<ap::Body> unpacked = unpack_body(
        static_cast<ap::Kind>(root.getKind()),
        shared_bytes(std::string(reinterpret_cast<const char*>(body.begin()), body.size())),
        unpacked_max);
    if (!unpacked) return std::unexpected(unpacked.error());
    return ap::Message{Epoch{root.getEpoch()}, std::move(*unpacked)};
  } catch (const kj::Exception& e) {  // truncated or hostile; it validates on access
    return fail(ErrorCode::kMalformed, e.getDescription().cStr());
  }
}

Result<ap::Message> read_frame(ByteView frame, std::size_t unpacked_max) {
  if (frame.size() % sizeof(capnp::word) != 0 || frame.size() > kFrameBytesMax) {
    return fail(ErrorCode::kMalformed, "ap frame: size is not word-aligned or exceeds the limit");
  }
  const std::size_t count = frame.size() / sizeof(capnp::word);
  if (reinterpret_cast<std::uintptr_t>(frame.data()) % alignof(capnp::word) == 0) {
    return read(kj::arrayPtr(reinterpret_cast<const capnp::word*>(frame.data()), count),
                unpacked_max);
  }
  std::vector<capnp::word> aligned(count);
  std::memcpy(aligned.data(), frame.data(), frame.size());
  return read(kj::arrayPtr(aligned.data(), count), unpacked_max);
}

// Those of a delta or slice are there already, and shared.
SharedBytes packed_of(const ap::Body& body) {
  const auto* delta = std::get_if<ap::Delta>(&body);
  const auto* slice = std::get_if<ap::SyncSlice>(&body);
  if (delta != nullptr && delta->packed) return delta->packed;
  if (slice != nullptr && slice->packed) return slice->packed;
  return shared_bytes(ap::pack(body));
}

}  // namespace

// One segment in its flat form: its count less one, its size, then itself. Built in place, since a
// delta of a busy node has hundreds of KiB and goes to every peer.
std::string encode(const ap::Message& message) {
  constexpr std::size_t kEnvelopeWords = 4;  // root, epoch, kind, where the body is
  const SharedBytes packed = packed_of(message.body);
  const std::size_t words =
      kEnvelopeWords + (packed->size() + sizeof(capnp::word) - 1) / sizeof(capnp::word);
  const std::uint32_t head[2] = {0, static_cast<std::uint32_t>(words)};
  std::string out(sizeof head + words * sizeof(capnp::word), '\0');
  std::memcpy(out.data(), head, sizeof head);
  capnp::FlatMessageBuilder builder(
      kj::arrayPtr(reinterpret_cast<capnp::word*>(out.data() + sizeof head), words));
  auto root = builder.initRoot<schema::ApMessage>();
  root.setEpoch(message.epoch.value);
  root.setKind(static_cast<std::uint16_t>(ap::kind_of(message.body)));
  std::memcpy(root.initBody(static_cast<capnp::uint>(packed->size())).begin(), packed->data(),
              packed->size());
  builder.requireFilled();
  return out;
}

Result<ap::Message> decode_ap(ByteView frame) { return read_frame(frame, kFrameBytesMax); }

Result<ap::Message> decode_ap_for_engine(ByteView frame) {
  constexpr std::size_t kUnpackedBytesMax = std::size_t{64} << 10;
  return read_frame(frame, kUnpackedBytesMax);
}

}  // namespace capstan::net
