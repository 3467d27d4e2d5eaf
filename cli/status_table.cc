#include "cli/status_table.h"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "cli/status_messages.h"
#include "node/config/terminal.h"

namespace capstan::node {
namespace {

using Messages = std::vector<StatusMessage>;

const PeerStatus* peer_in(const NodeView& node, const std::string& name) {
  if (!node.status) return nullptr;
  const auto it = std::ranges::find(node.status->peers, name, &PeerStatus::name);
  return it == node.status->peers.end() ? nullptr : &*it;
}

bool reaches(const NodeView& from, const NodeView& to) {
  const PeerStatus* peer = peer_in(from, to.name);
  if (peer == nullptr) return false;
  // A node that is rebuilding may not have opened the keyspace, although its links work.
  const auto rebuilds = [](const NodeView& node) {
    return node.status && node.status->lifecycle.state == "rebuilding";
  };
  return peer->self || peer->reachable ||
         (peer->round_trip >= 0 && (rebuilds(from) || rebuilds(to)));
}

std::string side_letter(int side) {
  return side < 0 ? "?" : std::string(1, static_cast<char>('A' + side % 26));
}

std::vector<std::string> reached_names(const NodeView& node) {
  std::vector<std::string> out;
  for (const PeerStatus& peer : node.status->peers) {
    if (!peer.self && peer.reachable) out.push_back(peer.name);
  }
  return out;
}

std::string joined(const std::vector<std::string>& names, const std::string& none) {
  std::string out;
  for (const std::string& name : names) out += (out.empty() ? "" : " ") + name;
  return out.empty() ? none : out;
}

int side_count(const std::vector<int>& sides) {
  return sides.empty() ? 0 : *std::ranges::max_element(sides) + 1;
}

Mode mode_of(const std::vector<NodeView>& nodes) {
  for (const NodeView& node : nodes) {
    if (node.status) return node.status->mode;
  }
  return Mode::kCp;
}

// The role, unless the lifecycle says more. --plain always prints the role.
const std::string& state_of(const StatusResult& s) {
  const std::string& state = s.lifecycle.state;
  const bool role_suffices =
      state.empty() || state == "serving" || (s.role == "recovering" && state != "duplicate");
  return role_suffices ? s.role : state;
}

std::string mebibytes(std::uint64_t bytes) {
  constexpr std::uint64_t kMiB = 1 << 20;
  return std::to_string(bytes / kMiB) + "." + std::to_string(bytes % kMiB * 10 / kMiB) + " MiB";
}

// "n3 is copying data: 12.0 MiB of about 96.5 MiB, 7.0 s left"
void add_lifecycle_lines(const std::vector<NodeView>& nodes, Messages& out) {
  for (const NodeView& node : nodes) {
    if (!node.status) continue;
    const LifecycleStatus& own = node.status->lifecycle;
    if (own.copied_bytes > 0 || own.total_bytes > 0) {
      out.push_back({node.name,
                     node.name + " is copying data: " + mebibytes(own.copied_bytes) +
                         (own.total_bytes > 0 ? " of about " + mebibytes(own.total_bytes) : "") +
                         (own.remaining > 0 ? ", " + duration_text(own.remaining) + " left" : "")});
    }
    // The verdict explains a lost quorum, and the errors explain the remaining states.
    const bool is_explained = own.state != "founding" && own.state != "joining" &&
                              own.state != "rebuilding" && own.state != "catching_up";
    if (is_explained || own.unready.empty()) continue;
    if (std::ranges::count(node.status->errors, own.unready.front()) > 0) continue;
    out.push_back({node.name, "not ready: " + own.unready.front()});
  }
}

bool any_lifecycle(const std::vector<NodeView>& nodes, bool (*test)(const LifecycleStatus&)) {
  return std::ranges::any_of(
      nodes, [test](const NodeView& node) { return node.status && test(node.status->lifecycle); });
}

TableRow row_of(const NodeView& node, int side, bool split, const std::string& no_peers) {
  if (!node.status) {
    return {{node.name, node.address.empty() ? "-" : node.address,
             node.why.empty() ? "no answer" : node.why, "-", "-", "-", "?"}};
  }
  const StatusResult& s = *node.status;
  const bool ap = s.mode == Mode::kAp;
  return {{node.name, node.address, s.role, joined(reached_names(node), no_peers),
           std::to_string(ap ? s.conflicts : s.term),
           std::to_string(ap ? s.revision.value : s.applied), split ? side_letter(side) : "-"}};
}

// "n1 and n2 have been unable to reach n3 for 4.1 s": one line for the nodes that miss the same
// peers, with the shortest of their times.
void add_lonely_lines(const std::vector<NodeView>& nodes, Messages& out) {
  struct Group {
    std::vector<std::string> missing;  // empty: all peers
    std::vector<std::string> names = {};
    Micros time = 0;
  };
  std::vector<Group> groups;
  for (const NodeView& node : nodes) {
    if (!node.status || node.status->alone_for < 0) continue;
    std::vector<std::string> missing;
    for (const PeerStatus& peer : node.status->peers) {
      const auto other = std::ranges::find(nodes, peer.name, &NodeView::name);
      if (other != nodes.end() && reaches(node, *other)) continue;
      if (!peer.self && !peer.reachable) missing.push_back(peer.name);
    }
    if (missing.empty()) continue;
    if (missing.size() + 1 == node.status->peers.size()) missing.clear();
    auto group = std::ranges::find(groups, missing, &Group::missing);
    if (group == groups.end()) {
      group = groups.insert(group, {.missing = missing, .time = node.status->alone_for});
    }
    group->names.push_back(node.name);
    group->time = std::min(group->time, node.status->alone_for);
  }
  for (const auto& [missing, names, time] : groups) {
    const std::string state =
        missing.empty() ? "isolated" : "unable to reach " + listed_ranges(missing);
    out.push_back({names.front(), listed_ranges(names) + (names.size() == 1 ? " has" : " have") +
                                      " been " + state + " for " + duration_text(time)});
  }
}

// "no quorum: n1 reaches 1 of 3 replicas", if no responding AP node has one. The line gives the
// cause of the node that reaches the most.
std::string no_quorum_line(const std::vector<NodeView>& nodes) {
  const NodeView* best = nullptr;
  const auto rank = [](const NodeView& node) {
    return std::pair(node.status->lifecycle.state == "serving", node.status->reachable);
  };
  for (const NodeView& node : nodes) {
    if (!node.status || node.status->role == "witness") continue;
    if (node.status->no_quorum.empty()) return "";
    if (best == nullptr || rank(node) > rank(*best)) best = &node;
  }
  return best == nullptr ? "" : "no quorum: " + best->name + " " + best->status->no_quorum + "\n";
}

// The writes that some AP nodes miss, as far as the others know. Each number is the worst of them.
struct Lag {
  std::vector<std::string> names;
  std::uint64_t writes = 0;
  std::int64_t keys = 0;
  Micros age = 0;  // below 0: a node has not met all others yet

