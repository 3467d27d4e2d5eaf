// The router: from a request to the keyspaces its keys lie in. Pure functions of the rules.
//
// Whoever takes a request asks where it goes; the log of the CP keys asks once more where it
// applies one, since the rules may have changed on the way.
#pragma once

#include <algorithm>
#include <optional>
#include <vector>

#include "core/api/keyspace.h"
#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/util/overloaded.h"
#include "datatypes/data_command.h"

namespace capstan {

// A range, cut where its keys change hands; in order, each part as long as it can be.
struct RangePart {
  KeyRange range;
  const KeyspaceRule* rule;  // the first, where several share a group
};
std::vector<RangePart> parts_of(const KeyspaceRules& rules, const KeyRange& range);
// The keys of `range` that a watch reports.
std::vector<KeyRange> watched_ranges(const KeyRange& range, bool skips_databases);
// The keys that fall under a rule, and not under a longer one within it; in order.
std::vector<KeyRange> ranges_of(const KeyspaceRules& rules, const KeyspaceRule& rule);

// The range of LIST or FLUSH, the commands of datatypes/data_command.h that name no key.
KeyRange listed_range(const DataRequest& list);

// Collects whom the keys of a request belong to. A visitor of RequestBody, and of whatever else has
// a `key` or a `range`.
class Touched {
 public:
  explicit Touched(const KeyspaceRules& rules) : rules_(rules) {}

  template <class Request>
  void operator()(const Request& request) {
    if constexpr (requires { request.range; }) {
      if (request.range.end.empty()) return meet(rules_.of(request.range.key));
      for (const RangePart& part : parts_of(rules_, request.range)) meet(*part.rule);
    } else if constexpr (requires { request.key; }) {
      meet(rules_.of(request.key));
    }
  }
  void operator()(const TxnRequest& txn) {
    for (const Compare& compare : txn.compare) (*this)(compare);
    for (const auto* branch : {&txn.success, &txn.failure}) {
      for (const RequestOp& op : *branch) std::visit(*this, op.op);
    }
  }
  void operator()(const DataRequest& data) {
    const DataCommand* command = command_of(data);
    if (command == nullptr) return;
    if (command->first_key == 0) return (*this)(RangeRequest{.range = listed_range(data)});
    command->each_key(data.args, [&](const std::string& key) {
      // Background expiry also names retired collections.
      meet(is_client_collection(key) ? rules_.of(collection_of(key).key) : rules_.of(key));
    });
  }

  // The first rule met; null: it names no key.
  const KeyspaceRule* rule() const { return rule_; }
  // One of another group than that; null: all are of one.
  const KeyspaceRule* other() const { return other_; }
  // The latest epoch of all of them.
  Epoch latest() const { return latest_; }
  // Does any of them take some types only?
  bool minds_types() const { return minds_types_; }

 private:
  void meet(const KeyspaceRule& rule) {
    if (rule_ == nullptr) rule_ = &rule;
    latest_ = std::max(latest_, rule.epoch);
    minds_types_ = minds_types_ || rule.takes().any();
    if (other_ == nullptr && rule.group() != rule_->group()) other_ = &rule;
  }

  const KeyspaceRules& rules_;
  const KeyspaceRule* rule_ = nullptr;
  const KeyspaceRule* other_ = nullptr;
  Epoch latest_;
  bool minds_types_ = false;
};

// Would it write what its keyspace does not take?
std::optional<Refusal> refuse_type(const KeyspaceRules& rules, const RequestBody& body);

}  // namespace capstan
