#include "net/http/json_reply_limit.h"

#include <string>
#include <variant>
#include <vector>

#include "core/util/sliced_containers.h"
#include "net/service/json_text.h"

namespace capstan::net {
namespace {

struct JsonSizeEstimate {
  // These also bound the encoder's tree, which takes several times as much as the text.
  static constexpr std::size_t kPerRow = 128;
  static constexpr std::size_t kPerValue = 32;

  std::size_t of(const std::string& bytes) const {
    SlicedTask::count_work(1 + bytes.size() / kBytesPerWork);
    if (encoding == JsonBytes::kBase64 || !is_utf8(bytes)) return kPerValue + bytes.size() / 3 * 4;
    std::size_t size = kPerValue + bytes.size();
    for (const char c : bytes) {
      if (c == '"' || c == '\\' || c == '\n') {
        size += 1;
      } else if (static_cast<unsigned char>(c) < 0x20) {
        size += 5;
      }
    }
    return size;
  }
  std::size_t of(const KeyValue& row) const { return kPerRow + of(row.key) + of(row.value); }
  std::size_t of(const RangeResult& range) const { return of(range.kvs); }
  std::size_t of(const PutResult& put) const { return put.prev ? of(*put.prev) : 0; }
  std::size_t of(const DeleteRangeResult& erase) const { return of(erase.prevs); }
  std::size_t of(const TxnResult& txn) const { return of(txn.responses); }
  std::size_t of(const ResponseOp& op) const { return of(op.result); }
  std::size_t of(const DataResult& data) const { return of(data.value); }
  std::size_t of(const LeaseTimeToLiveResult& lease) const { return of(lease.keys); }
  std::size_t of(const ConflictsResult& log) const { return of(log.conflicts); }
  std::size_t of(const Conflict& conflict) const {
    return 4 * kPerRow + of(conflict.key) + of(conflict.loser_value) + of(conflict.winner_value);
  }
  std::size_t of(const ExplainResult& key) const { return of(key.parts) + of(key.lost); }
  std::size_t of(const ExplainResult::Part& part) const { return kPerRow + of(part.value); }

  template <class Element>
  std::size_t of(const std::vector<Element>& elements) const {
    std::size_t size = 0;
    for (const Element& element : elements) size += of(element);
    return size;
  }
  template <class... Types>
  std::size_t of(const std::variant<Types...>& variant) const {
    return std::visit([this](const auto& value) { return this->of(value); }, variant);
  }
  template <class WithoutStoredData>
  std::size_t of(const WithoutStoredData& /*value*/) const {
    return kPerValue;
  }

  JsonBytes encoding;
};

}  // namespace

void limit_json_reply(Reply& reply, bool writes, JsonBytes encoding, std::size_t limit) {
  if (JsonSizeEstimate{encoding}.of(reply.body) <= limit) return;
  reply.body = {};
  reply.outcome = writes ? Outcome::kUnknown : Outcome::kFailed;
  reply.reason = Reason::kLimitExceeded;
  reply.detail = std::string(writes ? "the write was applied, but" : "refused:") +
                 " the JSON reply exceeds the reply limit of " + std::to_string(limit) +
                 " bytes (--max-reply-bytes). Read fewer keys at a time.";
}

}  // namespace capstan::net
