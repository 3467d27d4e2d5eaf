#include "lab/run/script_runtime.h"

#include <array>
#include <expected>
#include <set>
#include <string_view>
#include <utility>

#include "core/util/escape.h"
#include "core/util/hash.h"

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
  if (const auto* micros = std::get_if<std::int64_t>(&results->at(0).value)) {
    step.sleep = *micros;
    return step;
  }
  for (const LuaValue& command : as_list(results->at(0))) {
    std::vector<std::string>& words = step.commands.emplace_back();
    for (const LuaValue& word : as_list(command)) words.push_back(as_string(word));
  }
  (step.commands.empty() ? step.declined : step.for_update) = as_number(results->at(1)) != 0;
  return step;
}

Result<std::vector<OperationType>> ScriptRuntime::types() {
  const Result<LuaList> results = lua_.call("operation_types", {});
  if (!results) return std::unexpected(results.error());
  std::vector<OperationType> all;
  for (const LuaValue& type : as_list(results->at(0))) {
    const LuaList& fields = as_list(type);
    all.push_back({escape_controls(as_string(fields.at(0))), as_number(fields.at(1)) != 0,
                   as_number(fields.at(2)) != 0});
  }
  return all;
}

std::vector<std::int64_t> ScriptRuntime::variable_values() {
  std::vector<std::int64_t> all;
  if (const Result<LuaList> results = lua_.call("variable_values", {})) {
    for (const LuaValue& one : as_list(results->at(0)))
      all.push_back(std::get<std::int64_t>(one.value));
  }
  return all;
}

Result<std::uint32_t> ScriptRuntime::choose(std::uint64_t arrival) {
  const Result<LuaList> results = lua_.call("choose_operation", {lua_number(arrival)});
  if (!results) return std::unexpected(results.error());
  return as_number(results->at(0)) - 1;
}

Result<ScriptStep> ScriptRuntime::start(const ExecutedOperation& op, const Input& input,
                                        Micros now) {
  LuaValue draws;
  if (input.draws != nullptr) {
    LuaList& values = draws.value.emplace<LuaList>();
    for (const Draw& draw : *input.draws) values.push_back(lua_number(draw.value));
  }
  return step("start_operation",
              {lua_number(op.planned.serial), lua_number(input.type + 1), lua_number(op.client + 1),
               lua_number(op.start), lua_number(now), lua_number(input.arrival), draws});
}

Result<ScriptStep> ScriptRuntime::resume(const ExecutedOperation* op, const LuaValue& replies,
                                         Micros now) {
  return step("resume_task",
              {lua_number(op != nullptr ? op->planned.serial : 0), replies, lua_number(now)});
}

Status ScriptRuntime::finish(ExecutedOperation& op) {
  const Result<LuaList> results =
      lua_.call("finish_operation", {lua_number(op.planned.serial), lua_number(op.end),
                                     lua_string(capstan::to_text(op.outcome)),
                                     lua_string(kCompletions[std::to_underlying(op.completion)])});
  if (!results) return std::unexpected(results.error());
  op.true_fields = xxh3(as_string(results->at(1)));
  for (const LuaValue& draw : as_list(results->at(0))) {
    const auto field = [&](std::size_t i) {
      return std::get<std::int64_t>(as_list(draw).at(i).value);
    };
    if (op.draws.size() < ChosenOperation::kDrawsMax)
      op.draws.push_back({field(0), field(1), field(2)});
  }
  return {};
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
