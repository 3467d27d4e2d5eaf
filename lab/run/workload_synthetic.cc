#include "lab/run/workload_synthetic.h"

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "lab/run/typed_commands.h"

namespace capstan::lab {
namespace {

// A put or delete returns the value that it replaced, which the write accounting needs.
RequestBody synthetic_request(ValueType type, const Operation& op) {
  switch (op.kind) {
    case OpKind::kPut:
      return PutRequest{.key = op.key, .value = op.value, .prev_kv = true};
    case OpKind::kDelete:
      return DeleteRangeRequest{.range = {op.key, ""}, .prev_kv = true};
    case OpKind::kAdd:
      if (type == ValueType::kFloat) return single_command({"incrbyfloat", op.key, "0.5"});
      return single_command({"incrby", op.key, "1"});
    case OpKind::kTake:
      return single_command({"bounded.take", op.key, "1"});
    case OpKind::kInsert:
      return single_command({type == ValueType::kList ? "rpush" : "sadd", op.key, op.value});
    default:
      if (is_plain(type)) return RangeRequest{.range = {op.key, ""}};
      return single_command(read_command(type, op.key));
  }
}

class SyntheticApplication final : public Application {
 public:
  SyntheticApplication(const PlanOptions& plan, AppClient& client, WorkloadRun& run)
      : plan_(plan), client_(client), run_(run) {}

  // Each node adds its own share of the bounded counters.
  void set_up() override {
    if (plan_.type != ValueType::kBounded) return client_.forget_set_up();
    std::set<std::string> keys;
    for (const PlannedOperation& op : plan_load(plan_)) keys.insert(op.key);
    TxnRequest shares;
    for (const std::string& key : keys) {
      shares.success.emplace_back().op =
          DataRequest{{"bounded.add", key, std::to_string(stock_at_each_node(plan_))}};
    }
    for (std::uint32_t node = 0; node < plan_.nodes; ++node) {
      // The checkers take the initial stock from the plan, so the history must not contain it.
      client_.maintain(node, shares, [this](const TxnResult&) {
        if (client_.idle()) client_.forget_set_up();
      });
    }
  }

  void begin(const PlannedOperation& due) override {
    ExecutedOperation next{
        {.node = due.node, .kind = due.kind, .key = due.key, .value = due.value}};
    client_.begin_for_idle_user(std::move(next), [this](ExecutedOperation& op) {
      if (op.kind == OpKind::kInsert && plan_.type == ValueType::kSiblings)
        return replace_siblings(op);
      send(op, synthetic_request(plan_.type, op));
    });
  }

 private:
  Operation& entry_of(const ExecutedOperation& op) { return client_.recorder()[op.requests.at(0)]; }

  // Registers are checked by their values, and the other types by their positions.
  void send(ExecutedOperation& op, RequestBody body) {
    ClientRequest request(std::move(body));
    if (plan_.type != ValueType::kRegister) request.ask_for_position(run_.mode());
    client_.send_once(op, std::move(request), [this, &op](ClientReply& reply) { end(op, reply); });
  }

  // The write replaces the siblings that its client reads first.
  void replace_siblings(ExecutedOperation& op) {
    const auto write = [this, &op](ClientReply& seen) {
      if (!seen.acknowledged() || seen.data.empty()) {
        seen.outcome = Outcome::kFailed;  // nothing was written
        return end(op, seen);
      }
      Operation& entry = entry_of(op);
      entry.saw_previous = true;
      entry.previous = content_of(plan_.type, seen.data.front());
      std::vector<std::string> args{"mv.set", op.key, op.value};
      if (entry.previous) args.push_back(siblings_context(seen.data.front()));
      send(op, single_command(std::move(args)));
    };
    client_.send_once(op, single_command(read_command(plan_.type, op.key)), write);
  }

  void end(ExecutedOperation& op, ClientReply& reply) {
    if (reply.acknowledged() && !reply.data.empty() &&
        std::holds_alternative<DataError>(reply.data.front().value)) {
      reply.outcome = Outcome::kFailed;
      reply.reason = Reason::kInvalid;  // no stock, or no local rights
    }
    if (reply.acknowledged()) record_value(entry_of(op), reply);
    client_.finish_once(op, reply);
    // The history has the finished operations, and a run can have millions of them.
    while (!run_.operations.empty() && run_.operations.front().end != Operation::kNever)
      run_.operations.pop_front();
  }

  void record_value(Operation& entry, const ClientReply& reply) const {
    std::optional<std::string> seen;
    if (!reply.kvs.empty()) seen = recorded_value(plan_.type, reply.kvs.front().value);
    if (entry.kind == OpKind::kGet) {
      entry.read = reply.data.empty() ? std::move(seen) : content_of(plan_.type, reply.data[0]);
    } else if (entry.kind == OpKind::kPut || entry.kind == OpKind::kDelete) {
      entry.saw_previous = true;
      entry.previous = std::move(seen);
    }
  }

  const PlanOptions& plan_;
  AppClient& client_;
  WorkloadRun& run_;
};

}  // namespace

std::unique_ptr<Application> synthetic_application(const PlanOptions& plan, AppClient& client,
                                                   WorkloadRun& run) {
  return std::make_unique<SyntheticApplication>(plan, client, run);
}

}  // namespace capstan::lab
