// The words of Maelstrom, Jepsen's workbench: one JSON object a line, between a node and the
// clients and other nodes that it knows through Maelstrom's network alone.
//
//   a line ─► understand() ─┬─► MaelstromInit   who we are, and with whom
//                           ├─► MaelstromFrame  a message of another member's machine
//                           ├─► MaelstromAsk    a request for ours, and the line its reply becomes
//                           └─► a line          needs no machine
//
//   lin-kv, txn-rw-register, txn-list-append    CP: registers and lists, in one order of all writes
//   g-set, broadcast                            AP: a set, to which both sides of a cut may add
//   g-counter, pn-counter                       AP: a number, for which all that was added counts
//
// An answer is as definite as ours: of `failed` Maelstrom is told that it did not happen, of
// `unknown` that it may have.
//
// Source  doc/protocol.md and doc/workloads.md of github.com/jepsen-io/maelstrom
#pragma once

#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/util/types.h"

namespace capstan::lab {

struct MaelstromWorkload {
  std::string_view name;
  Mode mode;  // that can keep what it asks for
};
std::span<const MaelstromWorkload> maelstrom_workloads();

struct MaelstromInit {
  std::string self;
  std::vector<std::string> nodes;  // itself included
  std::string answer;
};
struct MaelstromFrame {
  std::string from;
  std::string bytes;  // empty: only a sign of life
};
struct MaelstromAsk {
  Request request;
  std::function<std::string(const Reply&)> answer;
};

// monostate: no message of the protocol.
using MaelstromHeard =
    std::variant<std::monostate, MaelstromInit, MaelstromFrame, MaelstromAsk, std::string>;
// Lines come without their newline and are given with it. What `workload` does not have is answered
// as not supported.
MaelstromHeard understand(std::string_view workload, std::string_view line);

// The line that takes `bytes` to another member.
std::string maelstrom_frame(const std::string& from, const std::string& to, ByteView bytes);

}  // namespace capstan::lab
