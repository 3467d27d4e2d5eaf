// Reads workload files and defines the YCSB presets.
#include <algorithm>
#include <cctype>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <set>
#include <span>
#include <sstream>

#include "core/util/ascii.h"
#include "core/util/escape.h"
#include "lab/run/child_process.h"
#include "lab/run/script_runtime.h"
#include "lab/run/workload.h"
#include "node/config/options.h"
#include "node/config/toml_library.h"
#include "node/config/toml_limits.h"

namespace capstan::lab {
namespace {

constexpr std::size_t kWorkloadFileBytesMax = 1 << 20;
constexpr std::int64_t kAmountMax = 1'000'000'000;

// The core workloads of the Yahoo! Cloud Serving Benchmark. A record is one value of 1000 bytes.
struct YcsbPreset {
  std::string_view name, description;
  WorkloadAction read, write;
  double read_percent;
  KeyDistribution distribution = KeyDistribution::kZipfian;
};

std::optional<Workload> ycsb_workload(std::string_view name) {
  using enum WorkloadAction;
  static constexpr YcsbPreset kPresets[] = {
      {"ycsb-a", "50% reads, 50% updates", kRead, kUpdate, 50},
      {"ycsb-b", "95% reads, 5% updates", kRead, kUpdate, 95},
      {"ycsb-c", "100% reads", kRead, kUpdate, 100},
      {"ycsb-d", "95% reads of recent records, 5% inserts", kRead, kInsert, 95,
       KeyDistribution::kLatest},
      {"ycsb-e", "95% scans of 1 to 100 records, 5% inserts", kScan, kInsert, 95},
      {"ycsb-f", "50% reads, 50% read-modify-writes", kRead, kReadModifyWrite, 50}};
  const auto* preset = std::ranges::find(kPresets, name, &YcsbPreset::name);
  if (preset == std::end(kPresets)) return std::nullopt;
  Dataset data{.name = "user", .distribution = preset->distribution, .value_bytes = {1000, 1000}};
  data.mix[static_cast<std::size_t>(preset->read)] = preset->read_percent;
  data.mix[static_cast<std::size_t>(preset->write)] = 100 - preset->read_percent;
  return Workload{.name = std::string(name),
                  .description = std::string(preset->description),
                  .data = {data},
                  .preset = true};
}

std::vector<std::string_view> actions_of_type(ValueType type) {
  switch (type) {
    case ValueType::kRegister:
      return {"read", "update", "insert", "scan", "read-modify-write", "delete"};
    case ValueType::kSet:
      return {"read", "add"};
    case ValueType::kSiblings:
      return {"read", "update"};
    default:
      return {"read", "increment", "decrement"};
  }
}

// "a, b or c"
std::string word_alternatives(std::span<const std::string_view> words) {
  std::string text;
  for (std::size_t i = 0; i < words.size(); ++i) {
    if (i > 0) text += i + 1 == words.size() ? " or " : ", ";
    text += words[i];
  }
  return text;
}

bool is_name_character(unsigned char c) { return std::isalnum(c) != 0 || c == '-' || c == '_'; }

// Caught by parse_workload(), like the errors of toml++.
struct WorkloadMistake {
  std::size_t line;
  std::string message;
};

// A value in the file. Each accessor returns a valid value or throws WorkloadMistake.
class WorkloadField {
 public:
  WorkloadField(const toml::node* node, std::string_view name) : node_(node), name_(name) {}

  explicit operator bool() const { return node_ != nullptr; }
  std::size_t line() const { return node_->source().begin.line; }
  [[noreturn]] void reject(std::string message) const {
    throw WorkloadMistake{line(), std::move(message)};
  }
  [[noreturn]] void expected(const std::string& accepted) const {
    std::ostringstream shown;
    if (const auto* value = node_->as_string()) shown << " = \"" << value->get() << '"';
    if (const auto* value = node_->as_integer()) shown << " = " << value->get();
    if (const auto* value = node_->as_floating_point()) shown << " = " << value->get();
    reject(name_ + shown.str() + " is invalid; expected " + accepted + ".");
  }

