#include "lab/run/script_runtime.h"

#include <array>
#include <expected>
#include <set>
#include <string_view>
#include <utility>

#include "core/util/escape.h"

namespace capstan::lab {
namespace {

constexpr std::string_view kScriptRuntime =
#include <script_runtime.inc>
    ;

LuaValue lua_number(auto value) { return {static_cast<std::int64_t>(value)}; }
LuaValue lua_string(std::string_view text) { return {std::string(text)}; }
const LuaList& as_list(const LuaValue& from) { return std::get<LuaList>(from.value); }
const std::string& as_string(const LuaValue& from) { return std::get<std::string>(from.value); }
std::uint32_t as_number(const LuaValue& from) {
  return static_cast<std::uint32_t>(std::get<std::int64_t>(from.value));
}

}  // namespace

ScriptRuntime::ScriptRuntime() : lua_(kScriptRuntime) {}

Result<std::string> ScriptRuntime::load(const std::string& source, const std::string& path,
                                        const Context& context) {
  const Deployment& at = context.deployment;
  const Result<LuaList> results =
      lua_.call("load_script",
                {{source},
                 {path},
                 {std::to_string(context.seed)},
                 lua_number(context.nodes),
                 lua_string(capstan::to_text(at.mode())),
                 lua_string(to_text(at.level)),
                 lua_string(std::array{"native", "lww", "crdt"}[std::to_underlying(at.model)])});
  if (!results) return std::unexpected(results.error());
  return as_string(results->at(0));
}

Result<ScriptStep> ScriptRuntime::step(const char* function, const LuaList& arguments) {
  const Result<LuaList> results = lua_.call(function, arguments);
  if (!results) return std::unexpected(results.error());
  ScriptStep step{.node = as_number(results->at(2)) - 1};
  for (const LuaValue& command : as_list(results->at(0))) {
    std::vector<std::string>& words = step.commands.emplace_back();
    for (const LuaValue& word : as_list(command)) words.push_back(as_string(word));
  }
  (step.commands.empty() ? step.declined : step.for_update) = as_number(results->at(1)) != 0;
  return step;
}

Status ScriptRuntime::choose(ExecutedOperation& op) {
  const Result<LuaList> results = lua_.call("choose_operation", {lua_number(op.planned.serial)});
  if (!results) return std::unexpected(results.error());
  op.name = escape_controls(as_string(results->at(0)));
  op.kind = as_number(results->at(1)) != 0 ? OpKind::kUpdate : OpKind::kQuery;
  return {};
}

Result<ScriptStep> ScriptRuntime::start(const ExecutedOperation& op) {
  return step("start_operation", {lua_number(op.planned.serial), lua_number(op.node + 1),
                                  lua_number(op.client + 1), lua_number(op.start)});
}

Result<ScriptStep> ScriptRuntime::resume(const ExecutedOperation* op, const LuaValue& replies) {
  return step("resume_task", {lua_number(op != nullptr ? op->planned.serial : 0), replies});
}

Status ScriptRuntime::finish(const ExecutedOperation& op) {
  const Result<LuaList> results =
      lua_.call("finish_operation", {lua_number(op.planned.serial), lua_number(op.end),
                                     lua_string(capstan::to_text(op.outcome)),
                                     lua_string(kCompletions[std::to_underlying(op.completion)])});
  return results ? Status() : std::unexpected(results.error());
}

Status ScriptRuntime::add_invariants(WorkloadRun& run) {
  constexpr std::size_t kCausesMax = 7;
  const Result<LuaList> results = lua_.call("invariant_results", {});
  if (!results) return std::unexpected(results.error());
  for (const LuaValue& invariant : as_list(results->at(0))) {
    const std::string name = escape_controls(as_string(as_list(invariant).at(0)));
    Violations found;
    std::set<std::string> keys;
    for (const LuaValue& violation : as_list(as_list(invariant).at(1))) {
      const bool is_first = ++found.operations == 1;
      if (is_first) found.example = escape_controls(as_string(as_list(violation).at(0)));
      for (bool names_key = true; const LuaValue& serial : as_list(as_list(violation).at(1))) {
        const ExecutedOperation& op = run.operations.at(as_number(serial) - 1);
        if (std::exchange(names_key, false)) keys.insert(op.key);
        if (is_first && found.causes.size() < kCausesMax) found.causes.push_back(op);
      }
    }
    found.keys = keys.size();
    run.invariants.push_back({{name, InvariantRule::kScript}, name, std::move(found)});
  }
  return {};
}

}  // namespace capstan::lab
