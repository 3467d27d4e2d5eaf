#include "lab/check/causal.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

namespace capstan::lab {
namespace {

// Operations by number, and which must come before which.
class Order {
 public:
  explicit Order(std::size_t operations) : after_(operations) {}

  void add(std::size_t first, std::size_t then) { after_[first].push_back(then); }

  // All of them in such an order. Shorter: those that are missing wait for each other.
  std::vector<std::size_t> sorted() const {
    std::vector<std::size_t> waits(after_.size()), out;
    for (const auto& next : after_) {
      for (const std::size_t op : next) ++waits[op];
    }
    for (std::size_t op = 0; op < waits.size(); ++op) {
      if (waits[op] == 0) out.push_back(op);
    }
    for (std::size_t at = 0; at < out.size(); ++at) {
      for (const std::size_t op : after_[out[at]]) {
        if (--waits[op] == 0) out.push_back(op);
      }
    }
    return out;
  }

  // Some that come one before the other and the last before the first; there are some.
  std::vector<std::size_t> ring() const {
    std::vector<bool> free(after_.size());
    for (const std::size_t op : sorted()) free[op] = true;
    // Each that is not free has one before it that is not.
    std::vector<std::size_t> before(after_.size());
    for (std::size_t op = 0; op < after_.size(); ++op) {
      if (free[op]) continue;
      for (const std::size_t next : after_[op]) before[next] = op;
    }
    std::vector<bool> passed(after_.size());
    auto at = static_cast<std::size_t>(std::ranges::find(free, false) - free.begin());
    for (; !passed[at]; at = before[at]) passed[at] = true;
    std::vector<std::size_t> out{at};
    for (std::size_t op = before[at]; op != at; op = before[op]) out.push_back(op);
    std::ranges::reverse(out);
    return out;
  }

  const std::vector<std::size_t>& after(std::size_t op) const { return after_[op]; }

 private:
  std::vector<std::vector<std::size_t>> after_;
};

class Check {
 public:
  Check(const History& history, const History& afterwards) : afterwards_(afterwards) {
    choose(history);
  }

  std::string run() {
    Order order(all_.size());
    follow_sessions(order);
    if (!failure_.empty()) return failure_;
    const std::vector<std::size_t> sorted = order.sorted();
    if (sorted.size() < all_.size()) return told("These operations form a causal cycle:", order);
    clocks_.resize(all_.size());
    for (const std::size_t op : sorted) {
      Clock& clock = clocks_[op];
      clock.resize(chains_);
      if (all_[op]->is_write()) clock[chain_of_[op]] = static_cast<std::uint32_t>(op + 1);
      for (const std::size_t next : order.after(op)) {
        Clock& later = clocks_[next];
        later.resize(chains_);
        for (std::size_t i = 0; i < chains_; ++i) later[i] = std::max(later[i], clock[i]);
      }
      if (all_[op]->is_write()) continue;
      judge(*all_[op], order, std::exchange(clock, {}));
      if (!failure_.empty()) return failure_;
    }
    // What was read and then lost in a crash had never been acknowledged.
    Clock acknowledged(chains_);
    for (std::size_t op = 0; op < all_.size(); ++op) {
      if (all_[op]->is_write() && all_[op]->acknowledged())
        acknowledged[chain_of_[op]] = UINT32_MAX;
    }
    for (const Operation& read : afterwards_) {
      if (failure_.empty()) judge(read, order, acknowledged);
    }
    if (!failure_.empty()) return failure_;
    if (order.sorted().size() == all_.size()) return {};
    return told("No write order satisfies all reads. Each operation must precede the next:", order);
  }

 private:
  // A chain is the acknowledged writes of one client, or one unknown write. For each chain, a clock
  // has the number behind the last write that precedes an operation.
  using Clock = std::vector<std::uint32_t>;

  void choose(const History& history) {
    std::set<std::pair<std::string, std::string>> read;
    for (const History* part : {&history, &afterwards_}) {
      for (const Operation& op : *part) {
        if (op.acknowledged() && op.read) read.emplace(op.key, *op.read);
      }
    }
    for (const Operation& op : history) {
      const bool perhaps = op.outcome == Outcome::kUnknown && read.contains({op.key, op.value});
      if (op.acknowledged() || perhaps) all_.push_back(&op);
    }
    std::ranges::stable_sort(all_, {},
                             [](const Operation* op) { return std::pair(op->client, op->start); });
    std::map<std::uint32_t, std::size_t> by_client;
    chain_of_.resize(all_.size());
    for (std::size_t op = 0; op < all_.size(); ++op) {
      const Operation& write = *all_[op];
      if (!write.is_write()) continue;
      writes_[write.key][write.value] = op;
      chain_of_[op] = write.acknowledged()
                          ? by_client.try_emplace(write.client, chains_).first->second
                          : chains_;
      chains_ = std::max(chains_, chain_of_[op] + 1);
      by_chain_[write.key][chain_of_[op]].push_back(op);
    }
  }

  void follow_sessions(Order& order) {
    std::map<std::uint32_t, std::size_t> last;  // by client
    for (std::size_t op = 0; op < all_.size(); ++op) {
      const std::uint32_t client = all_[op]->client;
      if (const auto at = last.find(client); at != last.end()) order.add(at->second, op);
      if (all_[op]->acknowledged()) last[client] = op;
      if (const auto write = written_by(*all_[op])) order.add(*write, op);
    }
  }

  // The write of what was read, if anything was.
  std::optional<std::size_t> written_by(const Operation& read) {
    if (!read.read) return std::nullopt;
    const auto& writes = writes_[read.key];
    const auto at = writes.find(*read.read);
    if (at != writes.end()) return at->second;
    failure_ = "A read returned a value that was never written:\n  " + describe(read);
    return std::nullopt;
  }

  void judge(const Operation& read, Order& order, const Clock& seen) {
    const std::optional<std::size_t> shown = written_by(read);
    for (const auto& [chain, writes] : by_chain_[read.key]) {
      const auto unseen = std::ranges::lower_bound(writes, std::size_t{seen[chain]});
      if (unseen == writes.begin() || unseen[-1] == shown) continue;
      const std::size_t write = unseen[-1];  // the earlier ones of its chain precede it
      if (shown && clocks_[*shown][chain] > write) continue;
      if (shown && clocks_[write][chain_of_[*shown]] <= *shown) {
        order.add(write, *shown);  // at the same time, and it lost
        continue;
      }
      failure_ = "A read missed a write that causally precedes it:\n  " + describe(*all_[write]) +
                 "\n  " + describe(read);
      return;
    }
  }

  std::string told(const std::string& what, const Order& order) const {
    std::string out = what;
    for (const std::size_t op : order.ring()) out += "\n  " + describe(*all_[op]);
    return out;
  }

  const History& afterwards_;
  std::vector<const Operation*> all_;
  std::map<std::string, std::map<std::string, std::size_t>> writes_;  // by key and value
  std::map<std::string, std::map<std::size_t, std::vector<std::size_t>>> by_chain_;  // by key
  std::vector<std::size_t> chain_of_;
  std::size_t chains_ = 0;
  std::vector<Clock> clocks_;
  std::string failure_;
};

}  // namespace

std::string check_causal(const History& history, const History& afterwards) {
  return Check(history, afterwards).run();
}

bool causal_check_fits(const History& history) {
  std::set<std::uint32_t> writers;
  for (const Operation& op : history) {
    if (op.is_write() && op.outcome != Outcome::kFailed) writers.insert(op.client);
  }
  return writers.size() * history.size() <= 200'000'000;
}

}  // namespace capstan::lab
