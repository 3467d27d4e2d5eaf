// The lines of CLIENT LIST, and the filters of CLIENT LIST and CLIENT KILL.
#pragma once

#include <cstddef>
#include <cstdint>
#include <expected>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "core/util/time.h"
#include "net/resp/resp_commands.h"

namespace capstan::net {

struct ClientInfo {
  std::int64_t id = 0;
  std::string_view address, name, user, command, library, library_version;
  Micros age = 0, idle = 0;
  std::size_t database = 0, channels = 0, patterns = 0, shard_channels = 0;
  std::size_t input_bytes = 0, argument_bytes = 0, output_bytes = 0, total_bytes = 0;
  std::int64_t queued = -1;  // commands after MULTI
  int protocol = 2;
  bool blocked = false, fails_over = false;

  bool is_subscribed() const { return channels + patterns + shard_channels > 0; }
  std::string line() const;
};

// It holds views of the arguments.
class ClientFilter {
 public:
  static std::expected<ClientFilter, std::string> of_list(const RespArgs& args);
  static std::expected<ClientFilter, std::string> of_kill(const RespArgs& args);

  bool selects(const ClientInfo& client, bool is_caller) const;

 private:
  // Returns an error, or nothing.
  std::string add(ByteView option, ByteView value);

  std::set<std::int64_t> ids_;
  std::optional<ByteView> address_, user_, type_;
  bool skips_caller_ = false;
};

}  // namespace capstan::net