  // Checks that this is a table with no other keys.
  void allow(const std::vector<std::string_view>& keys, const std::string& where) const {
    if (!node_->is_table()) expected("a table with the keys " + word_alternatives(keys));
    for (const auto& [key, value] : *node_->as_table()) {
      if (std::ranges::find(keys, key.str()) != keys.end()) continue;
      throw WorkloadMistake{key.source().begin.line, "unknown key \"" + std::string(key.str()) +
                                                         "\" " + where + "; expected " +
                                                         word_alternatives(keys) + "."};
    }
  }
  WorkloadField operator[](std::string_view key) const {
    return {node_->as_table()->get(key), key};
  }
  WorkloadField required(const std::string& key, const std::string& example) const {
    if (!(*this)[key]) reject(name_ + " requires \"" + key + "\", for example: " + example);
    return (*this)[key];
  }
  // The elements of an array. Any other value counts as an array of one.
  std::vector<WorkloadField> items() const {
    if (node_ == nullptr) return {};
    if (!node_->is_array()) return {*this};
    std::vector<WorkloadField> all;
    for (const toml::node& item : *node_->as_array()) all.emplace_back(&item, name_);
    return all;
  }

  std::string text(const std::string& accepted = "a quoted string") const {
    if (!node_->is_string()) expected(accepted);
    return node_->as_string()->get();
  }
  std::string identifier() const {
    const std::string accepted = "1 to 40 letters, digits, hyphens or underscores";
    std::string name = text(accepted);
    if (name.empty() || name.size() > 40 || !std::ranges::all_of(name, is_name_character))
      expected(accepted);
    return name;
  }
  std::size_t keyword(std::span<const std::string_view> words) const {
    const std::string accepted = word_alternatives(words);
    const auto found = std::ranges::find(words, ascii_lower(text(accepted)));
    if (found == words.end()) expected(accepted);
    return static_cast<std::size_t>(found - words.begin());
  }
  std::int64_t integer(std::int64_t low, std::int64_t high) const {
    const auto* value = node_->as_integer();
    if (value == nullptr || value->get() < low || value->get() > high) {
      expected("an integer from " + std::to_string(low) + " to " + std::to_string(high));
    }
    return value->get();
  }
  std::int64_t bytes(std::int64_t low, std::int64_t high) const {
    if (!node_->is_string()) return integer(low, high);
    const node::NumericValue value = node::size_value(text());
    if (!value || *value < low || *value > high) {
      expected(std::to_string(low) + " to " + std::to_string(high) +
               " bytes, such as 100 or \"4KiB\"");
    }
    return *value;
  }
  bool boolean() const {
    if (!node_->is_boolean()) expected("true or false");
    return node_->as_boolean()->get();
  }
  double real(double high) const {
    const double value = node_->value<double>().value_or(-1);
    if (!(value >= 0 && value <= high))
      expected("a number from 0 to " + std::to_string(static_cast<std::int64_t>(high)));
    return value;
  }
  // Only zero may omit the unit.
  Micros duration(Micros low, Micros high) const {
    const std::string accepted = "a duration with a unit, from \"" + flag_duration(low) +
                                 "\" to \"" + flag_duration(high) + '"';
    const std::string written = node_->value<double>() == 0.0 ? "0" : text(accepted);
    const std::optional<Micros> value = node::parse_duration(written, kSecond);
    const bool has_unit = value == node::parse_duration(written, kMillisecond);
    if (!value || !has_unit || *value < low || *value > high) expected(accepted);
    return *value;
  }
  using IntegerReader = std::int64_t (WorkloadField::*)(std::int64_t, std::int64_t) const;
  UniformRange range(std::int64_t low, std::int64_t high,
                     IntegerReader read = &WorkloadField::integer) const {
    const std::vector<WorkloadField> ends = items();
    if (ends.empty() || ends.size() > 2) expected("one value or [lowest, highest]");
    const UniformRange both{(ends.front().*read)(low, high), (ends.back().*read)(low, high)};
    if (both.low > both.high) expected("[lowest, highest] in that order");
    return both;
  }

