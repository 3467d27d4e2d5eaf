#include "engine/script_host.h"

#include <algorithm>
#include <utility>

#include "core/util/sliced_task.h"
#include "datatypes/mutants.h"
#include "engine/empty_keys.h"
#include "engine/request_check.h"
#include "engine/request_keys.h"
#include "engine/request_traits.h"

namespace capstan {

DataResult ScriptHost::run(const ScriptEnvironment& environment, const Store& store,
                           const DataRequest& script) {
  const std::optional<ScriptCall> call = ScriptCall::of(script);
  if (!call || !store.budget.limited()) return {DataError{"ERR malformed script call; use EVAL"}};
  CAPSTAN_ASSERT(environment.interpret != nullptr);
  ScriptHost host(environment, store, script, *call);
  return environment.interpret(*call, host);
}

void ScriptHost::check_keyspace(const RequestBody& command, bool writes) {
  const KeyspaceRules& rules = environment_.rules();
  const KeyspaceRule& home = rules.of(first_key_of(script_));
  if (home.mode != store_.mode) {
    return abort(Reason::kRecovering,
                 "refused: the keyspace of the script has switched mode. Not applied; safe to "
                 "retry.");
  }
  const ScriptRule inherited = store_.decides_locally ? ScriptRule::kWrite : ScriptRule::kRead;
  if (writes && home.mode == Mode::kAp && home.scripts.value_or(inherited) != ScriptRule::kWrite) {
    return abort(Reason::kNotInAp,
                 "refused: scripts cannot write in this AP keyspace. Not applied. Allow it with "
                 "capstan keyspace set PREFIX|--default|--database=N --scripts=write, or "
                 "--conditions=local. Each replica then decides alone, so locks and unique IDs are "
                 "unsafe; use CP mode for those.");
  }
  if (rules.only_own()) return;
  each_named_range(std::get<TxnRequest>(command), [&](const KeyBounds& keys) {
    const auto begins_inside = [&](const KeyspaceRule& rule) {
      return &rule != &home && keys.contains(rule.prefix);
    };
    const bool ends_outside = !home.prefix.empty() && keys.to > end_of_prefix(home.prefix);
    if (&rules.of(keys.from) != &home ||
        (!keys.single && (ends_outside || std::ranges::any_of(rules.all(), begins_inside)))) {
      abort(Reason::kNotSupported,
            "refused: a script must stay in the keyspace of KEYS[1], or in the default keyspace if "
            "it declares no key. Not applied.");
    }
  });
}

std::optional<std::string> ScriptHost::permission_error(const RequestBody& command) const {
  if (const auto why = environment_.denied(command)) return "NOPERM " + why->detail;
  if (!is_restricted(script_)) return std::nullopt;
  bool declared = true;
  each_named_range(std::get<TxnRequest>(command), [&](const KeyBounds& keys) {
    const auto all = declared_keys(script_);
    SlicedTask::count_work(all.size() / 128);
    declared = declared && keys.single && store_.budget.read(all.size()) &&
               std::ranges::find(all, keys.from) != all.end();
  });
  if (declared) return std::nullopt;
  return "NOPERM in this keyspace, a key that is not in KEYS requires read and write permission "
         "for the whole keyspace";
}

std::string ScriptHost::refuse(Reason reason, const std::string& detail) {
  if (version_4()) abort(reason, detail + ". Not applied.");
  return "ERR " + detail;
}

std::expected<TxnResult*, std::string> ScriptHost::call() {
  CAPSTAN_ASSERT(!aborted());
  RequestBudget& budget = store_.budget;
  command().in_order = true;
  const RequestBody& body = command_;
  const bool writes = is_write(body);
  if (writes && read_only_) {
    return std::unexpected("ERR Write commands are not allowed from read-only scripts.");
  }
  std::optional<Refusal> invalid = check_script_command(body, budget.limits());
  std::optional<EmptyKeys> empty_keys;
  if (invalid && invalid->reason == Reason::kKeyMissing && !writes && version_5() &&
      !data::mutants::empty_key_refused) {
    empty_keys.emplace(command());
    empty_keys->make_valid();
    invalid = check_script_command(body, budget.limits());
    empty_keys->restore();
  }
  if (invalid) return std::unexpected(refuse(invalid->reason, "refused: " + invalid->detail));
  if (auto error = permission_error(body)) return std::unexpected(*std::move(error));
  if (empty_keys) empty_keys->make_absent(environment_.rules().of(first_key_of(script_)).prefix);
  check_keyspace(body, writes);
  if (aborted()) return std::unexpected("");
  if (const auto why = refuse_type(environment_.rules(), body)) {
    if (version_4()) abort(why->reason, why->detail);
    return std::unexpected("ERR " + why->detail);
  }
  if (writes && store_.mode == Mode::kAp) {  // the engine keeps the command until the script ends
    for (const RequestOp& op : std::get<TxnRequest>(body).success) {
      const auto* data = std::get_if<DataRequest>(&op.op);
      budget.hold(4 * kRowCost + (data != nullptr ? data->args.size() * kElementCost : 0));
    }
    budget.hold(request_bytes(body));
  }
  const std::uint64_t held = budget.held();
  result_.responses.clear();
  store_.execute(command(), writes, result_);
  if (empty_keys) empty_keys->restore_in(result_);
  budget.release_to(held);  // the interpreter counts what the script keeps
  budget.check_results(result_);
  if (aborted()) return std::unexpected("");
  return &result_;
}

std::optional<std::string> ScriptHost::publish_error(ByteView channel) const {
  if (read_only_) return "ERR Write commands are not allowed from read-only scripts.";
  const auto why = environment_.denied(PutRequest{.key = std::string(channel), .value = {}});
  return why ? std::optional("NOPERM " + why->detail) : std::nullopt;
}

// A longer script has been suspended already.
void ScriptHost::report_work(std::size_t units) const {
  constexpr std::uint64_t kBytesPerUnit = 4096;
  store_.table.add_work(kBytesPerUnit * std::min(units, SlicedTask::kSliceWork));
}

}  // namespace capstan
