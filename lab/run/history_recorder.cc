#include "lab/run/history_recorder.h"

#include <algorithm>
#include <cstdint>
#include <variant>

#include "ap/engine/sessions.h"
#include "core/util/check.h"
#include "datatypes/data_command.h"
#include "lab/check/additions.h"
#include "lab/check/positions.h"

namespace capstan::lab {

std::size_t HistoryRecorder::begin(Operation op) {
  history_.push_back(std::move(op));
  return history_.size() - 1;
}

void HistoryRecorder::end(std::size_t index, const ClientReply& reply, Micros now) {
  Operation& op = history_[index];
  CAPSTAN_ASSERT(op.end == Operation::kNever);
  op.end = now;
  op.outcome = reply.outcome;
  op.reason = reply.reason;
  op.revision = static_cast<std::uint64_t>(reply.revision);
  if (op.is_write()) op.write_id = reply.write_id;
  if (!reply.details || !reply.acknowledged()) return;
  if (reply.mode == Mode::kCp) {
    op.seen = std::string(kLogWriter) + '=' + std::to_string(op.revision);
    if (op.is_write()) op.wrote = op.seen;
    return;
  }
  ap_epoch_ = reply.details->epoch;
  op.seen = reply.details->token;
  if (op.write_id.empty()) return;
  const std::string writer = op.write_id.substr(0, op.write_id.rfind(':'));
  const auto incarnation =
      static_cast<Incarnation>(number_in(writer.substr(writer.rfind(':') + 1)));
  writers_[{reply.details->disk, incarnation}] = writer;
  op.wrote = writer + '=' + op.write_id.substr(writer.size() + 1);
}

HistoryRecorder::Entries HistoryRecorder::begin(const Operation& common, const TxnRequest& txn) {
  Entries entries;
  for (std::size_t i = 0; i < txn.success.size(); ++i) {
    const auto add = [&](OpKind kind, const std::string& key, std::string value = {}) {
      entries.emplace_back(begin(common), i);
      Operation& op = history_.back();
      op.kind = kind;
      op.key = key;
      op.value = std::move(value);
    };
    const auto& request = txn.success[i].op;
    if (const auto* get = std::get_if<RangeRequest>(&request)) {
      add(get->range.end.empty() ? OpKind::kGet : OpKind::kQuery, get->range.key, get->range.end);
    } else if (const auto* put = std::get_if<PutRequest>(&request)) {
      add(OpKind::kPut, put->key, abbreviate(put->value));
    } else if (const auto* erase = std::get_if<DeleteRangeRequest>(&request)) {
      add(OpKind::kDelete, erase->range.key);
    } else {
      const auto& data = std::get<DataRequest>(request);
      const DataCommand& command = *command_of(data);
      bool writes = command.kind != DataCommand::Kind::kReads;
      command.each_key(data.args, [&](const std::string& key) {
        add(writes ? OpKind::kUpdate : OpKind::kQuery, key);
        if (command.kind == DataCommand::Kind::kGathers) writes = false;
      });
    }
  }
  return entries;
}

void HistoryRecorder::end(const Entries& entries, const ClientReply& reply, Micros now) {
  for (const auto& [index, command] : entries) {
    end(index, reply, now);
    if (!reply.acknowledged()) continue;
    if (reply.details->txn.succeeded) {
      end_command(index, reply.details->txn.responses.at(command));
    } else {
      history_[index].outcome = Outcome::kFailed;  // its condition did not hold
    }
  }
}

void HistoryRecorder::end_command(std::size_t index, const ResponseOp& response) {
  Operation& op = history_[index];
  op.saw_previous = op.kind == OpKind::kPut || op.kind == OpKind::kDelete;
  if (const auto* range = std::get_if<RangeResult>(&response.result)) {
    if (range->kvs.empty()) return;
    if (op.kind == OpKind::kGet) op.read = abbreviate(range->kvs.front().value);
    if (range->more) op.value = range->kvs.back().key + '\0';
  } else if (const auto* put = std::get_if<PutResult>(&response.result)) {
    if (put->prev) op.previous = abbreviate(put->prev->value);
  } else if (const auto* erased = std::get_if<DeleteRangeResult>(&response.result)) {
    if (erased->prevs.empty()) return op.wrote.clear();
    op.previous = abbreviate(erased->prevs.front().value);
  } else if (const auto* data = std::get_if<DataResult>(&response.result)) {
    const auto* number = std::get_if<std::int64_t>(&data->value);
    if (std::holds_alternative<DataError>(data->value)) {
      op.outcome = Outcome::kFailed;
      op.reason = Reason::kInvalid;
    } else if (data->value.index() == 0 || (number != nullptr && *number == 0)) {
      maybe_without_effect_.push_back(index);
    }
  }
}

std::string HistoryRecorder::named_vector(const std::string& token) const {
  constexpr std::uint64_t kSummary = std::uint64_t{1} << 55;  // see ap::summarize_retired()
  const VersionVector seen = ap::read_token(token).value_or(ap::Token()).seen[ap_epoch_];
  std::string text;
  for (const auto& [actor, name] : writers_) {
    const bool is_summarized = std::ranges::any_of(seen.entries(), [&](const auto& entry) {
      return entry.first.node == actor.node && actor <= entry.first &&
             entry.second.value >= kSummary;
    });
    text += (text.empty() ? "" : " ") + name + '=' +
            std::to_string(is_summarized ? kSummary : seen.of(actor).value);
  }
  return text.empty() ? "none=0" : text;
}

History HistoryRecorder::take() {
  std::map<std::string, int> claims;
  for (Operation& op : history_) {
    if (!op.acknowledged()) op.seen = op.wrote = "";
    if (ap_epoch_ && !op.seen.empty()) op.seen = named_vector(op.seen);
    ++claims[op.wrote];
  }
  // A command that changes nothing reports the position of another write.
  for (const std::size_t index : std::exchange(maybe_without_effect_, {})) {
    if (claims[history_[index].wrote] > 1) history_[index].wrote.clear();
  }
  return std::exchange(history_, {});
}

}  // namespace capstan::lab
