#include "lab/run/half.h"

#include <algorithm>
#include <utility>

#include "core/api/key_range.h"
#include "core/util/overloaded.h"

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
    }
  }
  void operator()(RangeRequest& r) const { (*this)(r.range); }
  void operator()(DeleteRangeRequest& r) const { (*this)(r.range); }
  void operator()(PutRequest& r) const { r.key.insert(0, prefix_); }
  void operator()(DataRequest& r) const { r.args[1].insert(0, prefix_); }
  void operator()(TxnRequest& r) const {
    for (RequestOp& op : r.success) std::visit(*this, op.op);
  }
  template <class Other>
  void operator()(Other&) const {}

  void strip(ClientReply& reply) const {
    for (KeyValue& kv : reply.kvs) kv.key.erase(0, prefix_.size());
  }

 private:
  std::string prefix_;
};

}  // namespace

Ask Half::asker() {
  return [ask = cluster_.asker(), under = Under(prefix())](std::uint32_t node, RequestBody body,
                                                           Micros patience, ClientCallback done) {
    std::visit(under, body);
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

}  // namespace capstan::lab
