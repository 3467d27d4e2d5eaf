// The words of /api/v1 for what is a number in core/api/request.h, in the order of the numbers. For
// net/json_*.cc only.
#pragma once

#include <array>
#include <string_view>

namespace capstan::net {

inline constexpr std::array<std::string_view, 3> kOrders{"none", "ascend", "descend"};
inline constexpr std::array<std::string_view, 5> kSorts{"key", "version", "create", "mod", "value"};
inline constexpr std::array<std::string_view, 4> kResults{"=", ">", "<", "!="};
inline constexpr std::array<std::string_view, 3> kActions{"list", "raise", "clear"};
inline constexpr std::array<std::string_view, 4> kMemberOps{"member_add", "member_remove",
                                                            "member_update", "member_promote"};
inline constexpr std::array<std::string_view, 9> kKeyspaceOps{
    "keyspace_create",      "keyspace_drop",          "keyspace_switch",       "keyspaces",
    "keyspace_orphans",     "keyspace_merge_orphans", "keyspace_drop_orphans", "keyspace_obstacles",
    "keyspace_certificates"};

inline constexpr std::array<std::string_view, 16> kAuthOps{
    "auth_enable", "auth_disable", "user_add",    "user_delete", "user_password", "user_grant",
    "user_revoke", "role_add",     "role_delete", "role_grant",  "role_revoke",   "auth_status",
    "user_get",    "user_list",    "role_get",    "role_list"};
inline constexpr std::array<std::string_view, 3> kAlarms{"none", "NOSPACE", "CORRUPT"};
inline constexpr std::array<std::string_view, 5> kTargets{"version", "create", "mod", "value",
                                                          "lease"};

}  // namespace capstan::net
