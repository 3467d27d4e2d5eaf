#include "cp/state/access.h"

#include <variant>

namespace capstan::cp {
namespace {

class CommandCheck : public AccessCheck {
 public:
  using AccessCheck::AccessCheck;
  using AccessCheck::operator();
  Denied operator()(const PutView& r) const { return put(r.key, r.prev_kv, r.lease); }
  Denied operator()(const LeaseTime&) const { return std::nullopt; }
  Denied operator()(const LayoutUpgrade&) const { return std::nullopt; }
  // The state machine checks each of its writes.
  Denied operator()(const WriteBatch&) const { return std::nullopt; }
  Denied operator()(const WallTime&) const { return std::nullopt; }
  Denied operator()(const LeaseExpiry&) const { return std::nullopt; }
};

template <class Body>
std::optional<Refusal> check(const Auth& auth, const Mvcc& mvcc,
                             const std::optional<Principal>& who, const Body& body,
                             ClusterVersion rules) {
  if (!auth.enabled()) return std::nullopt;
  const KeysOfLease keys_of = [&mvcc](std::int64_t lease) { return mvcc.keys_of(lease); };
  return std::visit(CommandCheck(auth, keys_of, who, rules), body);
}

}  // namespace

std::optional<Refusal> access_refusal(const Auth& auth, const Mvcc& mvcc, const Command& command) {
  return check(auth, mvcc, command.who, command.body, log_access_rules(mvcc));
}

std::optional<Refusal> access_refusal(const Auth& auth, const Mvcc& mvcc,
                                      const std::optional<Principal>& who,
                                      const RequestBody& body) {
  return check(auth, mvcc, who, body, ClusterVersion::kNewest);
}

}  // namespace capstan::cp