  void add(const Lag& other) {
    names.insert(names.end(), other.names.begin(), other.names.end());
    writes = std::max(writes, other.writes);
    keys = std::max(keys, other.keys);
    age = std::min(age, other.age) < 0 ? -1 : std::max(age, other.age);
  }
  // "n2 is missing 1204 writes to 97 keys; it has all writes older than 3.1 s"
  std::string text() const {
    const bool is_one = names.size() == 1;
    return listed_ranges(names) + (is_one ? " is missing " : " are missing up to ") +
           std::to_string(writes) + (writes == 1 ? " write" : " writes") +
           (keys == 0 ? "" : " to " + std::to_string(keys) + (keys == 1 ? " key" : " keys")) +
           (age < 0 ? ""
                    : (is_one ? "; it has" : "; they have") +
                          (" all writes older than " + duration_text(age)));
  }
};

std::optional<Lag> lag_of(const NodeView& node, const std::vector<NodeView>& nodes) {
  if (!node.status || node.status->mode != Mode::kAp) return std::nullopt;
  Lag lag{.names = {node.name}, .age = node.status->complete_age};
  for (const NodeView& other : nodes) {
    if (!other.status) continue;
    for (const PeerStatus& peer : other.status->peers) {
      if (peer.id != node.status->id) continue;
      lag.writes = std::max(lag.writes, peer.lacks);
      lag.keys = std::max(lag.keys, peer.lacks_keys);
    }
  }
  if (lag.writes == 0 || (lag.age >= 0 && lag.age < kSecond)) return std::nullopt;
  return lag;
}

// The nodes of one side share a line if more than two of them are behind.
void add_lag_lines(const std::vector<NodeView>& nodes, const std::vector<int>& sides,
                   Messages& out) {
  std::map<int, std::vector<Lag>> by_side;
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    if (auto lag = lag_of(nodes[i], nodes)) by_side[sides[i]].push_back(*std::move(lag));
  }
  for (auto& [side, lags] : by_side) {
    if (lags.size() > 2) {
      for (std::size_t i = 1; i < lags.size(); ++i) lags.front().add(lags[i]);
      lags.resize(1);
    }
    for (const Lag& lag : lags) out.push_back({lag.names.front(), lag.text()});
  }
}

// "n1 and n2 do not hear each other, n3 hears both: not a partition", for a cut that a third
// bridges.
void add_bridge_lines(const std::vector<NodeView>& nodes, Messages& out) {
  const auto cut_off = [](const NodeView& from, const NodeView& to) {
    return from.status && !reaches(from, to);
  };
  for (std::size_t a = 0; a < nodes.size(); ++a) {
    for (std::size_t b = a + 1; b < nodes.size(); ++b) {
      if (!cut_off(nodes[a], nodes[b]) && !cut_off(nodes[b], nodes[a])) continue;
      std::vector<std::string> bridges;
      for (const NodeView& third : nodes) {
        if (&third == &nodes[a] || &third == &nodes[b] || !third.status) continue;
        if (reaches(third, nodes[a]) && reaches(third, nodes[b])) bridges.push_back(third.name);
      }
      if (bridges.empty()) continue;
      out.push_back({"", nodes[a].name + " and " + nodes[b].name +
                             " cannot reach each other, but " + listed_ranges(bridges) +
                             (bridges.size() == 1 ? " reaches" : " reach") +
                             " both: partial partition"});
    }
  }
}

void add_reported_lines(const std::vector<NodeView>& nodes, Messages& out) {
  for (const NodeView& node : nodes) {
    if (!node.status) continue;
    for (const std::string& error : node.status->errors) {
      const bool names_itself = error.starts_with("lab: ") || error.starts_with(node.name + " ");
      out.push_back({node.name, names_itself ? error : node.name + ": " + error});
    }
    for (const std::string& warning : node.status->warnings) {
      out.push_back({node.name, node.name + ": warning: " + warning});
    }
  }
}

// Nodes list the actors in the same order, but one that never met a disk prints its ID, not a name.
std::string without_node_names(const std::string& vector_text) {
  std::string out;
  bool in_name = true;
  for (const char c : vector_text) {
    in_name = in_name ? c != ':' : c == ' ';
    if (!in_name) out += c;
  }
  return out;
}

// One line for each default that differs from that of the mode.
void add_consistency_lines(const std::vector<NodeView>& nodes, Messages& out) {
  std::map<std::string, std::vector<std::string>> names;
  for (const NodeView& node : nodes) {
    if (!node.status) continue;
    const Consistency levels = node.status->consistency.served_in(node.status->mode);
    if (levels == Consistency().served_in(node.status->mode)) continue;
    names[to_text(levels)].push_back(node.name);
  }
  for (const auto& [levels, on] : names) {
    out.push_back({"", "default consistency on " + listed_ranges(on) + ": " + levels});
  }
}

// "zone eu: n1, n2 and n3"
void add_zone_lines(const std::vector<NodeView>& nodes, Messages& out) {
  std::map<std::string, std::vector<std::string>> names;
  for (const NodeView& node : nodes) {
    if (const PeerStatus* self = peer_in(node, node.name)) names[self->zone].push_back(node.name);
  }
  if (names.size() == names.count("")) return;
  for (const auto& [zone, members] : names) {
    out.push_back(
        {"", (zone.empty() ? "no zone" : "zone " + zone) + ": " + listed_ranges(members)});
  }
}

std::string verdict(const std::vector<NodeView>& nodes, const std::vector<int>& sides,
                    bool has_other_cluster) {
  int answered = 0;
  const StatusResult* best = nullptr;
  for (const NodeView& node : nodes) {
    if (!node.status) continue;
    ++answered;
    if (best == nullptr || node.status->reachable > best->reachable) best = &*node.status;
  }
  if (best == nullptr) return "no node responded\n";
  const int all = static_cast<int>(nodes.size());
  std::string out{to_text(best->mode)};
  if (best->mode == Mode::kCp) {
    out +=
        "  " + std::to_string(best->reachable) + " of " + std::to_string(best->voters) + " voters";
    const auto recovering = std::ranges::count_if(best->peers, [&](const PeerStatus& peer) {
      const auto node = std::ranges::find(nodes, peer.name, &NodeView::name);
      return (peer.self || peer.reachable) && !peer.learner && node != nodes.end() &&
             node->status && node->status->role == "recovering";
    });
    const int spare = best->reachable - static_cast<int>(recovering) - best->quorum;
    if (recovering > 0) out += ", " + std::to_string(recovering) + " recovering";
    if (spare < 0) {
      out += ", no quorum: writes are refused";
    } else {
      out += ", tolerates " + std::to_string(spare) + (spare == 1 ? " failure" : " failures");
    }
  } else {
    out += "  " + std::to_string(answered) + " of " + std::to_string(all) + " replicas respond";
  }
  if (side_count(sides) > 1) {
    out += "   PARTITION:";
    for (int side = 0; side < side_count(sides); ++side) {
      out += side == 0 ? " " : " | ";
      std::vector<std::string> names;
      for (std::size_t i = 0; i < nodes.size(); ++i) {
        if (sides[i] == side) names.push_back(nodes[i].name);
      }
      out += name_ranges(names);
    }
  }
  if (any_lifecycle(nodes, [](const LifecycleStatus& s) { return !s.data_loss.empty(); })) {
    return out + "   DATA LOSS\n";
  }
  if (has_other_cluster) return out + "   DIFFERENT CLUSTERS\n";
  if (any_lifecycle(nodes, [](const LifecycleStatus& s) { return s.state == "rebuilding"; })) {
    return out + "   rebuilding\n";
  }
  const bool same = all_equal(nodes) && (best->mode == Mode::kAp || side_count(sides) == 1);
  out += same ? "   converged" : best->mode == Mode::kAp && answered == all ? "   divergent" : "";
  return out + "\n";
}

}  // namespace

