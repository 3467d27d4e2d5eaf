// A node of one map, behind the real front door: enough of etcd's semantics for clients to be
// content, and knobs for what a real node does rarely.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/storage/memory_base.h"
#include "core/storage/table.h"
#include "net/service/handler.h"

namespace capstan::test {

class FakeHandler final : public net::Handler, public net::AdminHandler {
 public:
  // Answers wait in `waiting` until answer_waiting() when true.
  bool defer_answers = false;
  // Given instead of an answer of the map.
  std::optional<Reply> forced;
  bool ready = true;
  bool has_leader = true;
  bool lab_allowed = true;
  Mode mode = Mode::kCp;
  bool changes_mode = false;
  Mode mode_of(ByteView /*key*/) const override { return mode; }
  std::int64_t now = 1'000'000;  // ms, for keys that end by themselves

  // Keys in a slice of a long range; 0: there are none. Every other time there is nothing now,
  // until go_on(). `slices_left`: so many slices, and then a refusal.
  std::size_t range_slice = 0;
  std::size_t slices_left = SIZE_MAX;
  bool go_on();  // false: nobody waits

  // What was asked, newest last; kept only while `keep_requests`.
  bool keep_requests = true;
  std::vector<Request> requests;
  std::uint64_t handled = 0;

  // If set, it answers all requests instead of the map.
  std::function<void(Request&&, Answer)> execute;

  // What watch() opens; to be set where somebody watches.
  std::function<std::unique_ptr<WatchStream>(WatchOptions)> open_watch;

  Sequencing handle(Request&& request, Answer answer) override {
    take(std::move(request), std::move(answer));
    if (changes_mode) return Sequencing::kNone;
    return mode == Mode::kCp ? Sequencing::kWithinKind : Sequencing::kTotal;
  }
  // If set, it gets the batches.
  std::function<void(Caller&&, Epoch, CommandBatch&)> execute_batch;
  std::function<bool(ByteView key)> can_order;
  void run_batch(Caller&& caller, Epoch epoch, CommandBatch& batch) override {
    if (execute_batch) execute_batch(std::move(caller), epoch, batch);
  }
  bool batches_cp_reads() const override { return execute_batch != nullptr; }
  bool orders_reads(ByteView key) const override { return can_order && can_order(key); }
  bool lacks_leader() const override { return !has_leader; }
  std::unique_ptr<BackupStream> backup(const Caller&, std::function<void()>) override {
    return nullptr;
  }
  std::unique_ptr<WatchStream> watch(WatchOptions options) override {
    return open_watch(std::move(options));
  }
  net::Health health() override;
  std::string metrics_text() override;
  void lab(net::LabCommand command, net::LabAnswer answer) override;
  std::unique_ptr<net::PictureStream> pictures(std::function<void()> ready) override;
  void ask_other(net::OtherCall call, net::OtherAnswer answer) override;
  void heal_report(std::string token, Epoch keyspace, net::OtherAnswer answer) override {
    answer(200, "{\"of\":\"" + token + "\",\"epoch\":" + std::to_string(keyspace.value) + "}");
  }
  std::string_view name_of(NodeId node) const override;

  // What who looks is shown from now on.
  void show(std::string picture);
  // What the map answers to somebody else; at once, and kept nowhere.
  Reply ask(RequestBody body);

  void answer_waiting();
  void wait(std::function<void()> ready) { to_go_on_.push_back(std::move(ready)); }
  std::size_t waiting() const { return waiting_.size(); }
  std::uint64_t revision() const { return revision_; }
  std::size_t keys() const { return map_.size(); }

 private:
  void take(Request&& request, Answer answer);
  class Data;
  Reply reply_to(const Request& request);
  RangeResult range(const RangeRequest& request) const;
  TxnResult txn(const TxnRequest& request);
  bool holds(const Compare& compare) const;
  bool puts(const TxnRequest& request) const;
  ResponseOp run(const RequestOp& op);
  StatusResult status() const;

  std::map<std::string, KeyValue, std::less<>> map_;
  MemoryBase base_;
  Table table_{base_};  // of collections
  std::uint64_t revision_ = 1;
  std::uint64_t writes_ = 0;
  std::vector<std::pair<Request, Answer>> waiting_;
  std::vector<net::LabFault> faults_;
  std::vector<std::function<void()>> to_go_on_;
  std::string picture_;
  std::vector<std::function<void()>> looking_;
};

}  // namespace capstan::test
