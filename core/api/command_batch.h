// Consecutive single-key commands of one connection. The node authenticates, routes and counts them
// together. Their arguments are views into the input buffer, and the protocol encodes each result
// directly into its output buffer.
//
// The node runs a prefix of the batch, and never delays or refuses a command in it. The protocol
// submits the first remaining command as a Request. A command has the same result in both forms.
//
// A prefix of CP writes is one proposal. Its commands get their results together.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>

#include "core/api/reply.h"
#include "core/util/types.h"

namespace capstan {

struct DataCommand;  // datatypes/data_command.h

struct BorrowedCommand {
  enum class Kind : std::uint8_t { kGet, kPut, kData };
  Kind kind = Kind::kGet;
  std::span<const ByteView> args = {};  // the name, the key, and the value or other arguments
  const DataCommand* data = nullptr;    // for kData; is_batchable() holds for it

  ByteView key() const { return args[1]; }
};

// A proposed command counts as kWrote.
enum class BatchEffect : std::uint8_t { kDeclined, kUnchanged, kWrote };

struct ProposedResult {
  DataResult value = {};                // empty for a put
  Revision revision = {};               // of the store after the command
  std::unique_ptr<Reply> failure = {};  // set if the outcome is `failed` or `unknown`
};
// `reply` has no body, and applies to the commands without a failure. The commands have consecutive
// write IDs, and `reply` has the last.
using ProposalAnswer = std::move_only_function<void(Reply&& reply, std::span<ProposedResult>)>;

class CommandBatch {
 public:
  virtual ~CommandBatch() = default;

  // The levels that the client has set for all commands.
  virtual Consistency consistency() const { return {}; }
  // Set if a linearizable read has succeeded on this node that began after all commands had
  // arrived. It is the monotonic time of that beginning. CP mode runs no reads without it.
  virtual std::optional<Micros> confirmed_at() const { return std::nullopt; }
  virtual bool begins_with_write() const = 0;
  // As in Request.
  virtual bool follows_write() const = 0;

  // Returns the first command without a result, or null at the end of the batch.
  virtual const BorrowedCommand* next() = 0;

  // One of these takes the result of that command. They must not call the node. The result of a
  // command that wrote must not reach the client before the answer of finish() confirms it.
  virtual void get_result(std::optional<ByteView> value) = 0;
  virtual void put_result() = 0;
  virtual void data_result(DataResult&& result, bool wrote) = 0;
  // Offers a string of the array that the command returns (datatypes/string_array.h). The protocol
  // takes all or none. It discards them if the command gets no result.
  virtual bool encode_string(ByteView /*text*/) { return false; }

  // The node calls this once if any command ran. `reply` has no body, and applies to the commands
  // that did not write. The returned answer is null unless a command wrote. It gets the outcome of
  // all those commands, with the ID of the last write.
  virtual Answer finish(const Reply& reply) = 0;

  // These replace the functions above for CP writes. The first passes over the command.
  virtual void defer_result() = 0;
  virtual ProposalAnswer finish_proposal() = 0;
};

}  // namespace capstan
