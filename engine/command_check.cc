#include "engine/command_check.h"

#include <algorithm>
#include <string>

#include "datatypes/data_command.h"
#include "engine/access.h"
#include "engine/request_check.h"
#include "engine/request_cost.h"

namespace capstan {

bool is_batchable(const DataCommand& command) {
  return command.first_key == 1 && command.run != nullptr &&
         (command.kind == DataCommand::Kind::kReads || command.cost.of_data != nullptr);
}

bool has_batch_form(int last_key, std::size_t arguments) {
  return last_key == 1 ? arguments <= kShortArgumentsMax : arguments == 2;
}

std::optional<std::size_t> CommandCheck::accept(const BorrowedCommand& command,
                                                DataRequest& data) const {
  using enum BorrowedCommand::Kind;
  CAPSTAN_ASSERT((command.kind == kData) == (command.data != nullptr));
  const KeyspaceRules& rules = catalog_.rules();
  std::size_t bytes = 0;
  for (const ByteView argument : command.args) bytes += argument.size();
  if (bytes > std::min<std::size_t>(kCommandBytesMax, limits_.request_bytes) ||
      (!rules.only_own() && &rules.of(command.key()) != &rule_)) {
    return std::nullopt;
  }
  std::optional<KeyType> type;
  if (command.kind == kPut) type = KeyType::kString;
  if (command.kind == kData) {
    if (command.data->since > version_ ||
        !has_batch_form(command.data->last_key, command.args.size())) {
      return std::nullopt;
    }
    data.args.resize(command.args.size());
    if (data.args[0] != command.data->name) data.args[0] = command.data->name;
    std::ranges::copy(command.args.subspan(1), data.args.begin() + 1);
    type = command.data->writes;
  }
  if (command.kind == kData ? check_command(data) : check_key(command.key())) return std::nullopt;
  if (type && !rule_.accepts(*type)) return std::nullopt;
  if (catalog_.users().enabled() && !is_permitted(command, data)) return std::nullopt;
  return bytes;
}

bool CommandCheck::is_permitted(const BorrowedCommand& command, const DataRequest& data) const {
  const Auth& users = catalog_.users();
  if (command.data != nullptr) return !AccessCheck(users, nullptr, caller_)(data);
  const KeyRange key{std::string(command.key()), {}};
  return !(command.kind == BorrowedCommand::Kind::kPut ? users.must_write(caller_, key)
                                                       : users.must_read(caller_, key));
}

}  // namespace capstan
