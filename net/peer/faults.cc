#include "net/peer/faults.h"

#include <algorithm>
#include <iterator>

namespace capstan::net {

void Faults::cut(const std::vector<PeerFault>& drops) {
  std::erase_if(faults_, [](const auto& each) { return each.first.second == FaultKind::kDrop; });
  for (const PeerFault& drop : drops) set(drop);
}

void Faults::set(const PeerFault& fault) { faults_[{fault.peer, fault.kind}] = fault; }

PeerFault Faults::find(MemberId peer, FaultKind kind, Micros now) const {
  const auto found = faults_.find({peer, kind});
  return found != faults_.end() && now < found->second.until ? found->second : PeerFault{};
}

bool Faults::drops_in(MemberId peer, Micros now) const {
  return find(peer, FaultKind::kDrop, now).in;
}

bool Faults::drops_out(MemberId peer, Micros now) const {
  return find(peer, FaultKind::kDrop, now).out;
}

Micros Faults::delay_to(MemberId peer, Micros now) const {
  return find(peer, FaultKind::kDelay, now).delay;
}

std::int64_t Faults::loss_percent_to(MemberId peer, Micros now, std::size_t frame_bytes) const {
  const PeerFault fault = find(peer, FaultKind::kLoss, now);
  return frame_bytes > fault.above_bytes ? fault.loss_percent : 0;
}

std::int64_t Faults::bits_per_second_to(MemberId peer, Micros now) const {
  return find(peer, FaultKind::kBandwidth, now).bits_per_second;
}

std::vector<PeerFault> Faults::show(Micros now) const {
  std::vector<PeerFault> out;
  for (const auto& [which, fault] : faults_) {
    const bool acts = fault.kind == FaultKind::kDrop
                          ? fault.in || fault.out
                          : fault.delay > 0 || fault.loss_percent > 0 || fault.bits_per_second > 0;
    if (now < fault.until && acts) out.push_back(fault);
  }
  return out;
}

// ---- The cut grammar ----------------------------------------------------------------------------

namespace {

using Names = std::vector<std::string>;

std::string trimmed(std::string_view text) {
  const std::size_t from = text.find_first_not_of(" \t");
  if (from == std::string_view::npos) return {};
  return std::string(text.substr(from, text.find_last_not_of(" \t") - from + 1));
}

Names split(std::string_view text, char at) {
  Names out;
  while (true) {
    const std::size_t end = text.find(at);
    out.push_back(trimmed(text.substr(0, end)));
    if (end == std::string_view::npos) return out;
    text.remove_prefix(end + 1);
  }
}

std::string joined(const Names& names, std::string_view between) {
  std::string out;
  for (const std::string& name : names) {
    if (!out.empty()) out += between;
    out += name;
  }
  return out;
}

// "n1", "n1 and n2", "n1, n2 and n3".
std::string listed(Names names) {
  if (names.size() < 2) return joined(names, "");
  const std::string last = names.back();
  names.pop_back();
  return joined(names, ", ") + " and " + last;
}

bool contains(const Names& names, const std::string& name) {
  return std::find(names.begin(), names.end(), name) != names.end();
}

Names without(const Names& names, const Names& taken) {
  Names out;
  std::copy_if(names.begin(), names.end(), std::back_inserter(out),
               [&](const std::string& name) { return !contains(taken, name); });
  return out;
}

std::string example(const Names& names, std::string_view verb) {
  const std::string sides =
      names.size() < 2 ? "n1 / n2,n3"
                       : names.front() + " / " + joined({names.begin() + 1, names.end()}, ",");
  return "capstan lab " + std::string(verb) + ' ' + sides;
}

Status check_name(const std::string& name, const Names& names) {
  if (contains(names, name)) return {};
  return fail(ErrorCode::kInvalid,
              "unknown node \"" + name + "\"; the members are " + listed(names));
}

// Those on no side still reach every side, so there is a way round through them.
void note_bridges(Cut& cut, const Names& names) {
  Names placed;
  for (const Names& side : cut.sides) placed.insert(placed.end(), side.begin(), side.end());
  const Names bridges = without(names, placed);
  if (bridges.empty()) return;
  const Names& first = cut.sides.front();
  cut.notes.push_back("partial partition: " + listed(bridges) + " still " +
                      (bridges.size() == 1 ? "reaches " : "reach ") + listed(placed) +
                      ". To isolate " + listed(first) + ": capstan lab cut " + joined(first, ",") +
                      " / " + joined(without(names, first), ","));
}

}  // namespace

Result<Cut> parse_cut(std::string_view text, const Names& names, std::string_view verb) {
  Cut cut;
  Names seen;
  for (const std::string& side_text : split(text, '/')) {
    Names& side = cut.sides.emplace_back();
    for (const std::string& name : split(side_text, ',')) {
      if (name.empty()) {
        return fail(ErrorCode::kInvalid,
                    "\"" + trimmed(text) +
                        "\" has an empty side or name. Example: " + example(names, verb));
      }
      if (Status known = check_name(name, names); !known) return std::unexpected(known.error());
      if (contains(seen, name)) {
        return fail(ErrorCode::kInvalid, name + " is listed twice; a node can be on only one side");
      }
      seen.push_back(name);
      side.push_back(name);
    }
  }
  if (cut.sides.size() == 1) cut.sides.push_back(without(names, seen));
  if (cut.sides.back().empty()) {
    return fail(
        ErrorCode::kInvalid,
        "\"" + trimmed(text) +
            "\" names every node, so the other side is empty. Example: " + example(names, verb));
  }
  for (const Names& a : cut.sides) {
    for (const Names& b : cut.sides) {
      if (&a == &b) continue;
      for (const std::string& from : a) {
        for (const std::string& to : b) cut.drops.push_back({from, to});
      }
    }
  }
  std::sort(cut.drops.begin(), cut.drops.end());
  note_bridges(cut, names);
  return cut;
}

Result<Cut> parse_oneway(std::string_view text, const Names& names) {
  std::string spaced(text);
  std::replace(spaced.begin(), spaced.end(), '>', ' ');
  std::replace(spaced.begin(), spaced.end(), '\t', ' ');
  Names words = split(spaced, ' ');
  std::erase(words, "");
  if (words.size() != 2) {
    return fail(
        ErrorCode::kInvalid,
        "oneway requires a source node and a destination node. Example: capstan lab oneway n1 n2");
  }
  for (const std::string& name : words) {
    if (Status known = check_name(name, names); !known) return std::unexpected(known.error());
  }
  if (words[0] == words[1]) {
    return fail(ErrorCode::kInvalid,
                words[0] + " cannot be partitioned from itself; specify two different nodes");
  }
  Cut cut;
  cut.sides = {{words[0]}, {words[1]}};
  cut.drops = {{words[0], words[1]}};
  if (const Names others = without(names, words); !others.empty()) {
    cut.notes.push_back("asymmetric partition: " + words[1] + " receives no messages from " +
                        words[0] + "; " + listed(others) +
                        (others.size() == 1 ? " still reaches" : " still reach") + " both");
  }
  return cut;
}

std::vector<NamedFault> faults_of(const Cut& cut, std::string_view name) {
  std::vector<NamedFault> out;
  const auto fault_with = [&](const std::string& peer) -> NamedFault& {
    for (NamedFault& fault : out) {
      if (fault.peer == peer) return fault;
    }
    return out.emplace_back(NamedFault{.peer = peer});
  };
  for (const DirectedDrop& drop : cut.drops) {
    if (drop.from == name) fault_with(drop.to).drop_out = true;
    if (drop.to == name) fault_with(drop.from).drop_in = true;
  }
  return out;
}

}  // namespace capstan::net
