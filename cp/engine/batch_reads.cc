#include "cp/engine/batch_reads.h"

#include <optional>
#include <string>
#include <variant>

#include "core/util/check.h"
#include "cp/engine/engine_state.h"
#include "cp/state/live_rows.h"
#include "cp/state/mvcc_data.h"
#include "datatypes/batch_read.h"
#include "datatypes/data_expiry.h"
#include "engine/request_cost.h"

namespace capstan::cp {

BatchReads::BatchReads(Engine& engine, const Auth& users, Epoch epoch)
    : state_(*engine.state_),
      epoch_(epoch),
      available_(state_.ctx.task.idle() && !state_.halted && !state_.applying &&
                 !state_.ctx.installing && !state_.verifier.damaged() && !state_.check_member() &&
                 state_.machine.mvcc().clock().absolute() &&
                 state_.access.users().revision() == users.revision() &&
                 state_.access.users().enabled() == users.enabled()) {}

bool BatchReads::may_read(ByteView key) {
  if (!available_ || state_.budget.spent_since(state_.turn_start)) return false;
  const KeyspaceRule& rule = state_.machine.keyspaces().rules().of(key);
  std::get<RangeRequest>(get_).range.key = key;
  return rule.mode == Mode::kCp && rule.epoch == epoch_ &&
         !state_.leases.read_must_wait(get_, state_.ctx.now.monotonic);
}

BatchEffect BatchReads::run(const BorrowedCommand& command, const DataRequest& data,
                            CommandBatch& results) {
  using enum BatchEffect;
  const bool reads = command.data != nullptr ? command.data->kind == DataCommand::Kind::kReads
                                             : command.kind == BorrowedCommand::Kind::kGet;
  if (!reads || !may_read(command.key())) return kDeclined;
  CAPSTAN_ASSERT(state_.ctx.task.idle());
  const RequestLimits limits = state_.config.request_limits.at(state_.config.cluster_version());
  MvccData store = state_.machine.data_for_read(limits);
  if (command.data != nullptr) {
    const bool is_short = is_short_command(data);
    // A rank in a collection that awaits its conversion can take a scan.
    const PagedKeys& pages = state_.machine.mvcc().live().pages();
    if (!is_short && pages.is_started() && !pages.is_complete()) return kDeclined;
    const BatchRead read(store, Space::kNow, results);
    return read.run(data, limits, is_short) ? kUnchanged : kDeclined;
  }
  const std::string& key = std::get<RangeRequest>(get_).range.key;
  const bool expired =
      state_.machine.mvcc().moments().maybe_due(store.now()) && data::has_ended(store, key);
  const std::optional<std::string> value = expired ? std::nullopt : store.get(key);
  const bool is_plain = value ? is_surely_within(worst_case_get_cost(key) + value->size(), limits)
                              : !data::has_collection(store, key);
  if (!is_plain) return kDeclined;
  results.get_result(value);
  return kUnchanged;
}

Reply BatchReads::reply() const { return state_.ctx.reply(); }

}  // namespace capstan::cp