bool all_equal(const std::vector<NodeView>& nodes) {
  const StatusResult* first = nullptr;
  for (const NodeView& node : nodes) {
    if (!node.status) return false;
    const StatusResult& s = *node.status;
    if (s.role == "witness") continue;
    if (first == nullptr) first = &s;
    const bool same =
        s.mode == Mode::kAp
            ? without_node_names(s.vector_text) == without_node_names(first->vector_text) &&
                  s.digest_text == first->digest_text
            : s.revision == first->revision && s.applied == first->applied;
    if (!same) return false;
  }
  return first != nullptr;
}

std::vector<int> sides_of(const std::vector<NodeView>& nodes) {
  std::vector<int> sides(nodes.size(), -1);
  int next = 0;
  for (std::size_t first = 0; first < nodes.size(); ++first) {
    if (!nodes[first].status || sides[first] >= 0) continue;
    std::vector<std::size_t> waiting{first};
    sides[first] = next;
    while (!waiting.empty()) {
      const std::size_t at = waiting.back();
      waiting.pop_back();
      for (std::size_t other = 0; other < nodes.size(); ++other) {
        if (sides[other] >= 0 || !nodes[other].status) continue;
        if (!reaches(nodes[at], nodes[other]) || !reaches(nodes[other], nodes[at])) continue;
        sides[other] = next;
        waiting.push_back(other);
      }
    }
    ++next;
  }
  return sides;
}

