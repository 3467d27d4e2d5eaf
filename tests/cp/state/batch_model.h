// Compares random batches (cp/state/write_batch.h) with their writes as single commands. The writes
// come from the command table, and meet alarms, permissions, epochs, limits and outcome queries.
#pragma once

#include <doctest/doctest.h>

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/util/random.h"
#include "cp/state/write_batch.h"
#include "datatypes/data_command.h"
#include "engine/command_check.h"
#include "tests/cp/state/machine_store.h"

namespace capstan::test {

inline std::string result_text(const DataResult& result) {
  const Overloaded text{[](std::monostate) { return std::string("nil"); },
                        [](std::int64_t number) { return std::to_string(number); },
                        [](double score) { return std::to_string(score); },
                        [](const std::string& bytes) { return '"' + bytes; },
                        [](const DataWord& word) { return '+' + word.text; },
                        [](const DataError& error) { return '-' + error.text; },
                        [](const std::vector<DataResult>& items) {
                          std::string all = "[";
                          for (const DataResult& item : items) all += result_text(item) + ',';
                          return all;
                        }};
  return std::visit(text, result.value);
}

class BatchModel {
 public:
  explicit BatchModel(std::uint64_t seed) : rng_(seed) {
    for (const DataCommand& command : data_commands()) {
      const bool writes = command.kind != DataCommand::Kind::kReads;
      if (writes && is_batchable(command)) commands_.push_back(&command);
    }
    batched_.machine.key_events().want(true);
    single_.machine.key_events().want(true);
    apply_everywhere(cp::encode_command(cp::LayoutUpgrade{}));
    administer(KeyspaceRequest{KeyspaceRequest::Action::kCreate, {"k/", Mode::kCp}});
    using enum AuthRequest::Action;
    for (const AuthRequest& step :
         std::vector<AuthRequest>{{kAddUser, "root", "", "hash"},
                                  {kGrantRole, "root", "root"},
                                  {kAddUser, "u", "", "hash"},
                                  {kAddRole, "", "r"},
                                  {kGrantRole, "u", "r"},
                                  {.action = kGrantPermission,
                                   .role = "r",
                                   .permission = {Permission::Kind::kReadWrite, {"a", "c"}}},
                                  {kEnable, "", "", std::string(kAuthKeyBytes, 'k')}}) {
      administer(step);
    }
  }

  // Returns false at the first difference.
  bool run(int batches) {
    for (; batches > 0; --batches) {
      time_ += rng_.between(0, 200 * kMillisecond);
      apply_everywhere(cp::encode_command(cp::WallTime{time_, time_}));
      using enum AlarmRequest::Action;
      administer(AlarmRequest{rng_.chance(0.1) ? kRaise : kClear, {1}, AlarmType::kNoSpace});
      if (rng_.chance(0.2)) {
        administer(OutcomeRequest{.id = {kWriter, {sequence_ + 1 + rng_.below(8)}}});
      }
      if (!compare_batch()) return false;
    }
    return true;
  }
  // The number of writes, by the reason of their refusal.
  const std::map<Reason, int>& reasons() const { return reasons_; }

 private:
  static constexpr Actor kWriter{NodeId{2}, 1};

  void apply_everywhere(const std::string& command) {
    for (MachineStore* store : {&batched_, &follower_, &single_}) {
      REQUIRE(!store->machine.apply(command, {1}).refusal);
    }
  }
  void administer(const RequestBody& body) {
    apply_everywhere(cp::encode_command({{NodeId{1}, 1}, {++admin_sequence_}}, "", body,
                                        Principal{"root", 0}, last_epoch()));
  }
  Epoch last_epoch() const { return single_.machine.keyspaces().last_epoch(); }

  RequestBody draw_write(cp::WriteBatchBuilder& builder) {
    const std::vector<std::string> keys{"a", "b", "c", "k/a"};
    const std::vector<std::string> words{"0", "1", "2", "-3", "100", "*", "px", "left", "a", "b"};
    const auto word = [&] { return words[rng_.below(words.size())]; };
    const std::string& key = keys[rng_.below(keys.size())];
    if (rng_.chance(0.05)) {
      PutRequest put{.key = key, .value = word()};
      builder.add_put(put.key, put.value);
      return put;
    }
    const DataCommand* command = commands_[rng_.below(commands_.size())];
    if (rng_.chance(0.15)) command = find_data_command("del.some");
    DataRequest data{{std::string(command->name), key}};
    while (!command->fits(data.args.size())) data.args.push_back(word());
    if (command->arity < 0 && rng_.chance(0.3)) data.args.insert(data.args.end(), {word(), word()});
    builder.add(data);
    return TxnRequest{{}, {{std::move(data)}}, {}, true};
  }

  bool compare_batch() {
    cp::WriteBatchBuilder builder;
    std::vector<RequestBody> writes(1 + rng_.below(16));
    for (RequestBody& write : writes) write = draw_write(builder);
    RequestLimits limits = RequestLimits().at(ClusterVersion::k5);
    if (rng_.chance(0.1)) limits.write_bytes = 100;
    const cp::Command batch{.id = {kWriter, {sequence_ + 1}},
                            .request_id = {},
                            .who = Principal{rng_.chance(0.8) ? "root" : "u", 0},
                            .knows = rng_.chance(0.9) ? last_epoch() : Epoch{1},
                            .limits = limits,
                            .body = builder.batch()};
    const std::string bytes = cp::encode_batch(batch);
    const cp::Answerer other{{NodeId{3}, 1}};
    const cp::Applied all = batched_.machine.apply(bytes, {1});
    REQUIRE(follower_.machine.apply(bytes, {1}, &other).writes.empty());
    REQUIRE(all.writes.size() == writes.size());
    bool is_equal = true;
    for (std::size_t at = 0; at < writes.size(); ++at) {
      const bool is_put = std::holds_alternative<PutRequest>(writes[at]);
      const cp::Applied one = single_.machine.apply(
          cp::encode_command({kWriter, {++sequence_}}, "", writes[at], batch.who, batch.knows,
                             is_put ? std::nullopt : batch.limits),
          {1});
      const auto* txn = std::get_if<TxnResult>(&one.body);
      const DataResult value = txn ? std::get<DataResult>(txn->responses[0].result) : DataResult();
      const cp::AppliedWrite& part = all.writes[at];
      const Refusal why = one.refusal.value_or(Refusal());
      ++reasons_[why.reason];
      is_equal = is_equal && part.revision == one.revision &&
                 part.refusal.value_or(Refusal()).detail == why.detail &&
                 result_text(part.value) == result_text(value);
    }
    const std::uint64_t expected = single_.machine.fingerprint();
    return is_equal && batched_.machine.fingerprint() == expected &&
           follower_.machine.fingerprint() == expected &&
           batched_.machine.key_events().take() == single_.machine.key_events().take();
  }

  Rng rng_;
  std::vector<const DataCommand*> commands_;
  MachineStore batched_, follower_, single_;
  std::uint64_t sequence_ = 0, admin_sequence_ = 0;
  Micros time_ = 1'800'000'000 * kSecond;
  std::map<Reason, int> reasons_;
};

inline bool batches_equal_their_writes() { return BatchModel(1).run(300); }

}  // namespace capstan::test
