#include "lab/run/half.h"

#include <algorithm>
#include <utility>

#include "core/api/key_range.h"
#include "core/util/overloaded.h"
#include "datatypes/data_command.h"
#include "datatypes/script_call.h"

namespace capstan::lab {
namespace {

const std::string kAllKeys(1, '\0');

// The same request among the keys with a prefix.
class Under {
 public:
  explicit Under(std::string prefix) : prefix_(std::move(prefix)) {}

  void operator()(KeyRange& range) const {
    if (range.end == kAllKeys) {
      range = {prefix_, end_of_prefix(prefix_)};
    } else {
      range.key.insert(0, prefix_);
      if (!range.end.empty()) range.end.insert(0, prefix_);
    }
  }
  void operator()(RangeRequest& r) const { (*this)(r.range); }
  void operator()(DeleteRangeRequest& r) const { (*this)(r.range); }
  void operator()(PutRequest& r) const { r.key.insert(0, prefix_); }
  void operator()(DataRequest& r) const {
    if (is_script(*command_of(r))) {  // its input repeats the keys
      ScriptCall call = ScriptCall::of(r).value();
      std::vector<std::string> keys(call.keys.begin(), call.keys.end());
      for (std::string& key : keys) key.insert(0, key.empty() ? "" : prefix_);
      call.keys.assign(keys.begin(), keys.end());
      r.args[ScriptCall::kFirstKey - 1] = call.request().args[ScriptCall::kFirstKey - 1];
    }
    command_of(r)->each_key(r.args, [this](std::string& key) { key.insert(0, prefix_); });
  }
  void operator()(TxnRequest& r) const {
    for (Compare& compare : r.compare) (*this)(compare.range);
    for (RequestOp& op : r.success) std::visit(*this, op.op);
  }
  template <class Other>
  void operator()(Other&) const {}

  void strip(ClientReply& reply) const {
    for (KeyValue& kv : reply.kvs) kv.key.erase(0, prefix_.size());
    if (!reply.details) return;
    for (ResponseOp& op : reply.details->txn.responses) {
      if (auto* data = std::get_if<DataResult>(&op.result)) strip(*data);
      if (auto* range = std::get_if<RangeResult>(&op.result)) {
        for (KeyValue& kv : range->kvs) strip(kv.key);
      }
    }
  }
  void strip(std::string& key) const {
    if (key.starts_with(prefix_)) key.erase(0, prefix_.size());
  }
  void strip(DataResult& result) const {  // LMPOP and ZMPOP return their key first
    auto* items = std::get_if<std::vector<DataResult>>(&result.value);
    if (items == nullptr || items->empty()) return;
    if (auto* key = std::get_if<std::string>(&items->front().value)) return strip(*key);
    for (DataResult& item : *items) strip(item);  // XREAD returns one such list per stream
  }

 private:
  std::string prefix_;
};

}  // namespace

Ask Half::asker() {
  return [ask = cluster_.asker(), under = Under(prefix()), fence = fence_](
             std::uint32_t node, ClientRequest body, Micros patience, ClientCallback done) {
    std::visit(under, body.body);
    body.epoch = fence;
    ask(node, std::move(body), patience,
        [under, done = std::move(done)](ClientReply reply) mutable {
          under.strip(reply);
          done(std::move(reply));
        });
  };
}

void Half::count_ready(std::function<void(std::uint32_t)> done) {
  cluster_.count_ready([this, done = std::move(done)](std::uint32_t ready) mutable {
    if (mode_ == Mode::kCp || ready < size()) return done(ready);
    make_keyspace(std::move(done));
  });
}

// Asked for again and again, until every node holds a copy.
void Half::make_keyspace(std::function<void(std::uint32_t)> done) {
  if (!epoch_) {
    KeyspaceRequest create{.action = KeyspaceRequest::Action::kCreate,
                           .rule = {.prefix = prefix()}};
    create.rule.mode = Mode::kAp;
    create.rule.merge = MergeRule::kLww;
    return cluster_.post(0, std::move(create), [this, done](Result<net::ApiReply> reply) {
      const auto* all = reply ? std::get_if<KeyspacesResult>(&reply->reply.body) : nullptr;
      if (all != nullptr) {
        const auto made = std::ranges::find(all->rules, prefix(), &KeyspaceRule::prefix);
        if (made != all->rules.end()) epoch_ = made->epoch;
      }
      done(0);
    });
  }
  const auto count = ready_counter(size(), std::move(done));
  for (std::uint32_t node = 0; node < size(); ++node) {
    status(node, [count, node](const Result<StatusResult>& status) {
      count(node, status && status->role == "replica");
    });
  }
}

void Half::conflicts(std::uint32_t node, std::function<void(Result<std::vector<Conflict>>)> done) {
  cluster_.conflicts_of(
      epoch_, node,
      [under = Under(prefix()), done = std::move(done)](Result<std::vector<Conflict>> log) {
        if (log) {
          for (Conflict& conflict : *log) under.strip(conflict.key);
        }
        done(std::move(log));
      });
}

}  // namespace capstan::lab