std::string status_table(const std::vector<NodeView>& nodes, bool has_other_cluster,
                         const std::vector<std::string>& client_warnings) {
  const std::vector<int> sides = sides_of(nodes);
  const bool ap = mode_of(nodes) == Mode::kAp;
  std::vector<TableRow> rows{{"NODE", "ADDRESS", "STATE", "REACHES", ap ? "CONFLICTS" : "TERM",
                              ap ? "UPDATES" : "APPLIED", "SIDE"}};
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    rows.push_back(row_of(nodes[i], sides[i], side_count(sides) > 1, "none"));
    if (!nodes[i].status) continue;
    rows.back()[2] = state_of(*nodes[i].status);
    if (const auto reached = reached_names(nodes[i]); !reached.empty() && nodes.size() > 1) {
      rows.back()[3] = name_ranges(reached);
    }
  }
  Messages messages;
  add_lonely_lines(nodes, messages);
  add_lifecycle_lines(nodes, messages);
  add_lag_lines(nodes, sides, messages);
  add_bridge_lines(nodes, messages);
  add_consistency_lines(nodes, messages);
  add_zone_lines(nodes, messages);
  add_reported_lines(nodes, messages);
  for (const std::string& warning : client_warnings) messages.push_back({"", warning});
  std::vector<std::string> names(nodes.size());
  std::ranges::transform(nodes, names.begin(), &NodeView::name);
  return aligned(rows, {4, 5}) + verdict(nodes, sides, has_other_cluster) + no_quorum_line(nodes) +
         grouped_messages(messages, names);
}

std::string status_plain(const std::vector<NodeView>& nodes) {
  const std::vector<int> sides = sides_of(nodes);
  std::string out;
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    const TableRow row = row_of(nodes[i], sides[i], side_count(sides) > 1, "nobody");
    for (std::size_t c = 0; c < row.size(); ++c) out += (c == 0 ? "" : "\t") + row[c];
    out += "\n";
  }
  return out;
}

}  // namespace capstan::node
