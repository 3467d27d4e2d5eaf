// capstan incr, redis: commands of the Redis protocol on numbers and collections.
#include <charconv>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "cli/cli.h"
#include "cli/redis_translation.h"
#include "core/util/ascii.h"
#include "core/util/overloaded.h"
#include "net/http/json_api.h"

namespace capstan::node {
namespace {

// A value a line, as redis-cli prints where nobody looks.
std::string lines_of(const Cli& cli, const DataResult& result) {
  return std::visit(Overloaded{
                        [](std::monostate) { return std::string(); },
                        [](std::int64_t number) { return std::to_string(number); },
                        [](double score) {
                          char text[32];
                          return std::string(text, std::to_chars(text, text + 32, score).ptr);
                        },
                        [&](const std::string& bytes) { return cli.shown(bytes); },
                        [](const DataWord& word) { return word.text; },
                        [](const DataError& problem) { return problem.text; },
                        [&](const std::vector<DataResult>& all) {
                          std::string out;
                          for (const DataResult& one : all)
                            out += (&one == all.data() ? "" : "\n") + lines_of(cli, one);
                          return out;
                        },
                    },
                    result.value);
}

int print_data_result(const Cli& cli, const TxnResult& done, const std::string& json) {
  const auto* result = std::get_if<DataResult>(&done.responses[0].result);
  const auto* problem = result == nullptr ? nullptr : std::get_if<DataError>(&result->value);
  if (cli.json()) {
    cli.print(json);
  } else if (problem != nullptr) {
    cli.complain(outcome_sign(Outcome::kFailed, ink_of(2, cli.flags().on("no-color"))) +
                 problem->text);
  } else if (result != nullptr && !std::holds_alternative<std::monostate>(result->value)) {
    cli.print(lines_of(cli, *result));
  }
  if (problem != nullptr) return kExitRefused;
  const bool nothing = result == nullptr || std::holds_alternative<std::monostate>(result->value);
  return nothing ? kExitNotFound : kExitDone;
}

int run(Cli& cli, const std::vector<std::string>& words) {
  auto command = translate_redis(words, [&cli] {
    cli.complain("warning: a message of the script was not published; use redis-cli");
  });
  if (!command) {
    TxnResult rejected{true, {}};
    rejected.responses.emplace_back().result = DataResult{command.error()};
    return print_data_result(cli, rejected, net::encode_api_summary(rejected));
  }
  auto answer = cli.ask(std::move(command->request));
  if (!answer) return answer.error();
  auto* done = std::get_if<TxnResult>(&answer->reply.body);
  if (done == nullptr || done->responses.empty()) {
    return cli.say_written(*answer, "already applied with this request ID");
  }
  if (command->result) {
    DataResult result = command->result(*done);
    done->responses.resize(1);
    done->responses[0].result = std::move(result);
    if (cli.json()) {
      auto json = nlohmann::ordered_json::parse(answer->json);
      json["responses"] =
          nlohmann::ordered_json::parse(net::encode_api_summary(*done))["responses"];
      answer->json = json.dump();
    }
  }
  return print_data_result(cli, *done, answer->json);
}

int incr_command(Cli& cli) {
  if (cli.words().size() != 1) return cli.usage("expected one key: capstan incr KEY [--by=N]");
  return run(cli, {"incrby", cli.words()[0], std::to_string(cli.flags().number("by"))});
}

int redis_command(Cli& cli) {
  std::vector<std::string> words = cli.words();
  if (words.empty()) {
    return cli.usage(
        "expected a Redis data command: capstan redis SADD basket apple. Use redis-cli for other "
        "commands.");
  }
  words[0] = ascii_lower(words[0]);
  if (needs_redis_connection(words)) {
    return cli.usage(cli.words()[0] + " blocks or needs a Redis connection; use redis-cli");
  }
  return run(cli, words);
}

}  // namespace

extern const Subcommand kIncrCommand = {.name = "incr",
                                        .group = "Data",
                                        .summary = "use counters and Redis data types",
                                        .completes = Completes::kKey,
                                        .run = incr_command,
                                        .help = R"(capstan incr KEY [flags]    increment a counter

    capstan incr stock --by=-3

AP mode sums concurrent increments.
)"};

extern const Subcommand kRedisCommand = {
    .name = "redis",
    .group = "Data",
    .run = redis_command,
    .help = R"(capstan redis COMMAND [ARGUMENT...] [flags]    run a Redis data command

    capstan redis SADD basket apple

A Redis error exits with 4.
)"};

}  // namespace capstan::node
