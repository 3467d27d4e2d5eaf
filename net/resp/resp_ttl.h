// The Redis commands on TTLs, and SET with options. A client gives seconds, milliseconds or a Unix
// time, and the data commands (datatypes/data_expiry.h) take milliseconds.
#pragma once

#include <expected>
#include <string>

#include "net/resp/resp_commands.h"

namespace capstan::net {

// A data command. Its arguments refer to the client's and to `ms`, so it cannot be copied.
struct TtlWrite {
  TtlWrite() = default;
  TtlWrite(const TtlWrite&) = delete;
  TtlWrite& operator=(const TtlWrite&) = delete;

  RespArgs args;
  std::string ms;
};

// `name` is that of the command's row. The command must be a write.
std::expected<void, PlanError> translate_ttl_write(ByteView name, const RespArgs& args,
                                                   TtlWrite& out);

Planned plan_moment(const RespArgs& args);

}  // namespace capstan::net