 private:
  const toml::node* node_;
  std::string name_;
};

Invariant read_invariant(const WorkloadField& table, const Dataset& data) {
  table.allow({"name", "rule"}, "in invariant");
  const WorkloadField field = table.required("rule", "rule = \"no-lost-update\"");
  const auto rule = static_cast<InvariantRule>(field.keyword(std::span(kInvariantRules).first(2)));
  if (rule == InvariantRule::kNonNegative && data.type != ValueType::kBounded) {
    field.reject("the rule non-negative requires type = \"bounded\".");
  }
  return {table["name"] ? escape_controls(table["name"].text()) : field.text() + " in " + data.name,
          rule};
}

void read_mix(const WorkloadField& table, Dataset& data) {
  table.allow(actions_of_type(data.type), "in the mix of type " + std::string(to_text(data.type)));
  for (std::size_t action = 0; action < kWorkloadActions.size(); ++action) {
    if (const auto field = table[kWorkloadActions[action]]) data.mix[action] = field.real(1e6);
  }
  if (std::ranges::max(data.mix) == 0) table.expected("at least one weight above 0");
}

Dataset read_dataset(const WorkloadField& table) {
  table.allow({"name", "type", "keys", "distribution", "skew", "value-size", "scan-length",
               "amount", "initial", "mix", "invariant"},
              "in [[data]]");
  Dataset data;
  if (const auto field = table["name"]) data.name = field.identifier();
  if (const auto field = table["type"])
    data.type = static_cast<ValueType>(
        field.keyword(std::span(kValueTypes).first(std::to_underlying(ValueType::kList))));
  if (const auto field = table["keys"])
    data.keys = static_cast<std::uint64_t>(field.integer(1, 1'000'000'000));
  if (const auto field = table["distribution"])
    data.distribution = static_cast<KeyDistribution>(field.keyword(kKeyDistributions));
  read_mix(table.required("mix", "mix = { read = 90, update = 10 }"), data);

  const auto only_if = [&](bool applies, const std::string& key, const std::string& condition) {
    if (table[key] && !applies) table[key].reject(key + " requires " + condition + ".");
    return table[key];
  };
  if (const auto field = only_if(data.distribution != KeyDistribution::kUniform, "skew",
                                 "the distribution zipfian or latest")) {
    data.skew = field.real(kSkewMax);
  }
  if (const auto field =
          only_if(!data.is_number(), "value-size", "the type register, set or siblings")) {
    data.value_bytes = field.range(8, 1 << 20, &WorkloadField::bytes);
  }
  if (const auto field =
          only_if(data.weight(WorkloadAction::kScan) > 0, "scan-length", "scan in the mix")) {
    data.scan_length = field.range(1, 10'000);
  }
  if (const auto field = only_if(data.is_number(), "amount", "the type counter or bounded")) {
    data.amount = field.range(1, kAmountMax);
  }
  if (const auto field = only_if(data.is_number(), "initial", "the type counter or bounded")) {
    data.initial = field.integer(0, kAmountMax);
  }
  if (const auto field = table["invariant"]) data.invariant = read_invariant(field, data);
  return data;
}

LinkLatency read_links(const WorkloadField& table) {
  table.allow({"rtt", "regions"}, "in [network]");
  const WorkloadField rtt = table.required("rtt", "rtt = \"80ms\"");
  if (!table["regions"]) {
    if (rtt.items().size() > 1)
      rtt.reject("an rtt matrix requires regions, for example: regions = [\"us\", \"eu\"]");
    return {.rtt = rtt.duration(0, kRttMax)};
  }
  LinkLatency links;
  for (const WorkloadField& region : table["regions"].items()) {
    if (std::ranges::count(links.regions, region.identifier()) > 0)
      region.expected("each name once");
    links.regions.push_back(region.identifier());
  }
  const std::size_t size = links.regions.size();
  if (size < 2 || size > kLabNodesMax) table["regions"].expected("2 to 7 names");
  if (rtt.items().size() != size) rtt.expected(std::to_string(size) + " rows, one per region");
  for (const WorkloadField& row : rtt.items()) {
    if (row.items().size() != size) row.expected(std::to_string(size) + " durations in each row");
    const std::size_t from = links.matrix.size();
    std::vector<Micros>& times = links.matrix.emplace_back();
    for (const WorkloadField& cell : row.items()) {
      const std::size_t to = times.size();
      times.push_back(cell.duration(0, kRttMax));
      if (to < from && times[to] != links.matrix[to][from]) {
        cell.expected('"' + flag_duration(links.matrix[to][from]) +
                      "\", the round-trip time from " + links.regions[to] + " to " +
                      links.regions[from]);
      }
    }
  }
  return links;
}

TimedFault read_fault(const WorkloadField& table, const std::string& path) {
  // In the order of Fault.
  constexpr std::string_view kKinds[] = {"partition", "deaf", "mute",  "bridge", "mtu-hole",
                                         "slow-disk", "flap", "pause", "kill"};
  table.allow({"kind", "nodes", "at", "for"}, "in [[fault]]");
  TimedFault fault{.origin = path + ':' + std::to_string(table.line())};
  fault.kind = static_cast<Fault>(table.required("kind", "kind = \"partition\"").keyword(kKinds));
  fault.at = table.required("at", "at = \"2s\"").duration(0, kLoadDurationMax);
  fault.until = fault.at + table.required("for", "for = \"5s\"").duration(kTick, kLoadDurationMax);
  if (table["nodes"]) fault.nodes.clear();
  for (const WorkloadField& name : table["nodes"].items()) {
    fault.nodes += (fault.nodes.empty() ? "" : ",") +
                   name.text("node names, such as \"n1\" or \"n1,n2 / n3\"");
  }
  return fault;
}

ClientPolicy read_client(const WorkloadField& table) {
  table.allow({"routing", "reach", "deadline", "users", "staleness"}, "in [client]");
  ClientPolicy client;
  if (const auto field = table["routing"])
    client.routing = static_cast<Routing>(field.keyword(kRoutings));
  if (const auto field = table["reach"]) client.reach = static_cast<Reach>(field.keyword(kReaches));
  if (const auto field = table["deadline"])
    client.deadline = field.duration(kDeadlineMin, kDeadlineMax);
  if (const auto field = table["users"])
    client.users = static_cast<std::uint32_t>(field.integer(2, kUsersMax));
  if (const auto field = table["staleness"]) {
    client.staleness = field.duration(kMillisecond, kStalenessMax);
    if (client.staleness % kMillisecond != 0) field.expected("whole milliseconds");
  }
  return client;
}

Workload read_workload(const WorkloadField& root, const std::string& path, bool of_script) {
  root.allow({"name", "description", "duration", "rate", "nodes", of_script ? "crdt" : "data",
              "network", "client", "fault", "leader", "accept"},
             "at the top level");
  Workload workload{.name = std::filesystem::path(path).stem().string()};
  std::ranges::replace_if(workload.name, std::not_fn(is_name_character), '-');
  if (const auto field = root["name"]) workload.name = field.identifier();
  if (const auto field = root["description"])
    workload.description = escape_controls(field.text(), "\n\t");
  if (const auto field = root["duration"])
    workload.duration = field.duration(100 * kMillisecond, kLoadDurationMax);
  if (const auto field = root["rate"])
    workload.rate = static_cast<std::uint32_t>(field.integer(1, 1'000'000));
  if (const auto field = root["network"]) workload.links = read_links(field);
  if (const auto field = root["client"]) workload.client = read_client(field);
  if (const auto field = root["crdt"]) workload.has_crdt_variant = field.boolean();
  if (const auto field = root["leader"]) {
    workload.leader = field.identifier();
    workload.leader_origin = path + ':' + std::to_string(field.line());
  }
  for (const WorkloadField& risk : root["accept"].items())
    workload.accepted.insert(static_cast<Risk>(risk.keyword(kRisks)));
  const auto regions = static_cast<std::uint32_t>(workload.links.regions.size());
  if (regions > 2) workload.nodes = regions;
  if (const auto field = root["nodes"])
    workload.nodes = static_cast<std::uint32_t>(field.integer(std::max(2U, regions), kLabNodesMax));
  for (const WorkloadField& table : root["data"].items()) {
    Dataset data = read_dataset(table);
    if (std::ranges::count(workload.data, data.name, &Dataset::name) > 0) {
      table.reject("two [[data]] tables are named \"" + data.name +
                   "\"; expected a different name in each.");
    }
    if (data.type != ValueType::kRegister) workload.has_crdt_variant = true;
    workload.data.push_back(std::move(data));
  }
  if (workload.data.empty() && !of_script)
    root.reject(
        "expected at least one [[data]] table with a mix, such as mix = { read = 90, update = 10 "
        "}");
  for (const WorkloadField& table : root["fault"].items())
    workload.faults.push_back(read_fault(table, path));
  std::ranges::stable_sort(workload.faults, {}, &TimedFault::at);
  return workload;
}

Result<Workload> parse_settings(std::string_view text, const std::string& path, bool of_script) {
  const auto invalid = [&](std::size_t line, const std::string& message) {
    return fail(ErrorCode::kInvalid, path + ':' + std::to_string(std::max<std::size_t>(line, 1)) +
                                         ": " + escape_controls(message));
  };
  if (const auto line = node::find_deep_toml_key(text)) {
    return invalid(*line, std::string(node::kDeepTomlKey));
  }
  try {
    const toml::table root = toml::parse(text, path);
    return read_workload({of_script ? root.get("workload") : &root, "the workload"}, path,
                         of_script);
  } catch (const toml::parse_error& error) {
    return invalid(error.source().begin.line,
                   std::string(error.description()) +
                       ". Expected UTF-8 TOML with quoted strings, such as duration = \"10s\".");
  } catch (const WorkloadMistake& mistake) {
    return invalid(mistake.line, mistake.message);
  }
}

// The examples of an installation, or of the checkout that holds the build directory.
std::set<std::filesystem::path> shipped_examples() {
  const std::filesystem::path prefix =
      std::filesystem::path(own_executable()).parent_path().parent_path();
  for (const char* directory : {"share/capstan/examples", "examples"}) {
    std::error_code error;
    if (const std::filesystem::directory_iterator files(prefix / directory, error); !error)
      return {begin(files), end(files)};
  }
  return {};
}

}  // namespace

Result<Workload> parse_workload(std::string_view text, const std::string& path) {
  if (!ascii_lower(path).ends_with(".lua")) return parse_settings(text, path, false);
  const Result<std::string> settings = ScriptRuntime().load(std::string(text), path, {});
  if (!settings) return std::unexpected(settings.error());
  Result<Workload> workload = parse_settings(*settings, path, true);
  if (!workload) return workload;
  workload->script = text;
  workload->script_path = path;
  return workload;
}

Result<Workload> load_workload(const std::string& source) {
  if (auto preset = ycsb_workload(ascii_lower(source))) return *std::move(preset);
  const std::string path = node::expand_home(source, node::process_environment()).value_or(source);
  std::string examples;
  for (const std::filesystem::path& example : shipped_examples()) {
    if (!example.has_extension()) continue;  // the directory of a program
    examples += (examples.empty() ? " The examples are " : ", ") + example.stem().string();
    std::error_code error;
    if (example.stem() == source && !std::filesystem::is_regular_file(path, error))
      return load_workload(example);
  }
  std::ifstream file(path, std::ios::binary);
  std::string text(kWorkloadFileBytesMax + 1, '\0');
  file.read(text.data(), static_cast<std::streamsize>(text.size()));
  if (!file.eof()) {
    const std::string cause = file ? "larger than 1 MiB" : std::strerror(errno);
    return fail(ErrorCode::kInvalid,
                "cannot read the workload \"" + source + "\": " + cause +
                    "; expected ycsb-a to ycsb-f or a TOML file, or a .lua script." + examples);
  }
  text.resize(static_cast<std::size_t>(file.gcount()));
  return parse_workload(text, source);
}

}  // namespace capstan::lab
