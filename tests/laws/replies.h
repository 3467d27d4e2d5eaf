// Replies as lines of text, without the parts that are local to a node by contract.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/api/reply.h"
#include "tests/laws/commands.h"

namespace capstan::laws {

struct Response {
  std::string command;                  // its name
  std::vector<std::string> lines = {};  // empty: there was no reply

  // The client may rely on the request not having been applied.
  bool is_refusal() const;
  // A remaining TTL may differ by a few seconds.
  bool matches(const Response& other) const;
  std::string text() const;
};
using Responses = std::vector<Response>;

// `bytes` are the RESP replies to the command and its wrapper.
Response redis_response(const Command& command, const std::string& bytes);
// The text omits revisions and versions, and all leases other than `lease`.
Response etcd_response(const Command& command, const Reply& reply, std::int64_t lease);

// Empty if the responses match, and otherwise the first pair that differs.
std::string difference(const Responses& expected, const Responses& actual);

}  // namespace capstan::laws
