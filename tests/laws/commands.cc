#include "tests/laws/commands.h"

#include <algorithm>
#include <array>
#include <fstream>
#include <map>
#include <regex>
#include <set>
#include <sstream>
#include <utility>

#include "core/util/check.h"
#include "datatypes/data_command.h"
#include "datatypes/script_call.h"
#include "engine/request_traits.h"
#include "net/resp/resp_commands.h"
#include "net/resp/resp_sets.h"
#include "tests/support/checkout/source_dir.h"

namespace capstan::laws {
namespace {

using Words = std::vector<std::string>;

Words split(const std::string& text, char separator) {
  Words parts;
  std::istringstream stream(text);
  for (std::string part; std::getline(stream, part, separator);) {
    if (!part.empty()) parts.push_back(part);
  }
  return parts;
}

// The text of a file in tests/operations between two markers.
std::string sample_text(const std::string& file, const std::string& from, const std::string& to) {
  std::ostringstream contents;
  contents << std::ifstream(test::source_dir() + "/tests/operations/support/" + file).rdbuf();
  const std::string text = contents.str();
  const std::size_t start = text.find(from);
  CAPSTAN_ASSERT(start != std::string::npos);
  return text.substr(start + from.size(), text.find(to, start + from.size()) - start - from.size());
}

std::vector<std::smatch> matches(const std::string& text, const std::regex& pattern) {
  return {std::sregex_iterator(text.begin(), text.end(), pattern), std::sregex_iterator()};
}

// ---- Types of keys ------------------------------------------------------------------------------

struct KeyTypeSample {
  const char* create;  // commands without their key, separated by semicolons
  const char* read;
};
const std::map<std::string, KeyTypeSample> kKeyTypeSamples{
    {"bounded", {"bounded.add 9", "bounded.get"}},
    {"counter", {"incrby 9", "get"}},
    {"flag", {"flag.enable", "flag.get"}},
    {"hash", {"hset other text;hincrby field 9", "hgetall"}},
    {"hll", {"pfadd member", "pfcount"}},
    {"json", {R"(json.set $ {"n":9,"other":{"a":1}})", "json.get"}},
    {"list", {"rpush other member 9", "lrange 0 -1"}},
    {"max", {"max.set 9", "max.get"}},
    {"min", {"min.set 1", "min.get"}},
    {"mv", {"mv.set 9", "mv.get"}},
    {"rw", {"rw.add member other", "rw.members"}},
    {"set", {"sadd member other", "smembers"}},
    {"stream", {"xadd 1-1 field 9", "xrange - +"}},
    {"string", {"set 9", "get"}},
    {"zset", {"zadd 1 other;zincrby 2 member", "zrange 0 -1 withscores"}}};

Command on_key(const std::string& text, const std::string& key) {
  Words words = split(text, ' ');
  words.insert(words.begin() + 1, key);
  return redis(std::move(words));
}

// ---- Redis commands -----------------------------------------------------------------------------

// The values of the slots that name no key, for each variant.
using SlotValues = std::map<std::string, std::array<std::string, 2>>;
SlotValues read_slot_values() {
  SlotValues values{{"value", {"7", "8"}},
                    {"number", {"5", "3"}},
                    {"float", {"2.5", "1.5"}},
                    {"ttl", {"1000000", "500000"}},
                    {"time", {"4000000000", "3000000000"}},
                    {"time_ms", {"4000000000000", "3000000000000"}},
                    {"numeric_field", {"field", "field"}},
                    {"document", {R"({"n":1,"first":2})", R"({"n":3,"other":null})"}}};
  const std::string defaults = sample_text("api_samples.py", "self.slots = ", "| slots");
  const std::regex entry(R"re("(\w+)": (?:b?"([^"]*)"|(-?[0-9.]+))[,}])re");
  for (const std::smatch& match : matches(defaults, entry)) {
    const std::string value = match[2].str() + match[3].str();
    values.try_emplace(match[1], std::array{value, value});
  }
  return values;
}

bool is_slot(const std::string& word) { return word.size() > 2 && word.starts_with('<'); }
std::string slot_of(const std::string& word) { return word.substr(1, word.size() - 2); }
bool names_key(const std::string& slot) { return slot == "key" || kKeyTypeSamples.contains(slot); }

Command fill(Words words, const Names& names, int variant, bool reversed) {
  static const SlotValues values = read_slot_values();
  for (std::string& word : words) {
    if (!is_slot(word)) continue;
    const std::string slot = slot_of(word);
    if (names_key(slot)) {
      word = reversed ? names.other : names.key;
    } else if (slot == "target") {
      word = reversed ? names.key : names.target;
    } else if (slot == "key_pattern") {
      word = names.prefix + "*";
    } else {
      word = values.at(slot).at(static_cast<std::size_t>(variant));
    }
  }
  return redis(std::move(words));
}

// Each sample is the name of a command and its arguments. A repeatable group appears once.
std::vector<Words> redis_samples() {
  std::string text = sample_text("api_samples.py", R"(_REDIS_FORMS = """)", R"(""")") +
                     sample_text("list_samples.py", R"(LIST_FORMS = """)", R"(""")");
  std::erase_if(text, [](char letter) { return letter == '{' || letter == '}'; });
  std::ranges::replace(text, '#', '1');
  std::vector<Words> samples;
  for (const std::string& line : split(text, '\n')) {
    const Words words = split(line, ' ');
    for (const std::string& name : split(words.front(), '|')) {
      samples.emplace_back(words).front() = name;
    }
  }
  return samples;
}

void add_redis_forms(const Words& words, std::vector<Form>& forms) {
  using enum net::RespCommand::Kind;
  const net::RespCommand* command = net::find_resp_command(words.front());
  CAPSTAN_ASSERT(command != nullptr);
  const bool uses_database = (command->flags & net::RespCommand::kDatabase) != 0;
  // Levels do not apply to DBSIZE.
  if ((command->kind == kSession && !uses_database) || command->name == "dbsize") return;
  Form form{.name = words.front(), .text = ""};
  bool has_key = false;
  for (const std::string& word : words) {
    form.text += (form.text.empty() ? "" : " ") + word;
    if (!is_slot(word)) continue;
    if (kKeyTypeSamples.contains(slot_of(word))) form.type = slot_of(word);
    has_key = has_key || names_key(slot_of(word)) || word == "<key_pattern>";
  }
  form.is_global = command->name.starts_with("flush");
  form.writes = command->kind == kWrite || form.is_global;
  if (!has_key && !form.is_global) return;
  form.make = [words](const Names& names, int variant) {
    return fill(words, names, variant, false);
  };
  forms.push_back(form);
  if (std::ranges::count(words, "<target>") == 0) return;
  form.text += " (onto the key)";
  form.uses_other = true;
  form.make = [words](const Names& names, int variant) {
    return fill(words, names, variant, true);
  };
  forms.push_back(form);
}

// ---- Other requests -----------------------------------------------------------------------------

void add_row_form(const DataCommand& command, std::vector<Form>& forms) {
  const std::string name(command.name);
  const auto make = [&command, name](const Names& names, int /*variant*/) {
    DataRequest request{{name}};
    while (!command.fits(request.args.size())) request.args.emplace_back("1");
    command.each_key(request.args, [&](std::string& key) { key = names.key; });
    if (name == "evict") request.args.at(2) = "all";
    if (name == "scan.elements") request.args.at(2) = std::string(1, char(DataType::kHash));
    if (command.first_key == 0) {  // it takes a range
      request.args.at(1) = names.prefix;
      request.args.at(2) = names.prefix + "~";
    }
    return Command{.name = name, .body = TxnRequest{{}, {{std::move(request)}}, {}, true}};
  };
  forms.push_back({.name = name,
                   .text = "command " + name,
                   .writes = command.kind != DataCommand::Kind::kReads,
                   .make = make});
}

std::vector<std::pair<std::string, RequestBody>> etcd_samples(const Names& names, int variant) {
  const std::string value = variant == 0 ? "7" : "8";
  const KeyRange key{names.key, ""}, all{names.prefix, names.prefix + "~"};
  const PutRequest put{.key = names.key, .value = value};
  const PutRequest put_target{.key = names.target, .value = value};
  const Compare equals{.target = CompareTarget::kValue, .range = key, .value = "9"};
  const std::int64_t ttl = variant == 0 ? 1000 : 500;
  return {{"get", RangeRequest{.range = key}},
          {"get range", RangeRequest{.range = all}},
          {"put", put},
          {"put prev_kv", PutRequest{.key = names.key, .value = value, .prev_kv = true}},
          {"put lease", PutRequest{.key = names.key, .value = value, .lease = names.lease}},
          {"put ignore_value", PutRequest{.key = names.key, .value = "", .ignore_value = true}},
          {"put ignore_lease", PutRequest{.key = names.key, .value = value, .ignore_lease = true}},
          {"delete", DeleteRangeRequest{key}},
          {"delete range", DeleteRangeRequest{all, true}},
          {"txn puts", TxnRequest{{}, {{put}, {put_target}}, {}}},
          {"txn get, delete",
           TxnRequest{{}, {{RangeRequest{.range = all}}, {DeleteRangeRequest{key}}}, {}}},
          {"txn compare", TxnRequest{{equals}, {{put}}, {{put_target}}}},
          {"lease grant", LeaseGrantRequest{.ttl = ttl, .id = names.lease}},
          {"lease grant without an ID", LeaseGrantRequest{.ttl = ttl}},
          {"lease grant for too long", LeaseGrantRequest{.ttl = INT64_MAX, .id = names.lease}},
          {"lease revoke", LeaseRevokeRequest{names.lease}},
          {"lease keep-alive", LeaseKeepAliveRequest{names.lease}},
          {"lease ttl", LeaseTimeToLiveRequest{names.lease, true}},
          {"lease list", LeasesRequest{}}};
}

void add_etcd_forms(std::vector<Form>& forms) {
  const auto samples = etcd_samples(Names(0), 0);
  for (std::size_t i = 0; i < samples.size(); ++i) {
    const auto make = [i](const Names& names, int variant) {
      auto [name, body] = std::move(etcd_samples(names, variant)[i]);
      return Command{.name = name, .body = std::move(body)};
    };
    const auto& [name, body] = samples[i];
    forms.push_back({.name = name,
                     .text = "etcd " + name,
                     .writes = is_write(body),
                     .uses_lease = name.contains("lease"),
                     .make = make});
  }
}

template <std::size_t... kIndexes>
std::vector<RequestBody> one_of_each_request(std::index_sequence<kIndexes...> /*indexes*/) {
  return {RequestBody(std::in_place_index<kIndexes>)...};
}

}  // namespace

const std::vector<Form>& all_forms() {
  static const std::vector<Form> all = [] {
    std::vector<Form> forms;
    for (const Words& words : redis_samples()) add_redis_forms(words, forms);
    for (const DataCommand& command : data_commands()) {
      if (command.name == "evict.list") continue;  // it shows the tombstones of one replica
      if (!is_script(command) && net::find_resp_command(command.name) == nullptr) {
        add_row_form(command, forms);
      }
    }
    add_etcd_forms(forms);
    return forms;
  }();
  return all;
}

std::optional<TxnRequest> planned(const Command& command) {
  if (command.words.empty()) return std::nullopt;
  const net::RespCommand* row = net::find_resp_command(command.name);
  if (row->plan == nullptr) return std::nullopt;
  net::Planned plan = row->plan({command.words.begin(), command.words.end()});
  if (!plan || !plan->ask.compare.empty()) return std::nullopt;
  if (row->plan == net::plan_random)
    std::get<DataRequest>(plan->ask.success[0].op).args.at(2) = "1";
  return std::move(plan->ask);
}

std::vector<std::string> missing_samples() {
  std::vector<std::string> missing;
  std::set<std::string, std::less<>> sampled, with_form;
  for (const Words& words : redis_samples()) sampled.insert(words.front());
  for (const Form& form : all_forms()) with_form.insert(form.name);
  for (const net::RespCommand& command : net::resp_commands()) {
    const auto& covered = command.plan != nullptr ? with_form : sampled;
    if (!covered.contains(command.name)) missing.emplace_back(command.name);
  }
  std::set<std::size_t> types;
  for (const auto& [name, body] : etcd_samples(Names(0), 0)) types.insert(body.index());
  for (const RequestBody& body :
       one_of_each_request(std::make_index_sequence<std::variant_size_v<RequestBody>>())) {
    const bool has_levels = traits_of(body).metric <= traits::kTxn || is_lease_request(body);
    if (has_levels && !types.contains(body.index())) {
      missing.push_back("request type " + std::to_string(body.index()));
    }
  }
  const std::string slots = sample_text("api_samples.py", "KEY_SLOTS = (", ")");
  for (const std::smatch& match : matches(slots, std::regex(R"re("(\w+)")re"))) {
    if (match[1] != "target" && !kKeyTypeSamples.contains(match[1])) {
      missing.push_back("key type " + match[1].str());
    }
  }
  return missing;
}

std::string KeyState::text() const {
  constexpr std::array kWords{"absent", "lasting", "expiring", "deleted", "leased"};
  const bool expires = lifetime == Lifetime::kWithTtl || lifetime == Lifetime::kLeased;
  return kWords.at(std::to_underlying(lifetime)) + (" " + type) +
         (expires ? " (" + std::to_string(ttl_ms) + " ms)" : "");
}

Commands KeyState::create(const std::string& key, std::int64_t lease) const {
  if (lifetime == Lifetime::kAbsent) return {};
  if (lifetime == Lifetime::kLeased) {
    return {grant_lease(lease, ttl_ms),
            {.name = "put", .body = PutRequest{.key = key, .value = "9", .lease = lease}}};
  }
  Commands commands;
  for (const std::string& text : split(kKeyTypeSamples.at(type).create, ';')) {
    commands.push_back(on_key(text, key));
  }
  if (type == "stream") commands.push_back(redis({"xgroup", "create", key, "sample", "0"}));
  if (lifetime == Lifetime::kDeleted) commands.push_back(redis({"del", key}));
  if (lifetime == Lifetime::kWithTtl) {
    commands.push_back(redis({"pexpire", key, std::to_string(ttl_ms)}));
  }
  return commands;
}

std::vector<std::string> key_types() {
  std::vector<std::string> types;
  types.reserve(std::size(kKeyTypeSamples));
  for (const auto& [type, sample] : kKeyTypeSamples) types.push_back(type);
  return types;
}

Commands inspect(const std::string& key, const std::vector<std::string>& types) {
  std::set<std::string> reads{"type", "pttl", "get"};
  for (const std::string& type : types) {
    if (!type.empty()) reads.insert(kKeyTypeSamples.at(type).read);
  }
  Commands commands;
  for (const std::string& read : reads) commands.push_back(on_key(read, key));
  return commands;
}

Command redis(std::vector<std::string> words) {
  std::string name = words.front();
  return {.name = std::move(name), .words = std::move(words)};
}

Command grant_lease(std::int64_t id, std::int64_t ttl_ms) {
  return {.name = "lease grant", .body = LeaseGrantRequest{.ttl = ttl_ms / 1000, .id = id}};
}

Command inspect_lease(std::int64_t id) {
  return {.name = "lease ttl", .body = LeaseTimeToLiveRequest{id, true}};
}

}  // namespace capstan::laws
