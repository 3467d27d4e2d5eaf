#include "cp/state/relative_expiry.h"

#include <utility>

#include "datatypes/data_elements.h"
#include "datatypes/expiry.h"

namespace capstan::cp {
namespace {

void make_relative(std::vector<std::string>& args, std::int64_t wall_ms) {
  const auto subtract = [wall_ms](std::string& text) {
    const auto deadline = data::integer(text);
    if (deadline && *deadline > -kNever) text = std::to_string(*deadline - wall_ms);
  };
  if (args[0] == "pexpiretime") {
    args[0] = "pttl";
  } else if (args[0] == "pexpireat") {
    args[0] = "pexpire";
    subtract(args[2]);
  } else if (args[0] == "set" || args[0] == "getex") {
    for (std::size_t i = args[0] == "set" ? 3 : 2; i + 1 < args.size(); ++i) {
      if (args[i] != "pxat") continue;
      args[i] = "px";
      subtract(args[i + 1]);
    }
  }
}

template <class Visit>
void each_data_command(TxnRequest& txn, const Visit& visit) {
  for (auto* branch : {&txn.success, &txn.failure}) {
    for (RequestOp& op : *branch) {
      if (auto* nested = std::get_if<TxnRequest>(&op.op)) each_data_command(*nested, visit);
      auto* command = std::get_if<DataRequest>(&op.op);
      if (command != nullptr && command_of(*command) != nullptr) visit(command->args);
    }
  }
}

void make_absolute(const TxnRequest& asked, TxnResult& result, std::int64_t wall_ms) {
  const std::vector<RequestOp>& ops = result.succeeded ? asked.success : asked.failure;
  for (std::size_t i = 0; i < result.responses.size(); ++i) {
    auto& response = result.responses[i].result;
    if (const auto* nested = std::get_if<TxnRequest>(&ops[i].op)) {
      make_absolute(*nested, std::get<TxnResult>(response), wall_ms);
    }
    const auto* command = std::get_if<DataRequest>(&ops[i].op);
    if (command == nullptr || command->args[0] != "pexpiretime") continue;
    auto& ms = std::get<std::int64_t>(std::get<DataResult>(response).value);
    if (ms >= 0) ms += wall_ms;
  }
}

}  // namespace

void use_relative_expiry(TxnRequest& txn, Micros wall, Answer& answer) {
  const std::int64_t wall_ms = wall / kMillisecond;
  bool reads_deadline = false;
  each_data_command(txn, [&](const auto& args) { reads_deadline |= args[0] == "pexpiretime"; });
  if (reads_deadline) {
    answer = [asked = txn, wall_ms, inner = std::move(answer)](Reply&& reply) mutable {
      if (auto* result = std::get_if<TxnResult>(&reply.body)) {
        make_absolute(asked, *result, wall_ms);
      }
      inner(std::move(reply));
    };
  }
  each_data_command(txn, [wall_ms](auto& args) { make_relative(args, wall_ms); });
}

}  // namespace capstan::cp
