#include "datatypes/request_budget.h"

#include <algorithm>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/storage/table.h"
#include "core/util/check.h"
#include "datatypes/element.h"

namespace capstan {
namespace {

// A command reads most rows several times, so the table may do more work than is charged.
constexpr std::uint64_t kTableWorkPerChargedByte = 8;

struct ResultSize {
  template <class Item>
  std::size_t operator()(const std::vector<Item>& items) const {
    std::size_t sum = 0;
    for (const Item& item : items) sum += (*this)(item);
    return sum;
  }
  std::size_t operator()(const KeyValue& row) const { return result_bytes(row); }
  std::size_t operator()(const std::string& text) const { return text.size(); }
  std::size_t operator()(const DataError& error) const { return error.text.size(); }
  // A hash field and its value are two results and one element.
  std::size_t operator()(const DataResult& result) const {
    const auto* text = std::get_if<std::string>(&result.value);  // saves a call for most elements
    return kElementCost / 2 + (text != nullptr ? text->size() : std::visit(*this, result.value));
  }
  std::size_t operator()(const RangeResult& range) const { return (*this)(range.kvs); }
  std::size_t operator()(const PutResult& put) const { return put.prev ? (*this)(*put.prev) : 0; }
  std::size_t operator()(const DeleteRangeResult& erased) const { return (*this)(erased.prevs); }
  std::size_t operator()(const ResponseOp& op) const { return std::visit(*this, op.result); }
  std::size_t operator()(const TxnResult& txn) const { return (*this)(txn.responses); }
  std::size_t operator()(const LeaseTimeToLiveResult& lease) const { return (*this)(lease.keys); }
  std::size_t operator()(const LeasesResult& leases) const {
    return leases.ids.size() * kElementCost;
  }
  template <class Other>
  std::size_t operator()(const Other& /*other*/) const {
    return 0;
  }
};

}  // namespace

void RequestBudget::observe(const Table& table) {
  table_ = &table;
  table_work_before_ = table.work();
}

bool RequestBudget::require(bool within, Limit limit) {
  if (!within && limited_ && !exceeded()) exceeded_ = limit;
  return !exceeded();
}

bool RequestBudget::read(std::uint64_t bytes) {
  read_ += bytes;
  const std::uint64_t observed =
      table_ == nullptr ? 0 : (table_->work() - table_work_before_) / kTableWorkPerChargedByte;
  return require(read_ <= limits_.read_bytes && observed <= limits_.read_bytes, Limit::kRead);
}

bool RequestBudget::hold(std::uint64_t bytes) {
  held_ += bytes;
  return require(held_ <= limits_.reply_bytes, Limit::kReply);
}

bool RequestBudget::write(std::uint64_t bytes) {
  written_ += bytes + kRowCost;
  return require(written_ <= limits_.write_bytes, Limit::kWrite);
}

bool RequestBudget::check_row(ByteView name, std::size_t value_bytes) {
  bool fits = name.size() <= kKeyBytesMax;
  if (!fits && is_element(name)) {
    const ByteView collection = collection_prefix(name);
    fits = fits_row_name(collection, name.size() - collection.size(), limits_.version_4);
  }
  return require(fits, Limit::kName) &&
         require(value_bytes <= limits_.value_bytes(), Limit::kValue);
}

std::uint64_t RequestBudget::instructions_max() const {
  constexpr std::uint64_t kInstructions = 100'000'000, kPerReadBytes = std::uint64_t{256} << 20;
  const std::uint64_t multiple = limits_.version_4 ? limits_.read_bytes / kPerReadBytes : 1;
  return kInstructions * std::max<std::uint64_t>(multiple, 1);
}

void RequestBudget::abort(Reason reason, std::string detail) {
  if (exceeded()) return;
  exceeded_ = Limit::kOther;
  other_ = std::make_shared<const Refusal>(Refusal{reason, std::move(detail)});
}

void RequestBudget::check_results(const TxnResult& results) {
  if (!limits_.version_4) return;
  for (const ResponseOp& op : results.responses) {
    if (const auto* nested = std::get_if<TxnResult>(&op.result)) check_results(*nested);
    const auto* data = std::get_if<DataResult>(&op.result);
    if (data == nullptr || !data->over_limit) continue;
    const std::string& error = std::get<DataError>(data->value).text;
    return abort(Reason::kLimitExceeded,
                 error.substr(error.find(' ') + 1) + ". No command of the request was applied.");
  }
}

Refusal RequestBudget::refusal() const {
  CAPSTAN_ASSERT(exceeded());
  const auto over = [](const std::string& name, std::uint64_t bytes, const std::string& rest) {
    return Refusal{Reason::kLimitExceeded, "refused: the request exceeds the " + name +
                                               " limit of " + std::to_string(bytes) + " bytes" +
                                               rest};
  };
  switch (exceeded_) {
    case Limit::kRead:
      return over("read", limits_.read_bytes,
                  " (--max-read-bytes). Not applied. Split it into smaller requests.");
    case Limit::kReply:
      return over("reply", limits_.reply_bytes,
                  " (--max-reply-bytes). Not applied. Read the data in pages.");
    case Limit::kWrite:
      return over("write", limits_.write_bytes,
                  " (--max-write-bytes). Not applied. Write or delete fewer keys at a time.");
    case Limit::kName:
      return over("stored key", kKeyBytesMax,
                  ". Not applied. An element, a TTL or a lease adds to the length of a key.");
    case Limit::kOther:
      return *other_;
    case Limit::kValue:
    case Limit::kNone:
      break;
  }
  return over("stored value", limits_.value_bytes(), ". Not applied.");
}

bool has_several_commands(const TxnRequest& txn) {
  const auto has_several = [](const std::vector<RequestOp>& branch) {
    return std::ranges::any_of(branch, [&](const RequestOp& op) {
      return std::holds_alternative<TxnRequest>(op.op) ||
             (branch.size() > 1 && std::holds_alternative<DataRequest>(op.op));
    });
  };
  return has_several(txn.success) || has_several(txn.failure);
}

std::size_t result_bytes(const KeyValue& row) {
  return kRowCost + row.key.size() + row.value.size();
}
std::size_t result_bytes(const DataResult& result) { return ResultSize()(result); }
std::size_t result_bytes(const ReplyBody& body) { return std::visit(ResultSize(), body); }

}  // namespace capstan
