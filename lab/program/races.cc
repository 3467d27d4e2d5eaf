#include "lab/program/races.h"

#include <algorithm>
#include <map>
#include <string_view>

#include "lab/run/key_prefixes.h"

namespace capstan::lab {
namespace {

std::string shown_prefix(std::string_view stored) {
  return shown_bytes(key_prefix(client_key(stored)), 60);
}

// A connection that the proxy did not follow stays on its node.
bool have_different_connections(const Operation& a, const Operation& b, const ClientView& view) {
  const Exchange *first = view.exchange_of(a), *second = view.exchange_of(b);
  return first != nullptr && second != nullptr ? first->connection != second->connection
                                               : a.node != b.node;
}

// `ops` are the requests for one key. Returns those that overlap an earlier one.
std::vector<const Operation*> overlapping_requests(std::vector<const Operation*> ops,
                                                   const ClientView& view) {
  std::ranges::stable_sort(ops, {}, &Operation::start);
  std::vector<const Operation*> found;
  const Operation *longest = nullptr, *longest_write = nullptr;  // by end
  for (const Operation* op : ops) {
    const Operation* other = op->is_write() ? longest : longest_write;
    if (other != nullptr && other->end > op->start && have_different_connections(*op, *other, view))
      found.push_back(op);
    if (longest == nullptr || op->end > longest->end) longest = op;
    if (op->is_write() && (longest_write == nullptr || op->end > longest_write->end))
      longest_write = op;
  }
  return found;
}

}  // namespace

Races find_races(const History& entries, const ClientView& view,
                 const std::vector<Finding>& findings, const TestsOfRequests& tests) {
  Races races;
  std::map<std::string_view, std::vector<const Operation*>> by_key;
  std::set<Micros> resets;
  for (const Operation& op : entries) {
    if (view.is_reset(op)) {
      resets.insert(op.start);
    } else if (op.value.empty() && !op.key.empty()) {
      by_key[op.key].push_back(&op);
      if (op.is_write() && op.acknowledged()) races.written.insert(shown_prefix(op.key));
    }
  }
  for (const auto& [key, ops] : by_key) {
    for (const Operation* op : overlapping_requests(ops, view))
      races.overlapping.insert({shown_prefix(key), tests.possible(*op)});
  }
  for (const Finding& one : findings) {
    if (one.kind != Anomaly::kConcurrentWrite) continue;
    const auto reset = resets.upper_bound(one.missed->start);
    const std::optional<std::size_t> test = tests.likely(*one.request);
    if ((reset == resets.end() || *reset > one.at) && test && test == tests.likely(*one.missed) &&
        have_different_connections(*one.request, *one.missed, view))
      races.merged.insert({shown_prefix(one.key), tests.possible(*one.request)});
  }
  return races;
}

}  // namespace capstan::lab
