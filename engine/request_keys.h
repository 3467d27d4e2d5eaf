// Visits the keys and key ranges that a request names, in both branches of a transaction.
#pragma once

#include <string>
#include <type_traits>
#include <variant>

#include "core/api/key_range.h"
#include "core/api/request.h"
#include "datatypes/data_command.h"
#include "engine/router.h"

namespace capstan {

// Calls `visit(const KeyBounds&)` for each. `request` is any request type or operation.
template <class Body, class Visit>
void each_named_range(const Body& request, const Visit& visit) {
  const auto visit_key = [&](ByteView key) { visit(KeyBounds(KeyRange{std::string(key), {}})); };
  if constexpr (requires { request.valueless_by_exception(); }) {
    std::visit([&](const auto& one) { each_named_range(one, visit); }, request);
  } else if constexpr (std::is_same_v<Body, TxnRequest>) {
    for (const Compare& compare : request.compare) each_named_range(compare, visit);
    for (const RequestOp& op : request.success) each_named_range(op.op, visit);
    for (const RequestOp& op : request.failure) each_named_range(op.op, visit);
  } else if constexpr (std::is_same_v<Body, DataRequest>) {
    const DataCommand* command = command_of(request);
    if (command == nullptr) return;
    if (command->first_key == 0) return visit(KeyBounds(listed_range(request)));
    command->each_key(request.args, visit_key);
  } else if constexpr (requires { request.range; }) {
    visit(KeyBounds(request.range));
  } else if constexpr (requires { request.key; }) {
    visit_key(request.key);
  }
}

// Whether the request names keys, and all of them are in keyspaces that evict. A script stays in
// the keyspace of its first key, or in the default keyspace.
template <class Body>
bool stays_in_evicting_keyspaces(const KeyspaceRules& rules, const Body& body) {
  bool has_keys = false, all_evict = true;
  each_named_range(body, [&](const KeyBounds& keys) {
    has_keys = true;
    all_evict = all_evict && rules.of(keys.from).options.evicts();
  });
  if (has_keys) return all_evict;
  return std::holds_alternative<TxnRequest>(body) && rules.own().options.evicts();
}

}  // namespace capstan
