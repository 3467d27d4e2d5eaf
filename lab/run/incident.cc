#include "lab/run/incident.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <map>
#include <nlohmann/json.hpp>
#include <utility>

#include "core/util/json_depth.h"
#include "datatypes/data_command.h"
#include "lab/check/additions.h"
#include "lab/run/incident_fields.h"
#include "net/peer/faults.h"

namespace capstan::lab {
namespace {

using Json = nlohmann::json;

constexpr std::int64_t kIncidentVersion = 2;
constexpr Micros kRecordedTimeMax = Micros{1} << 53;
constexpr Micros kRecordedDay = 86'400 * kSecond;
constexpr Micros kRecordedDaysMax = 365;
// The links of a leaving member can close this long before its removal is recorded.
constexpr Micros kRemovalLead = kElectionTimeout;

std::unexpected<Error> malformed(const std::string& file, std::string_view text, std::size_t offset,
                                 const std::string& why) {
  const auto line = std::ranges::count(text.substr(0, offset), '\n') + 1;
  return fail(ErrorCode::kMalformed, file + ':' + std::to_string(line) + ": " + why);
}

PlanOptions recorded_plan(IncidentFields& fields) {
  constexpr std::string_view kDistributions[] = {"uniform", "zipf"};
  PlanOptions plan;
  plan.seed = static_cast<std::uint64_t>(fields.integer("seed", 0, INT64_MAX));
  plan.nodes = static_cast<std::uint32_t>(fields.integer("nodes", 2, kLabNodesMax));
  plan.keys = static_cast<std::uint32_t>(fields.integer("keys", 1, 1'000'000));
  plan.zipf = fields.choice("keys_drawn", kDistributions) == 1;
  plan.writes_per_second =
      static_cast<std::uint32_t>(fields.integer("writes_per_second_per_node", 1, 20'000));
  plan.cut_at = fields.integer("cut_at_us", 0, kLoadDurationMax);
  plan.heal_at = fields.integer("heal_at_us", plan.cut_at, kLoadDurationMax);
  plan.load_end = fields.integer("load_end_us", plan.heal_at, kLoadDurationMax);
  plan.type = static_cast<ValueType>(fields.choice("type", kValueTypes));
  plan.fault = static_cast<Fault>(fields.choice("fault", kFaults));
  if (Result<Sides> sides = parse_sides(fields.text("cut"), plan.nodes)) {
    plan.sides = *std::move(sides);
  } else {
    fields.reject("cut", "a partition (" + sides.error().context + ')');
  }
  const std::string leader = fields.text("leader");
  for (std::uint32_t node = 0; node < plan.nodes; ++node) {
    if (leader == node_name(node)) plan.leader = node;
  }
  if (!leader.empty() && !plan.leader) fields.reject("leader", "a node name or an empty string");
  // Release 0.1.0 does not write these.
  if (plan.zipf && fields.has("skew")) plan.skew = fields.non_negative("skew");
  if (fields.has("rtt_us")) plan.links.rtt = fields.integer("rtt_us", 0, kRttMax);
  if (fields.has("bits_per_second") &&
      fields.integer("bits_per_second", 0, net::kBandwidthMax) != 0) {
    plan.links.bits_per_second =
        fields.integer("bits_per_second", net::kBandwidthMin, net::kBandwidthMax);
  }
  if (fields.has("durability")) {
    plan.durability = static_cast<Durability>(fields.choice("durability", kDurabilityWords));
  }
  return plan;
}

// Of one comparison: it is run again.
Result<Incident> read_plan(const Json& json, const std::string& file, const std::string& text) {
  const auto rejected = [&](const IncidentFields& fields, std::size_t from) {
    const std::size_t at = text.find('"' + fields.invalid_field() + '"', from);
    return malformed(file, text, at == std::string::npos ? from : at, fields.error());
  };
  IncidentFields report(json);
  if (report.text("kind") != "compare") {
    report.reject("kind", "\"compare\", a report made without --workload and --sweep");
  }
  if (!report.has("plan") || !json["plan"].is_object()) report.reject("plan", "an object");
  if (!report.error().empty()) return rejected(report, 0);
  IncidentFields fields(json["plan"]);
  const PlanOptions plan = recorded_plan(fields);
  if (!fields.error().empty()) return rejected(fields, text.find("\"plan\""));
  Incident incident{.length = plan.load_end, .plan = plan};
  for (std::uint32_t node = 0; node < plan.nodes; ++node) incident.nodes.push_back(node_name(node));
  return incident;
}

// The simulation has its own wall clock.
void make_deadline_relative(std::vector<std::string>& command, Micros at) {
  const auto shift = [now = at / kMillisecond](std::string& deadline, std::int64_t least) {
    deadline = std::to_string(std::max(number_in(deadline), now + least) - now);
  };
  if (command[0] == "pexpireat") {
    command[0] = "pexpire";
    shift(command[2], 0);
  }
  if (command[0] != "set" && command[0] != "getex") return;
  for (std::size_t i = 2; i + 1 < command.size(); ++i) {
    if (command[i] != "pxat") continue;
    command[i] = "px";
    shift(command[i + 1], 1);
  }
}

// Of one node, or of several one after the other.
class Reader {
 public:
  explicit Reader(std::string prefix) : prefix_(std::move(prefix)) {}
  Status read_file(const std::string& name, std::string_view text);
  Result<Incident> finish(const std::string& names);

 private:
  // An empty sentence: it was taken.
  std::string read(const Json& line, const std::string& file);
  std::string begin(IncidentFields& head);
  void read_member(IncidentFields& fields, Micros at);
  void read_request(IncidentFields& fields, Micros at);
  std::uint32_t number_of(const std::string& name) const {
    return static_cast<std::uint32_t>(std::ranges::find(out_.nodes, name) - out_.nodes.begin());
  }

  std::string prefix_;
  Incident out_;
  std::uint32_t node_ = 0;
  std::map<std::uint32_t, Micros> last_;  // of each node's lines
  // The file of each part between two headers, by its node and first time.
  std::map<std::pair<std::uint32_t, Micros>, std::string> parts_;
  bool starts_again_ = false, has_header_ = false, after_header_ = false;
};

std::string Reader::begin(IncidentFields& head) {
  constexpr std::string_view kRecordedModes[] = {"cp", "ap"};
  if (head.integer("v", 1, kIncidentVersion) == 1) out_.lacks_commands = true;
  const Mode mode = head.choice("mode", kRecordedModes) == 1 ? Mode::kAp : Mode::kCp;
  std::vector<std::string> nodes = head.texts("members");
  const std::string own = head.text("incident");
  const bool goes_on = head.has("goes_on") && head.boolean("goes_on");
  if (std::ranges::find(nodes, own) == nodes.end()) head.reject("incident", "one of \"members\"");
  if (!head.error().empty()) return head.error();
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
  const bool same_node = std::exchange(node_, number_of(own)) == number_of(own);
  out_.recorded_nodes.insert(node_);
  starts_again_ = last_.contains(node_) && ((same_node && starts_again_) || !goes_on);
  has_header_ = after_header_ = true;
  return "";
}

void Reader::read_member(IncidentFields& fields, Micros at) {
  const std::uint32_t other = number_of(fields.text("member"));
  const bool about_membership = fields.has("removed");
  const bool value = fields.boolean(about_membership ? "removed" : "heard");
  if (other == out_.nodes.size()) return;  // who was no member when this node started
  if (!about_membership) {
    out_.changes.push_back({at, node_, other, value});
  } else if (other != node_ && value) {
    Micros& first = out_.removals.try_emplace(other, at).first->second;
    first = std::min(first, at);
  } else if (other != node_) {
    out_.removals.erase(other);  // a member that returns is replayed as an outage
  }
}

void Reader::read_request(IncidentFields& fields, Micros at) {
  constexpr std::string_view kOps[] = {"get", "put", "if", "expire", "del", "add"};
  constexpr OpKind kOpKinds[] = {OpKind::kGet, OpKind::kPut,    OpKind::kPut,
                                 OpKind::kPut, OpKind::kDelete, OpKind::kAdd};
  constexpr std::string_view kResults[] = {"ok", "ok-local", "failed", "unknown"};
  const std::size_t op = fields.choice("op", kOps);
  const std::string_view outcome = kResults[fields.choice("outcome", kResults)];
  Incident::Request request{
      .op = {.at = at, .node = node_, .kind = kOpKinds[op], .key = fields.text("key")},
      .expiry = kOps[op] == "expire",
      .refused = outcome == "failed",
      .needs_consensus = fields.has("reason") && fields.text("reason") == "not_in_ap"};
  if (fields.has("range_end")) request.range_end = fields.text("range_end");
  if (fields.has("command") || request.expiry) {
    request.command = fields.texts("command");
    if (request.command.empty() || command_of({request.command}) == nullptr) {
      return fields.reject("command", "a data command and its arguments");
    }
    make_deadline_relative(request.command, at);
  }
  const bool error = fields.has("error") && fields.boolean("error");
  last_[node_] = std::max(last_[node_], at + fields.integer("took", 0, kRecordedDay));
  if (!request.op.key.starts_with(prefix_)) return;

  Incident::Counts& counts = out_.counts;
  out_.conditional += kOps[op] == "if" ? 1 : 0;
  if (request.op.kind == OpKind::kGet) {
    ++counts.reads;
    counts.read += outcome.starts_with("ok") ? 1 : 0;
  } else if (request.refused || error) {
    ++counts.refused;
  } else {
    ++(outcome == "unknown" ? counts.unknown : counts.accepted);
  }
  out_.load.push_back(std::move(request));
}

std::string Reader::read(const Json& line, const std::string& file) {
  IncidentFields fields(line);
  if (fields.has("incident")) return begin(fields);
  if (!has_header_) return "expected a header line with the field \"incident\"";
  if (fields.has("left_out")) {
    out_.left_out += static_cast<std::uint64_t>(fields.integer("left_out", 0, INT32_MAX));
    return fields.error();
  }
  const Micros at = fields.integer("at", 0, kRecordedTimeMax);
  if (std::exchange(after_header_, false)) {
    const auto [part, is_new] = parts_.try_emplace({node_, at}, file);
    if (!is_new) return "this recording was already read from " + part->second;
  }
  if (std::exchange(starts_again_, false)) {
    out_.changes.push_back({std::min(last_[node_], at), node_, node_, false});
    out_.changes.push_back({at, node_, node_, true});
  }
  last_[node_] = std::max(last_[node_], at);
  fields.has("member") ? read_member(fields, at) : read_request(fields, at);
  return fields.error();
}

Status Reader::read_file(const std::string& name, std::string_view text) {
  const std::string not_json = "expected one JSON object per line, or a complete compare report";
  has_header_ = false;
  // A line that only a crash explains: the last, or in front of a head.
  std::size_t torn = std::string_view::npos;
  for (std::size_t from = 0, end = 0; from < text.size(); from = end + 1) {
    end = std::min(text.find_first_of("\r\n", from), text.size());
    std::string_view content = text.substr(from, end - from);
    content = content.substr(0, content.find_last_not_of(" \t") + 1);
    if (content.empty()) continue;
    const Json line = Json::parse(depth_limited(content), nullptr, false);
    if (torn < from && !line.contains("incident")) return malformed(name, text, torn, not_json);
    torn = line.is_object() ? std::string_view::npos : from;
    if (line.is_object()) {
      const std::string why = read(line, name);
      if (!why.empty()) return malformed(name, text, from, why);
    } else if (!has_header_ || !line.is_discarded() || content.ends_with('}')) {
      return malformed(name, text, from, not_json);
    }
  }
  return {};
}

Result<Incident> Reader::finish(const std::string& names) {
  if (out_.load.empty()) {
    return fail(ErrorCode::kMalformed, names + ": the recording contains no requests" +
                                           (prefix_.empty() ? "" : " for the prefix " + prefix_));
  }
  std::ranges::stable_sort(out_.load, {}, [](const Incident::Request& one) { return one.op.at; });
  std::ranges::stable_sort(out_.changes, {}, &Incident::Change::at);
  const Micros begin = out_.load.front().op.at, end = out_.load.back().op.at;
  // An outage after the last request has no cost, and a removed member is not missed.
  std::erase_if(out_.changes, [&](const Incident::Change& change) {
    const auto left = [&](std::uint32_t node) {
      return out_.removals.contains(node) && change.at >= out_.removals[node] - kRemovalLead;
    };
    return !change.works && (change.at > end || left(change.a) || left(change.b));
  });
  std::uint64_t writes = 0;
  for (Incident::Request& request : out_.load) {
    request.op.at -= begin;
    if (request.op.kind == OpKind::kPut) request.op.value = "w" + std::to_string(++writes);
  }
  for (Incident::Change& change : out_.changes) change.at -= begin;
  for (auto& [node, at] : out_.removals) at -= begin;
  for (const auto& [node, last] : last_) out_.length = std::max(out_.length, last - begin);
  if (out_.length > kRecordedDaysMax * kRecordedDay) {
    return fail(ErrorCode::kMalformed,
                names + ": the values of \"at\" span more than a year; expected Unix microseconds");
  }
  return std::move(out_);
}

}  // namespace

Result<Incident> read_incident(const std::vector<std::string>& files,
                               const std::vector<std::string>& names, const std::string& prefix) {
  Reader reader(prefix);
  std::string all;
  for (std::size_t i = 0; i < files.size(); ++i) {
    const std::string name = i < names.size() ? names[i] : "input";
    all += (all.empty() ? "" : ", ") + name;
    if (const Json whole = Json::parse(depth_limited(files[i]), nullptr, false);
        whole.contains("kind")) {
      if (files.size() == 1 && prefix.empty()) return read_plan(whole, name, files[i]);
      return malformed(name, "", 0, "a report cannot be combined with other files or --prefix");
    }
    if (Status read = reader.read_file(name, files[i]); !read) return std::unexpected(read.error());
  }
  return reader.finish(all);
}

std::vector<IncidentOutage> outages_in(const Incident& incident) {
  std::vector<Incident::Change> changes = incident.changes;
  for (const auto& [node, at] : incident.removals) {
    for (std::uint32_t other = 0; other < incident.nodes.size(); ++other) {
      changes.push_back({at, node, other, true});
    }
  }
  std::ranges::stable_sort(changes, {}, &Incident::Change::at);
  std::vector<IncidentOutage> outages;
  std::set<std::pair<std::uint32_t, std::uint32_t>> broken;
  for (const Incident::Change& change : changes) {
    const std::pair<std::uint32_t, std::uint32_t> link = std::minmax(change.a, change.b);
    if (!change.works) {
      if (broken.empty()) outages.push_back({.from = std::max<Micros>(change.at, 0)});
      broken.insert(link);
    } else if (broken.erase(link) > 0 && broken.empty()) {
      outages.back().to = change.at;
      if (change.at <= 0) outages.pop_back();
    }
  }
  return outages;
}

}  // namespace capstan::lab
