#include "lab/run/sent_requests.h"

#include <variant>
#include <vector>

#include "core/util/escape.h"
#include "node/config/terminal.h"

namespace capstan::lab {
namespace {

std::string shown_word(const std::string& word) {
  constexpr std::size_t kBytesMax = 40;
  return escape_controls(word.size() <= kBytesMax ? word : word.substr(0, kBytesMax) + "...");
}

std::string command_text(const RequestOp& op) {
  if (const auto* get = std::get_if<RangeRequest>(&op.op))
    return (get->range.end.empty() ? "get " : "scan from ") + shown_word(get->range.key);
  if (const auto* put = std::get_if<PutRequest>(&op.op))
    return "put " + shown_word(put->key) + ' ' + shown_word(put->value);
  if (const auto* erase = std::get_if<DeleteRangeRequest>(&op.op))
    return "delete " + shown_word(erase->range.key);
  return node::separated_by(" ", std::get<DataRequest>(op.op).args, shown_word);
}

// It is empty for nil, 0 and an empty collection.
std::string data_text(const ResponseOp& response) {
  if (const auto* range = std::get_if<RangeResult>(&response.result)) {
    if (range->kvs.size() > 1) return std::to_string(range->kvs.size()) + " keys";
    return range->kvs.empty() ? "" : '"' + shown_word(range->kvs.front().value) + '"';
  }
  if (const auto* erased = std::get_if<DeleteRangeResult>(&response.result))
    return erased->prevs.empty() ? "" : "deleted";
  const auto* data = std::get_if<DataResult>(&response.result);
  if (data == nullptr) return "OK";
  if (const auto* number = std::get_if<std::int64_t>(&data->value))
    return *number == 0 ? "" : std::to_string(*number);
  if (const auto* text = std::get_if<std::string>(&data->value))
    return '"' + shown_word(*text) + '"';
  if (const auto* items = std::get_if<std::vector<DataResult>>(&data->value))
    return items->empty() ? "" : std::to_string(items->size()) + " items";
  if (const auto* error = std::get_if<DataError>(&data->value)) return shown_word(error->text);
  return data->value.index() == 0 ? "" : "OK";
}

}  // namespace

std::string request_text(const TxnRequest& txn) {
  return node::separated_by(", ", txn.success, command_text);
}

KeyAccess access_of(const Operation& entry) {
  return {entry.key, entry.kind, false, entry.kind == OpKind::kQuery ? entry.value : ""};
}

void record_reply(const ClientReply& reply, Micros now, SentRequest& request) {
  SentRequest::Attempt& attempt = request.attempts.back();
  attempt.end = now;
  if (!reply.acknowledged()) {
    attempt.failure = reply.reason == Reason::kNone
                          ? "unknown: no reply"
                          : std::string(capstan::to_text(reply.outcome)) + ": " +
                                std::string(capstan::to_text(reply.reason));
  } else if (!reply.details->txn.succeeded) {
    attempt.failure = "failed: a key changed after it was read";
  } else {
    request.reply = node::separated_by(", ", reply.details->txn.responses, [&](const auto& one) {
      const std::string text = data_text(one);
      request.found_data = request.found_data || !text.empty();
      return text.empty() ? "nothing" : text;
    });
  }
}

}  // namespace capstan::lab
