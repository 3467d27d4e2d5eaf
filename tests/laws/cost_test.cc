// The bound of the command table (datatypes/command_cost.h) holds for every command on large keys.
#include <doctest/doctest.h>

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "datatypes/data_command.h"
#include "engine/request_cost.h"
#include "engine/script_host.h"
#include "tests/cp/state/machine_store.h"
#include "tests/laws/commands.h"

namespace capstan::laws {
namespace {

class LargeKeys {
 public:
  LargeKeys(const Names& names, const std::string& type) {
    constexpr Micros kNow = 1'800'000'000 * kSecond;
    store_.machine.apply(cp::encode_command(cp::WallTime{kNow, kNow}), {1});
    store_.machine.apply(cp::encode_command(cp::LayoutUpgrade{}), {1});
    for (const std::string& key : {names.key, names.other}) {
      for (const Command& command : KeyState{KeyState::Lifetime::kWithTtl, type}.create(key, 0)) {
        run(planned(command).value());
      }
      grow(key, type);
    }
  }

  bool stays_within(TxnRequest txn, std::uint64_t cost) {
    txn.in_order = true;
    RequestLimits limits = RequestLimits().at(ClusterVersion::k5);
    limits.read_bytes = kReadsPerCost * cost;
    limits.write_bytes = limits.reply_bytes = cost;
    return !store_.machine.try_within(cp::encode_command({{NodeId{2}, 1}, {1}}, "", txn), limits);
  }

 private:
  void run(TxnRequest txn) {
    txn.in_order = true;
    REQUIRE(store_.refused(txn) == Reason::kNone);
  }
  void run_command(std::vector<std::string> args) {
    run({{}, {{DataRequest{std::move(args)}}}, {}});
  }

  void grow(const std::string& key, const std::string& type) {
    constexpr int kElements = 12'000;
    const std::string large(kRequestBytesMax - 1024, '1');
    if (type == "string") return run_command({"set", key, large});
    const std::map<std::string, std::string> adds{
        {"hash", "hset"}, {"list", "rpush"}, {"set", "sadd"}, {"zset", "zadd"}, {"stream", "xadd"}};
    if (!adds.contains(type)) return;
    std::vector<std::string> all{adds.at(type), key};
    for (int i = 0; i < kElements; ++i) {
      if (type == "stream") run_command({"xadd", key, "*", "f", "v"});
      all.insert(all.end(), 2, std::to_string(1000 + i));
    }
    if (type != "stream") run_command(std::move(all));
    if (type != "list") return;
    for (const char* push : {"lpush", "rpush"}) run_command({push, key, large});
  }

  test::MachineStore store_;
};

}  // namespace

TEST_CASE("costs: no command exceeds its bound on a large key") {
  const Names names(0);
  std::vector<std::pair<std::string, TxnRequest>> requests;  // with the type of their key
  const auto add = [&](const std::string& type, std::vector<std::string> args) {
    args.insert(args.begin() + 1, names.key);
    requests.emplace_back(type, TxnRequest{{}, {{DataRequest{std::move(args)}}}, {}});
  };
  for (const Form& form : all_forms()) {
    const Command command = form.make(names, 0);
    const auto* body = command.body ? std::get_if<TxnRequest>(&*command.body) : nullptr;
    const std::optional<TxnRequest> txn = body != nullptr ? *body : planned(command);
    if (txn && only_data_command(*txn) != nullptr) {
      requests.emplace_back(form.type.empty() ? "string" : form.type, *txn);
    }
  }
  for (const std::string& type : key_types()) add(type, {"del.some"});
  add("stream", {"xadd", "maxlen", "~", "1", "*", "f", "v"});
  add("stream", {"xadd", "maxlen", "1", "*", "f", "v"});
  add("string", {"set", "v", "get"});
  add("list", {"lpop", "20000"});

  std::set<std::string> checked, expensive;
  for (const std::string& type : key_types()) {
    LargeKeys keys(names, type);
    for (const auto& [key_type, txn] : requests) {
      if (key_type != type) continue;
      const std::string& name = only_data_command(txn)->args.front();
      const std::uint64_t cost = worst_case_cost(txn);
      if (is_script(*find_data_command(name))) continue;
      INFO(name, " on a ", type);
      if (cost < kUnboundedCost) {
        CHECK(keys.stays_within(txn, cost));
        checked.insert(name);
      } else if (!keys.stays_within(txn, costs::kReadsValue)) {
        expensive.insert(name);
      }
    }
  }
  for (const DataCommand& command : data_commands()) {
    INFO(command.name);
    CHECK((command.cost.of_data == nullptr || checked.contains(std::string(command.name))));
  }
  // The keys are large enough to refute a wrong bound.
  for (const char* name : {"hgetall", "lpop", "smembers", "xadd"}) CHECK(expensive.contains(name));
}

}  // namespace capstan::laws
