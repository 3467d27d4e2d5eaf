#include "lab/program/explanation.h"

#include <algorithm>
#include <ranges>
#include <set>
#include <utility>

#include "core/util/check.h"

namespace capstan::lab {

std::string Explanation::sentence() const {
  return key == kNoKey ? text : text + " (key " + key + ')';
}

Explainer::Explainer(const History& entries, const ClientView& view) : view_(view) {
  for (const Operation& op : entries) by_key_[op.key].push_back(&op);
  for (auto& [key, ops] : by_key_) std::ranges::stable_sort(ops, {}, &Operation::start);
}

Explanation Explainer::explain(const Finding& finding, Micros since) const {
  constexpr std::size_t kRequestsMax = 6;
  std::vector<const Operation*> shown;
  const auto add = [&](const Operation* op) {
    const auto is_same_request = [&](const Operation* other) {
      const Exchange* exchange = view_.exchange_of(*op);
      return exchange == nullptr ? other->client == op->client
                                 : exchange == view_.exchange_of(*other);
    };
    if (op != nullptr && std::ranges::none_of(shown, is_same_request)) shown.push_back(op);
  };
  add(finding.request);
  add(finding.missed);
  if (const auto at = by_key_.find(finding.key); at != by_key_.end() && !finding.key.empty()) {
    for (const Operation* op : at->second | std::views::reverse) {
      if (shown.size() == kRequestsMax || op->start < since) break;
      if (finding.request == nullptr || op->start <= finding.at) add(op);
    }
  }
  std::ranges::stable_sort(shown, {}, &Operation::start);
  Explanation explanation{finding.kind, shown_key(finding.key), finding.text};
  for (const Operation* op : shown) {
    if (op == finding.request) explanation.request = explanation.requests.size();
    if (op == finding.missed) explanation.missed = explanation.requests.size();
    explanation.requests.push_back(view_.request_of(*op));
  }
  return explanation;
}

SequenceDiagram explanation_diagram(const Explanation& explanation,
                                    const std::vector<FaultWindow>& faults) {
  using Event = SequenceDiagram::Event;
  using enum Event::Kind;
  const std::vector<Exchange>& requests = explanation.requests;
  CAPSTAN_ASSERT(!requests.empty());
  std::map<std::uint64_t, std::size_t> clients;
  std::map<std::uint32_t, std::size_t> nodes;
  for (const Exchange& one : requests) clients[one.connection] = nodes[one.node] = 0;
  SequenceDiagram diagram;
  for (auto& [connection, lane] : clients) {
    lane = diagram.lanes.size();
    const bool is_numbered = connection != ClientView::kUnknownConnection && clients.size() > 1;
    diagram.lanes.push_back(is_numbered ? "Client " + std::to_string(connection + 1) : "Client");
  }
  for (auto& [node, lane] : nodes) {
    lane = diagram.lanes.size();
    diagram.lanes.push_back(node_name(node));
  }
  std::vector<Event>& events = diagram.events;
  for (std::size_t i = 0; const Exchange& one : requests) {
    const std::size_t client = clients[one.connection], node = nodes[one.node];
    events.push_back({kRequest, one.request, client, node, one.start});
    if (i++ == explanation.request && explanation.missed) {
      const Exchange& missed = requests[*explanation.missed];
      if (missed.node != one.node)
        events.push_back({kHeld, missed.request, nodes[missed.node], node, one.start});
    }
    if (!one.reply.empty()) events.push_back({kReply, one.reply, node, client, one.end});
  }
  const Micros last = std::ranges::max(requests, {}, &Exchange::end).end;
  for (const FaultWindow& fault : faults) {
    const bool is_crash = fault.fault == Fault::kKill;
    const std::string node = node_name(fault.sides.front().front());
    if (fault.from > last) continue;
    events.insert(events.begin(), {.kind = kFault,
                                   .text = node + (is_crash ? " is killed" : " is isolated"),
                                   .at = fault.from});
    if (fault.to < last) {
      events.push_back({.kind = kPlain,
                        .text = node + (is_crash ? " restarts" : " is reconnected"),
                        .at = fault.to});
    }
  }
  std::ranges::stable_sort(events, {}, &Event::at);
  return diagram;
}

}  // namespace capstan::lab
