#include "net/resp/resp_absent.h"

#include <algorithm>
#include <array>

#include "net/resp/resp_commands.h"

namespace capstan::net {
namespace {

constexpr std::string_view kFunctions = "ERR refused: functions are not supported. Use EVAL";
constexpr std::string_view kUsers =
    "ERR refused: ACL is not supported. All protocols share the etcd users and roles. Manage them "
    "with capstan user, capstan role or etcdctl";
constexpr std::string_view kJson =
    "ERR refused: this JSON command is not supported. Use JSON.SET to replace a string or array, "
    "JSON.NUMINCRBY to increment a number, or JSON.MERGE to update several fields";

struct Absent {
  std::string_view name, why;
};
constexpr auto kAbsent = std::to_array<Absent>({
    {"acl", kUsers},           {"fcall", kFunctions},     {"fcall_ro", kFunctions},
    {"function", kFunctions},  {"json.arrappend", kJson}, {"json.arrindex", kJson},
    {"json.arrinsert", kJson}, {"json.arrlen", kJson},    {"json.arrpop", kJson},
    {"json.arrtrim", kJson},   {"json.mset", kJson},      {"json.nummultby", kJson},
    {"json.resp", kJson},      {"json.strappend", kJson}, {"json.strlen", kJson},
    {"json.toggle", kJson},
});

}  // namespace

std::string_view why_absent(ByteView name) {
  const auto at =
      std::ranges::find_if(kAbsent, [&](const Absent& one) { return is_word(name, one.name); });
  return at == kAbsent.end() ? std::string_view() : at->why;
}

}  // namespace capstan::net
