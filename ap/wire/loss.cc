#include "ap/wire/loss.h"

#include <utility>

#include "ap/wire/packed_parts.h"
#include "core/util/fields.h"
#include "core/util/limits.h"

namespace capstan::ap {
namespace {

void loss_fields(auto io, Like<Loss> auto& loss) {
  io.custom(loss.key, put_bytes, read_key);
  for (auto* side : {&loss.loser, &loss.winner}) {
    io.u64(side->tag.stamp, kStampMax - 1);
    write_id_fields(io, side->tag.dot);
    io.flags(side->deletes);
    io.bytes(side->value);
    io.bytes(side->member);
  }
  io.varint(loss.expires_ms, INT64_MAX);
  io.require(bool(loss.loser.tag.dot));
}

}  // namespace

bool LossBatch::add(Loss& loss) {
  bytes_ += loss.bytes() + Loss::kFixedBytes;
  if (!entries.empty() && bytes_ > kEntryBytesMax) return false;
  // Two values of the largest size exceed a frame. The winner is in the data.
  if (loss.bytes() > kInputLimitsMax.request_bytes &&
      loss.winner.value.size() > Loss::kFixedBytes) {
    loss.winner.value = "(" + std::to_string(loss.winner.value.size()) + " bytes)";
  }
  entries.push_back(std::move(loss));
  return true;
}

void put_loss(std::string& out, const Loss& loss) { loss_fields(Fields(out), loss); }

Loss read_loss(Reader& in) {
  Loss loss;
  loss_fields(Fields(in), loss);
  return loss;
}

std::string pack_losses(const std::vector<Loss>& losses) {
  std::string out;
  for (const Loss& loss : losses) put_loss(out, loss);
  return out;
}

std::optional<std::vector<Loss>> unpack_losses(ByteView bytes) {
  std::vector<Loss> losses;
  Reader in(bytes);
  while (in.ok() && !in.done()) losses.push_back(read_loss(in));
  return in.ok() ? std::optional(std::move(losses)) : std::nullopt;
}

}  // namespace capstan::ap
