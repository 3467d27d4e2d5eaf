#include "lab/search/trial_record.h"

#include <type_traits>
#include <utility>

#include "core/util/coding.h"

namespace capstan::lab {
namespace {

// Writes if `Io` is a string, and otherwise reads. Both ends run the same program.
template <class Io, class Value>
void transfer(Io& io, Value& v) {
  constexpr bool kWrites = std::is_same_v<Io, std::string>;
  [[maybe_unused]] const auto fields = [&](auto&... field) { (transfer(io, field), ...); };
  if constexpr (std::is_same_v<Value, TrialRecord>) {
    fields(v.kind, v.invariant, v.message, v.operations, v.step_times, v.longest_partition,
           v.refused_commands, v.messages, v.kept, v.violated, v.invariant_reads, v.end);
  } else if constexpr (std::is_same_v<Value, TrialOperation>) {
    fields(v.step, v.repetition, v.type, v.user, v.node, v.partition, v.side, v.start, v.end,
           v.completion, v.outcome, v.commands, v.true_fields, v.sends_eval, v.transcript, v.draws,
           v.accesses, v.observed, v.route, v.requests, v.lines, v.ttls_at_stop, v.stops,
           v.is_aborted);
  } else if constexpr (std::is_same_v<Value, OperationStop>) {
    fields(v.requests, v.began, v.ended);
  } else if constexpr (std::is_same_v<Value, SentRequest>) {
    fields(v.text, v.reply, v.accesses, v.attempts, v.found_data);
  } else if constexpr (std::is_same_v<Value, SentRequest::Attempt>) {
    fields(v.node, v.start, v.end, v.failure);
  } else if constexpr (std::is_same_v<Value, ReplicationMessage>) {
    fields(v.from, v.to, v.sent, v.arrives, v.is_lost_in_crash);
  } else if constexpr (std::is_same_v<Value, ExecutedLines>) {
    fields(v.ran, v.before_write, v.code);
  } else if constexpr (std::is_same_v<Value, std::set<std::uint32_t>>) {
    std::vector<std::uint32_t> items(v.begin(), v.end());
    transfer(io, items);
    if constexpr (!kWrites) v = {items.begin(), items.end()};
  } else if constexpr (std::is_same_v<Value, ObservedNumbers>) {
    fields(v.replies, v.eval_arguments, v.ttls_ms);
  } else if constexpr (std::is_same_v<Value, Draw>) {
    fields(v.value, v.low, v.high);
  } else if constexpr (std::is_same_v<Value, KeyAccess>) {
    fields(v.key, v.kind, v.failed, v.end);
  } else if constexpr (std::is_same_v<Value, std::string> && kWrites) {
    put_bytes(io, v);
  } else if constexpr (std::is_same_v<Value, std::string>) {
    v = io.bytes();
  } else if constexpr (std::is_class_v<Value>) {
    std::size_t size = v.size();
    transfer(io, size);
    v.resize(size);
    for (auto& item : v) transfer(io, item);
  } else if constexpr (kWrites) {
    put_varint(io, static_cast<std::uint64_t>(v));
  } else {
    v = static_cast<Value>(io.varint());
  }
}

}  // namespace

std::string encode_trial_record(TrialRecord result) {
  std::string bytes;
  transfer(bytes, result);
  return bytes;
}

std::optional<TrialRecord> decode_trial_record(std::string_view bytes) {
  Reader in(bytes);
  TrialRecord result;
  transfer(in, result);
  return in.done() ? std::optional(std::move(result)) : std::nullopt;
}

}  // namespace capstan::lab
