#include "node/server/request_history.h"

#include <algorithm>
#include <type_traits>
#include <variant>

#include "ap/engine/engine.h"
#include "ap/engine/mode_refusal.h"
#include "datatypes/script_call.h"
#include "engine/request_keys.h"
#include "engine/request_traits.h"
#include "net/service/json_text.h"

namespace capstan::node {
namespace {

// No text of a line needs escaping.
std::string history_field(std::string_view name, std::string_view text) {
  return text.empty() ? "" : ",\"" + std::string(name) + "\":\"" + std::string(text) + '"';
}

std::string history_position(Actor actor, Sequence sequence) {
  return std::to_string(actor.node.value) + ':' + std::to_string(actor.incarnation) + '=' +
         std::to_string(sequence.value);
}

bool suggests_no_change(const auto& result) {
  if (const auto* erased = std::get_if<DeleteRangeResult>(&result)) return erased->deleted == 0;
  const auto* txn = std::get_if<TxnResult>(&result);
  if (txn == nullptr) return std::holds_alternative<RangeResult>(result);
  for (const ResponseOp& response : txn->responses) {
    const auto* data = std::get_if<DataResult>(&response.result);
    if (data == nullptr) {
      if (!suggests_no_change(response.result)) return false;
    } else if (const auto* number = std::get_if<std::int64_t>(&data->value)) {
      if (*number != 0) return false;
    } else if (data->value.index() != 0 && !std::holds_alternative<DataError>(data->value)) {
      return false;
    }
  }
  return true;
}

}  // namespace

void RecordedRequest::add(const auto& operation, std::optional<bool> branch) {
  using Type = std::decay_t<decltype(operation)>;
  const auto add_keys = [&](std::string_view command, bool writes) {
    const std::size_t before = uses_.size();
    each_named_range(operation, [&](const KeyBounds& keys) {
      const std::string end = keys.to.empty() ? std::string(kElementArea) : keys.to;
      uses_.push_back({command, keys.from, keys.single ? "" : end, writes, branch});
    });
    if (uses_.size() == before) uses_.push_back({command, "", "", writes, branch});
  };
  if constexpr (std::is_same_v<Type, TxnRequest>) {
    for (const Compare& compare : operation.compare) add(compare, branch);
    for (const bool succeeds : {true, false}) {
      for (const RequestOp& inner : succeeds ? operation.success : operation.failure)
        std::visit([&](const auto& one) { add(one, branch.value_or(succeeds)); }, inner.op);
    }
  } else if constexpr (std::is_same_v<Type, DataRequest>) {
    const DataCommand* command = command_of(operation);
    if (command == nullptr) return;
    const std::size_t first = uses_.size();
    add_keys(is_script(*command) ? "eval" : command->name,
             command->kind != DataCommand::Kind::kReads);
    if (command->kind != DataCommand::Kind::kGathers) return;
    for (std::size_t i = first + 1; i < uses_.size(); ++i) uses_[i].writes = false;
  } else if constexpr (std::is_same_v<Type, Compare>) {
    add_keys("compare", false);
  } else if constexpr (std::is_same_v<Type, RangeRequest>) {
    add_keys("get", false);
  } else if constexpr (std::is_same_v<Type, PutRequest>) {
    add_keys("put", true);
  } else if constexpr (std::is_same_v<Type, DeleteRangeRequest>) {
    add_keys("del", true);
  } else if constexpr (std::is_same_v<Type, CompactRequest>) {
    add_keys("compact", true);
  }
}

std::optional<RecordedRequest> RecordedRequest::of(const RequestBody& body, Micros received) {
  RecordedRequest request;
  request.received_ = received;
  std::visit([&](const auto& one) { request.add(one, std::nullopt); }, body);
  if (is_lease_request(body)) request.uses_.push_back({"lease", "", "", is_write(body)});
  if (request.uses_.empty()) return std::nullopt;
  return request;
}

std::string RecordedRequest::line(const Reply& reply, Micros took,
                                  const ap::Engine* replica) const {
  const auto* txn = std::get_if<TxnResult>(&reply.body);
  const bool branch = txn == nullptr || txn->succeeded;
  std::string keys;
  bool writes = false;
  for (const KeyUse& use : uses_) {
    if (use.branch.value_or(branch) != branch) continue;
    writes = writes || use.writes;
    keys += std::string(keys.empty() ? "{" : ",{") +
            history_field("command", use.command).substr(1) +
            history_field("key", net::base64_encoded(use.key)) +
            history_field("end", net::base64_encoded(use.end)) +
            (use.writes ? ",\"writes\":true}" : "}");
  }
  const auto refusal =
      txn != nullptr && reply.mode == Mode::kAp ? ap::mode_refusal(*txn) : std::nullopt;
  const Outcome outcome = refusal ? Outcome::kFailed : reply.outcome;
  std::string text = "{\"at\":" + std::to_string(received_) + ",\"took\":" + std::to_string(took) +
                     history_field("outcome", capstan::to_text(outcome));
  std::string seen, wrote;
  if (outcome == Outcome::kFailed || outcome == Outcome::kUnknown) {
    text += history_field("reason", capstan::to_text(refusal ? refusal->reason : reply.reason));
  } else if (reply.mode == Mode::kCp) {
    seen = wrote = "log=" + std::to_string(reply.header.revision.value);
  } else if (replica != nullptr) {
    for (const VersionVector& all = replica->vector(); const auto& [actor, last] : all.entries())
      seen += (seen.empty() ? "" : " ") + history_position(actor, last);
    if (seen.empty()) seen = "none=0";
    if (reply.write_id) wrote = history_position(reply.write_id.actor, reply.write_id.sequence);
  }
  text += history_field("seen", seen) + history_field("wrote", writes ? wrote : "");
  if (writes && suggests_no_change(reply.body)) text += ",\"idle\":true";
  return text + ",\"keys\":[" + keys + "]}\n";
}

}  // namespace capstan::node
