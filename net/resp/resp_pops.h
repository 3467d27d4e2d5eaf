// Translates the pops of lists and sorted sets into data commands, and their results into replies.
// The plan of a blocking pop does not block, which is its behaviour inside MULTI.
#pragma once

#include <cstdint>
#include <expected>
#include <span>
#include <string>
#include <vector>

#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/util/time.h"
#include "net/resp/resp_commands.h"

namespace capstan::net {

// A command that takes elements from the first of its keys that has any.
struct PopCommand {
  enum class Format : std::uint8_t {
    kElement,  // BLMOVE: element
    kFlat,     // BLPOP: [key, element]; BZPOPMIN: [key, member, score]
    kNested,   // LMPOP: [key, [element...]]; ZMPOP: [key, [[member, score]...]]
    kStreams,  // XREAD and XREADGROUP, which read all keys; `after_keys` has an ID for each
  };

  // The data command is `before_keys`, any of `keys`, and `after_keys`.
  std::vector<std::string> before_keys, keys, after_keys;
  bool sorted_set = false;
  Format format = Format::kFlat;
  Micros timeout = 0;  // 0: none
  bool waits = true;   // false for a stream read without BLOCK

  // The key that receives the element, or null.
  const std::string* destination() const {
    return format == Format::kElement ? &after_keys.front() : nullptr;
  }
  // The consumer group of XREADGROUP, or null.
  const std::string* group() const {
    return before_keys.front() == "xreadgroup" ? &before_keys[2] : nullptr;
  }
  RequestOp pop_from(std::span<const std::string> sources) const;
  // LLEN or ZCARD.
  RequestOp size_of(const std::string& key) const;
  // Pops from all keys. Its result is nil if all are empty.
  TxnRequest request() const;
  // False if the data stays on the server, as with BLMOVE and streams.
  bool removes() const { return format == Format::kFlat || format == Format::kNested; }
  // Makes a command that removes list elements keep them pending (datatypes/redelivery.h).
  void enable_redelivery(Micros after);
  bool redelivers() const { return before_keys.front() == "redelivery.pop"; }
  // The write that puts the elements of a result back, if it has any. Requires removes().
  std::optional<DataRequest> undo(const DataResult& result) const;
  void write_reply(RespWriter& out, const DataResult& result) const;
};

std::span<const RespCommand> pop_commands();
bool is_blocking(const RespCommand& command);
// Requires a blocking command, LMPOP or ZMPOP, with a valid number of arguments.
std::expected<PopCommand, std::string> parse_pop(const RespArgs& args);

}  // namespace capstan::net
