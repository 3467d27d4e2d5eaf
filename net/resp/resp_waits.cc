#include "net/resp/resp_waits.h"

#include <algorithm>
#include <string_view>
#include <utility>
#include <vector>

#include "core/util/limits.h"

namespace capstan::net {
namespace {

// A number from 0 on; what is beyond reason is the most that there is.
std::optional<std::int64_t> count_of(ByteView text) {
  const auto number = resp_number(text);
  if (!number || *number < 0) return std::nullopt;
  return std::min<std::int64_t>(*number, 1'000'000'000);
}

void say_fields(RespWriter& out, const std::vector<std::pair<std::string_view, std::string>>& all) {
  out.map(all.size());
  for (const auto& [name, value] : all) {
    out.bulk(name);
    out.bulk(value);
  }
}

}  // namespace

std::expected<RespQuestion, std::string> ask_to_wait(const RespArgs& args, int most) {
  const auto replicas = count_of(args[1]), ms = count_of(args[2]);
  if (!replicas || !ms) return not_a_number();
  const SessionRequest wish{.replicas = static_cast<int>(*replicas) + 1,
                            .wait = *ms == 0 ? kSessionWaitMax : *ms * kMillisecond};
  return RespQuestion{wish, [most](RespWriter& out, Reply& reply) {
                        const int have = std::get<SessionResult>(reply.body).replicas;
                        out.number(std::clamp(have, 1, most) - 1);
                      }};
}

std::expected<RespQuestion, std::string> ask_of_session(const RespArgs& args) {
  const bool token = is_word(args[1], "token"), after = is_word(args[1], "after");
  if (!token && !after && !is_word(args[1], "maxage")) {
    return resp_error(
        "ERR CAPSTAN supports only OUTCOME, EXPLAIN, KEYSPACE, EPOCH, TOKEN, AFTER, MAXAGE and "
        "CONSISTENCY");
  }
  if (args.size() > 4 || token != (args.size() == 2)) return resp_error("ERR syntax error");
  const auto wait = args.size() == 4 ? count_of(args[3]) : 1000;
  const auto age = token || after ? 0 : count_of(args[2]);
  if (!wait || !age) return not_a_number();
  SessionRequest wish;
  if (after) wish.after = args[2];
  if (!token && !after) wish.age = *age * kMillisecond;
  if (!token) wish.wait = *wait * kMillisecond;
  return RespQuestion{
      std::move(wish), [token](RespWriter& out, Reply& reply) {
        const auto& now = std::get<SessionResult>(reply.body);
        if (token) return out.bulk(now.token);
        if (now.holds) return out.simple("OK");
        if (!reply.detail.empty()) {
          return out.error("STALE this node has not caught up. " + reply.detail);
        }
        out.error("STALE this node has not caught up; it has every write older than " +
                  std::to_string(now.age / kMillisecond) + " ms. Retry, or use another node");
      }};
}

std::expected<RespQuestion, std::string> ask_to_explain(const RespArgs& args) {
  if (args.size() != 3) return resp_error("ERR syntax error");
  return RespQuestion{
      ExplainRequest{std::string(args[2])}, [](RespWriter& out, Reply& reply) {
        const auto& why = std::get<ExplainResult>(reply.body);
        const auto ms = [](Micros wall) { return std::to_string(wall / kMillisecond); };
        out.array(why.parts.size() + why.lost.size());
        for (const ExplainResult::Part& part : why.parts) {
          say_fields(out, {{"what", part.what},
                           {"value", part.value},
                           {"write_id", part.id},
                           {"unix_ms", ms(part.wall)}});
        }
        for (const Conflict& lost : why.lost) {
          const std::string where = lost.field.empty() ? "" : " of " + lost.field;
          say_fields(out, {{"what", (lost.loser_deletes ? "lost delete" : "lost value") + where},
                           {"value", lost.loser_value},
                           {"write_id", lost.loser_id},
                           {"unix_ms", ms(lost.loser_wall)},
                           {"rule", lost.rule},
                           {"winner", lost.winner_id}});
        }
      }};
}

std::expected<RespQuestion, std::string> ask_for_keyspace(const RespArgs& args,
                                                          bool decides_locally) {
  if (args.size() != 3) return resp_error("ERR syntax error");
  auto say = [key = std::string(args[2]), decides_locally](RespWriter& out, Reply& reply) {
    KeyspaceRules rules;
    for (const KeyspaceRule& rule : std::get<KeyspacesResult>(reply.body).rules) rules.set(rule);
    const KeyspaceRule& rule = rules.of(key);
    std::vector<std::pair<std::string_view, std::string>> fields{
        {"prefix", rule.prefix},
        {"mode", std::string(to_text(rule.mode))},
        {"merge", std::string(to_text(rule.merge))},
        {"epoch", std::to_string(rule.epoch.value)}};
    if (decides_locally) fields.emplace_back("conditions", to_text(ConditionRule::kLocal));
    say_fields(out, fields);
  };
  return RespQuestion{KeyspaceRequest{}, std::move(say)};
}

}  // namespace capstan::net
