// Joins the pieces of one import at a time into chunks (ap/engine/import_source.h).
//
// Invariant: a refused piece changes nothing, so its client may repeat it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/util/limits.h"

namespace capstan::ap {

inline Refusal import_refusal(Reason reason, const std::string& cause) {
  return {reason, "refused: " + cause + " Not applied."};
}
inline Refusal import_malformed() {
  return import_refusal(Reason::kInvalid, "a chunk of the import is malformed.");
}
inline Refusal import_interrupted() {
  return import_refusal(Reason::kRecovering,
                        "a restart, a pause or another import has interrupted this import. Run it "
                        "again.");
}
inline Refusal import_needs_upgrade() {
  return import_refusal(Reason::kNotSupported,
                        "importing conflicts needs cluster version 4. Upgrade all members.");
}

class ImportChunks {
 public:
  // Passes a complete chunk to `take`, which returns an optional refusal.
  std::optional<Refusal> add(const ImportRequest& piece, const auto& take) {
    const bool continues = piece.number != 0;
    if (continues && (piece.session.value != session_ || piece.number != next_number_)) {
      return import_interrupted();
    }
    std::string chunk = continues ? chunk_ + piece.bytes : piece.bytes;
    if (chunk.size() > kFrameBytesMax) {
      return import_refusal(Reason::kTooLarge, "a chunk of the import exceeds 16 MiB.");
    }
    if (piece.ends_chunk) {
      if (std::optional<Refusal> why = take(std::exchange(chunk, {}))) return why;
    }
    session_ = piece.session.value;
    next_number_ = piece.number + 1;
    chunk_.swap(chunk);
    return std::nullopt;
  }

 private:
  std::uint64_t session_ = 0, next_number_ = 0;
  std::string chunk_;
};

}  // namespace capstan::ap
