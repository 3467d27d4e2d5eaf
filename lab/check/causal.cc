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

class Set {  // of numbers
 public:
  explicit Set(std::size_t size) : words_((size + 63) / 64) {}
  void insert(std::size_t i) { words_[i / 64] |= std::uint64_t{1} << i % 64; }
  bool contains(std::size_t i) const { return (words_[i / 64] >> i % 64 & 1) != 0; }
  void join(const Set& other) {
    for (std::size_t i = 0; i < words_.size(); ++i) words_[i] |= other.words_[i];
  }

 private:
  std::vector<std::uint64_t> words_;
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
    // Which writes each operation comes after.
    before_.assign(all_.size(), Set(all_.size()));
    for (const std::size_t op : sorted) {
      for (const std::size_t next : order.after(op)) {
        before_[next].join(before_[op]);
        if (all_[op]->is_write()) before_[next].insert(op);
      }
    }
    for (std::size_t op = 0; op < all_.size() && failure_.empty(); ++op) {
      if (!all_[op]->is_write()) {
        judge(*all_[op], order, [&](std::size_t write) { return before_[op].contains(write); });
      }
    }
    for (const Operation& read : afterwards_) {
      if (failure_.empty()) {
        // What was read and then lost in a crash had never been acknowledged.
        judge(read, order, [this](std::size_t write) { return all_[write]->acknowledged(); });
      }
    }
    if (!failure_.empty()) return failure_;
    if (order.sorted().size() == all_.size()) return {};
    return told("No write order satisfies all reads. Each operation must precede the next:", order);
  }

 private:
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
    std::ranges::sort(all_, {},
                      [](const Operation* op) { return std::pair(op->client, op->start); });
    for (std::size_t op = 0; op < all_.size(); ++op) {
      if (all_[op]->is_write()) writes_[all_[op]->key][all_[op]->value] = op;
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

  template <typename HadSeen>
  void judge(const Operation& read, Order& order, const HadSeen& had_seen) {
    const std::optional<std::size_t> shown = written_by(read);
    for (const auto& [value, write] : writes_[read.key]) {
      if (write == shown || !had_seen(write)) continue;
      if (shown && !before_[write].contains(*shown)) {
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
  std::vector<Set> before_;
  std::string failure_;
};

}  // namespace

std::string check_causal(const History& history, const History& afterwards) {
  return Check(history, afterwards).run();
}

}  // namespace capstan::lab
