#include "cp/engine/due_keys.h"

#include <cstddef>
#include <optional>
#include <utility>
#include <variant>

#include "core/api/key_range.h"
#include "datatypes/data_command.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"
#include "datatypes/script_call.h"
#include "engine/router.h"

namespace capstan::cp {
namespace {

class DueKeySearch {
 public:
  DueKeySearch(const StateMachine& machine, std::int64_t from_ms, std::int64_t upto_ms,
               std::size_t rows_max)
      : machine_(machine), from_ms_(from_ms), upto_ms_(upto_ms), rows_max_(rows_max) {}

  template <class Request>
  void operator()(const Request& request) {
    if constexpr (requires { request.range; }) {
      request.range.end.empty() ? look_up(request.range.key) : search(KeyBounds(request.range));
    } else if constexpr (requires { request.key; }) {
      look_up(request.key);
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
    if (command->first_key == 0) {
      found_.incomplete |= !scan_schedule(KeyBounds(listed_range(data)));
      return;
    }
    // A script can read any key. One that writes follows the current time in the log.
    if (is_script(*command) && !command->adds()) {
      found_.incomplete |= !scan_schedule(KeyBounds(KeyRange{"", std::string(1, '\0')}));
      return;
    }
    command->each_key(data.args, [this](const std::string& key) { look_up(key); });
  }
  DueKeys take() { return std::move(found_); }

 private:
  void look_up(ByteView key) {
    const std::optional<KeyValue> row = machine_.mvcc().get(expiry_name(key));
    if (!row) return;
    const std::int64_t deadline = std::stoll(row->value);
    if (deadline >= from_ms_ && deadline <= upto_ms_) add(key);
  }
  // Behind a long backlog of expired keys, the range itself may be shorter than the schedule.
  void search(const KeyBounds& bounds) {
    const std::size_t found_before = found_.keys.size();
    if (scan_schedule(bounds)) return;
    found_.keys.resize(found_before);
    machine_.mvcc().each(bounds, Mvcc::Values::kLeftOut, [&](const KeyValue& kv) {
      look_up(kv.key);
      if (++walked_ < rows_max_) return true;
      add(kv.key);
      found_.incomplete = true;
      return false;
    });
  }
  // False if the schedule has too many rows.
  bool scan_schedule(const KeyBounds& bounds) {
    if (found_.incomplete || bounds.empty()) return true;
    if (scanned_ == rows_max_) return false;
    each_ending(machine_.mvcc().table(), from_ms_, upto_ms_, [&](ByteView key, std::int64_t) {
      if (bounds.contains(key) && !is_element(key)) add(key);
      return ++scanned_ < rows_max_;
    });
    return scanned_ < rows_max_;
  }
  void add(ByteView key) {
    if (machine_.keyspaces().rules().of(key).mode == Mode::kCp) found_.keys.emplace_back(key);
  }

  const StateMachine& machine_;
  const std::int64_t from_ms_, upto_ms_;
  const std::size_t rows_max_;
  DueKeys found_;
  std::size_t scanned_ = 0, walked_ = 0;
};

}  // namespace

DueKeys find_due_keys(const StateMachine& machine, const RequestBody& body, std::int64_t from_ms,
                      std::int64_t upto_ms, std::size_t rows_max) {
  if (from_ms > upto_ms || !machine.mvcc().moments().maybe_due(upto_ms)) return {};
  // Rising limits keep the cost near that of the shorter of the schedule and the range.
  for (std::size_t rows = kDueKeyRows;; rows *= 4) {
    DueKeySearch search(machine, from_ms, upto_ms, rows);
    std::visit(search, body);
    DueKeys found = search.take();
    if (!found.incomplete || rows >= rows_max) return found;
  }
}

}  // namespace capstan::cp
