#include "cli/completion.h"

#include <algorithm>
#include <string_view>

#include "cli/cli.h"
#include "node/config/addresses.h"
#include "node/config/etcd_flags.h"
#include "node/config/options.h"

namespace capstan::node {
namespace {

constexpr Micros kCompletesWithin = 200 * kMillisecond;
constexpr std::int64_t kKeysMost = 100;

// The first that answers.
ApiAnswer ask(const std::string& endpoints, ApiCall call) {
  ApiAnswer answer;
  for (const std::string& text : split(endpoints, ',')) {
    const auto at = endpoint_of(text);
    if (!at) continue;
    call.at = *at;
    answer = ApiClient(kCompletesWithin).ask(call);
    if (answer.failure == ApiAnswer::Failure::kNone) break;
  }
  return answer;
}

std::vector<std::string> nodes(const std::string& endpoints) {
  const ApiAnswer answer = ask(endpoints, {{}, "GET", "/api/v1/members", ""});
  const auto* result = std::get_if<MembersResult>(&answer.reply.body);
  return result != nullptr ? names_of(result->members) : std::vector<std::string>();
}

std::vector<std::string> keys(const std::string& prefix, const std::string& endpoints) {
  const RangeRequest range{
      .range = prefix_range(prefix), .limit = kKeysMost, .serializable = true, .keys_only = true};
  const ApiAnswer answer = ask(endpoints, {{}, "POST", "/api/v1/kv", kv_request_json(range)});
  std::vector<std::string> names;
  if (const auto* result = std::get_if<RangeResult>(&answer.reply.body)) {
    for (const KeyValue& kv : result->kvs) names.push_back(kv.key);
  }
  return names;
}

}  // namespace

std::vector<std::string> completions(Registry registry, const std::vector<std::string>& before,
                                     const std::string& word, const std::string& endpoints) {
  std::vector<std::string> all;
  const Subcommand unknown{};
  const Subcommand* found = before.empty() ? nullptr : find_subcommand(registry, before[0]);
  const Subcommand& command = found != nullptr ? *found : unknown;
  if (before.empty() || command.completes == Completes::kTopics) {
    for (const std::string_view name : help_topics(registry)) all.emplace_back(name);
  } else if (before.back() == "--node") {
    all = nodes(endpoints);
  } else if (word.starts_with('-')) {
    for (const Option& option : with_etcd_flags(option_table())) {
      if (takes(option, command.name)) all.push_back("--" + std::string(option.name));
    }
  } else if (!command.verbs.empty() && before.size() == 1) {
    all = split(command.verbs, ' ');
  } else if (command.completes == Completes::kMembers) {
    all = nodes(endpoints);
  } else if (command.completes == Completes::kKey && before.size() == 1) {
    all = keys(word, endpoints);
  }
  std::erase_if(all, [&](const std::string& one) { return !one.starts_with(word); });
  std::ranges::sort(all);
  return all;
}

}  // namespace capstan::node
