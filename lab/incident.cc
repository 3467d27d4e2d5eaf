#include "lab/incident.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <map>
#include <nlohmann/json.hpp>
#include <utility>

#include "node/version.h"

namespace capstan::lab {
namespace {

using Json = nlohmann::json;

Error malformed(const std::string& why) { return {ErrorCode::kMalformed, why}; }

// Of one comparison: it is run again.
Result<Incident> read_plan(const Json& json) {
  const Json plan = json.value("plan", Json::object());
  PlanOptions options;
  options.seed = plan.value("seed", options.seed);
  options.nodes = plan.value("nodes", options.nodes);
  options.keys = plan.value("keys", options.keys);
  options.zipf = plan.value("keys_drawn", "uniform") == "zipf";
  options.writes_per_second = plan.value("writes_per_second_per_node", options.writes_per_second);
  options.cut_at = plan.value("cut_at_us", options.cut_at);
  options.heal_at = plan.value("heal_at_us", options.heal_at);
  options.load_end = plan.value("load_end_us", options.load_end);
  const std::string type = plan.value("type", "register"), fault = plan.value("fault", "cut");
  const auto* known_type = std::ranges::find(kValueTypes, type);
  const std::optional<Fault> known_fault = fault_of(fault);
  if (known_type == std::end(kValueTypes) || !known_fault) {
    return std::unexpected(
        malformed("the plan has an unsupported type or fault: " + type + ", " + fault));
  }
  options.type = static_cast<ValueType>(known_type - std::begin(kValueTypes));
  options.fault = *known_fault;
  Result<Sides> sides = parse_sides(plan.value("cut", ""), options.nodes);
  if (!sides)
    return std::unexpected(
        malformed("the plan has an invalid partition: " + sides.error().context));
  options.sides = *std::move(sides);
  Incident incident;
  for (std::uint32_t node = 0; node < options.nodes; ++node) {
    incident.nodes.push_back(node_name(node));
    if (plan.value("leader", "") == incident.nodes.back()) options.leader = node;
  }
  incident.length = options.load_end;
  incident.plan = options;
  return incident;
}

// Of one node, or of several one after the other.
class Reader {
 public:
  // An empty sentence: it was taken.
  std::string read(const Json& line);
  Result<Incident> finish();

 private:
  std::string begin(const Json& head);
  std::uint32_t number_of(const std::string& name) const {
    return static_cast<std::uint32_t>(std::ranges::find(out_.nodes, name) - out_.nodes.begin());
  }
  void count(OpKind kind, const std::string& outcome);

  Incident out_;
  std::uint32_t node_ = 0;
  std::map<std::uint32_t, Micros> last_;  // of each node's lines
  bool starts_again_ = false;
};

std::string Reader::begin(const Json& head) {
  const Mode mode = head.value("mode", "") == "ap" ? Mode::kAp : Mode::kCp;
  const std::vector<std::string> nodes = head.value("members", std::vector<std::string>());
  const auto known = [this](const std::string& name) {
    return number_of(name) < out_.nodes.size();
  };
  if (out_.nodes.empty()) {
    out_.mode = mode;
    out_.nodes = nodes;
  }
  // Each lists them in its own order, and they may have changed since.
  if (mode != out_.mode || std::ranges::none_of(nodes, known)) {
    return "the files come from different clusters";
  }
  std::ranges::copy_if(nodes, std::back_inserter(out_.nodes), std::not_fn(known));
  const std::string own = head.value("incident", "");
  if (std::ranges::find(nodes, own) == nodes.end()) return "the header does not name its node";
  node_ = number_of(own);
  starts_again_ = last_.contains(node_) && (starts_again_ || !head.value("goes_on", false));
  return "";
}

void Reader::count(OpKind kind, const std::string& outcome) {
  const bool ok = outcome == "ok" || outcome == "ok-local";
  if (kind == OpKind::kGet) {
    ++out_.counts.reads;
    out_.counts.read += ok ? 1 : 0;
  } else {
    ++(ok ? out_.counts.accepted : outcome == "failed" ? out_.counts.refused : out_.counts.unknown);
  }
}

std::string Reader::read(const Json& line) {
  if (!line.is_object()) return "a line is not a JSON object";
  if (line.contains("incident")) return begin(line);
  if (out_.nodes.empty()) return "the header line is missing";
  if (line.contains("left_out")) {
    out_.left_out += line.value("left_out", std::uint64_t{0});
    return "";
  }
  const Micros at = line.value("at", Micros{0});
  if (std::exchange(starts_again_, false)) {
    out_.changes.push_back({last_[node_], node_, node_, false});
    out_.changes.push_back({at, node_, node_, true});
  }
  last_[node_] = std::max(last_[node_], at + line.value("took", Micros{0}));
  if (line.contains("member")) {
    const std::uint32_t other = number_of(line.value("member", ""));
    if (other == out_.nodes.size()) return "";  // who was no member when this node started
    out_.changes.push_back({at, node_, other, line.value("heard", false)});
    return "";
  }
  static const std::map<std::string, OpKind> kKinds{{"get", OpKind::kGet},
                                                    {"put", OpKind::kPut},
                                                    {"if", OpKind::kPut},
                                                    {"del", OpKind::kDelete},
                                                    {"add", OpKind::kAdd}};
  const std::string what = line.value("op", "");
  const auto kind = kKinds.find(what);
  if (kind == kKinds.end()) return "\"op\" must be get, put, if, del or add, not \"" + what + '"';
  out_.conditional += what == "if" ? 1 : 0;
  out_.load.push_back(
      {.at = at, .node = node_, .kind = kind->second, .key = line.value("key", "")});
  count(kind->second, line.value("outcome", ""));
  return "";
}

Result<Incident> Reader::finish() {
  if (out_.load.empty()) return std::unexpected(malformed("it contains no requests"));
  std::ranges::stable_sort(out_.load, {}, &PlannedOperation::at);
  std::ranges::stable_sort(out_.changes, {}, &Incident::Change::at);
  const Micros begin = out_.load.front().at;
  std::uint64_t writes = 0;
  for (PlannedOperation& op : out_.load) {
    op.at -= begin;
    if (op.kind == OpKind::kPut) op.value = "w" + std::to_string(++writes);
  }
  // The links of the start are no news, and what came after the last request cost nobody anything.
  for (Incident::Change& change : out_.changes) change.at = std::max<Micros>(change.at - begin, 0);
  std::erase_if(out_.changes,
                [&](const Incident::Change& change) { return change.at > out_.load.back().at; });
  for (const auto& [node, last] : last_) out_.length = std::max(out_.length, last - begin);
  return std::move(out_);
}

}  // namespace

Result<Incident> read_incident(const std::vector<std::string>& files) {
  Reader reader;
  for (const std::string& text : files) {
    if (const Json whole = Json::parse(text, nullptr, false);
        files.size() == 1 && whole.is_object() && whole.value("kind", "") == "compare") {
      return read_plan(whole);
    }
    std::string torn;  // a line that only a crash explains: the last, or in front of a head
    for (std::size_t from = 0; from < text.size();) {
      const std::size_t end = std::min(text.find('\n', from), text.size());
      const Json line =
          Json::parse(std::string_view(text).substr(from, end - from), nullptr, false);
      const bool empty = end == from;
      from = end + 1;
      if (empty) continue;
      const bool begins = line.is_object() && line.contains("incident");
      if (!torn.empty() && !begins) return std::unexpected(malformed(torn));
      torn = reader.read(line);
      if (begins && !torn.empty()) return std::unexpected(malformed(torn));
    }
  }
  return reader.finish();
}

}  // namespace capstan::lab
