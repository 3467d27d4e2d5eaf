// An entry of the conflict log, and the encoding in which it leaves its store (cluster version 4).
//
//   loss = b row, side of the loser, side of the winner, v deadline
//   side = u64 HLC, u64 node ID, v incarnation, v sequence, u8 deletes, b value, b member name
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/util/coding.h"
#include "crdt/cell.h"

namespace capstan::ap {

struct Loss {
  struct Side {
    LwwTag tag = {};  // an increment has no timestamp, and a winner may have no dot
    bool deletes = false;
    std::string value = {};
    std::string member = {};  // the name in its write ID; empty if the store must know it
    friend bool operator==(const Side&, const Side&) = default;
  };
  std::string key;
  Side loser = {}, winner = {};
  std::int64_t expires_ms = 0;  // the deadline of a lost string, or 0
  bool bodies_kept = true;      // only such entries leave their store
  friend bool operator==(const Loss&, const Loss&) = default;

  static constexpr std::size_t kFixedBytes = 128;  // about what an encoding adds to bytes()
  std::size_t bytes() const { return key.size() + loser.value.size() + winner.value.size(); }
};

// The value of a winner without a dot can name the cause instead.
inline constexpr ByteView kMisroutedWrite = "(misrouted write)";
inline constexpr ByteView kMisroutedIncrement = "(misrouted increment)";
inline constexpr ByteView kPartlyApplied = "(a part of this amount is applied)";
inline constexpr ByteView kListEdit = "(an edit inside a list that has moved)";
inline constexpr ByteView kExpiredWinner = "(expired)";  // this winner also counts as a delete
inline constexpr ByteView kMissedRenewal = "(renewed, but the cluster no longer had the key)";
inline constexpr ByteView kRenewedAmount = "(renewed, but the cluster no longer had this amount)";

// A batch of entries fits into a peer message and a Raft entry.
class LossBatch {
 public:
  // Returns false and leaves `loss` unchanged if the batch is full. The first entry always fits.
  bool add(Loss& loss);
  std::vector<Loss> entries;

 private:
  std::size_t bytes_ = 0;
};

void put_loss(std::string& out, const Loss& loss);
Loss read_loss(Reader& in);
std::string pack_losses(const std::vector<Loss>& losses);
std::optional<std::vector<Loss>> unpack_losses(ByteView bytes);

}  // namespace capstan::ap
