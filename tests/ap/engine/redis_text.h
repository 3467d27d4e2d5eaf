// Runs Redis commands, written as text, on the engines of an EngineWorld.
#pragma once

#include <algorithm>
#include <cstdint>
#include <sstream>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/util/ascii.h"
#include "core/util/overloaded.h"
#include "datatypes/element.h"
#include "tests/ap/engine/engine_world.h"

namespace capstan::ap::test {

// Splits at `separator` and trims spaces. Empty parts stay.
inline std::vector<std::string> split_text(const std::string& text, char separator) {
  std::vector<std::string> parts;
  std::istringstream in(text);
  for (std::string part; std::getline(in, part, separator);) {
    part.erase(0, part.find_first_not_of(' '));
    part.erase(part.find_last_not_of(' ') + 1);
    parts.push_back(std::move(part));
  }
  return parts;
}

// A transaction of commands that are separated by semicolons. TTLs in seconds become milliseconds.
inline TxnRequest redis_txn(const std::string& commands) {
  TxnRequest txn;
  txn.in_order = true;
  for (std::string command : split_text(commands, ';')) {
    std::ranges::transform(command, command.begin(), lower_letter);
    std::vector<std::string> args = split_text(command, ' ');
    if (args[0] == "get") {
      txn.success.push_back({RangeRequest{.range = {args[1], ""}}});
      continue;
    }
    if (args[0] == "expire" || (args[0] == "set" && args.size() == 5 && args[3] == "ex")) {
      args.back() += "000";
      args[0] == "set" ? args[3] = "px" : args[0] = "pexpire";
    }
    txn.success.push_back({DataRequest{std::move(args)}});
  }
  return txn;
}

inline std::string result_text(const DataResult& result) {
  const Overloaded text{[](std::int64_t number) { return std::to_string(number); },
                        [](double score) { return score_text(score); },
                        [](const std::string& value) { return value; },
                        [](const DataWord& word) { return std::string(word.text); },
                        [](const DataError& error) { return error.text; },
                        [](const std::vector<DataResult>& all) {
                          std::string joined;
                          for (const DataResult& one : all)
                            joined += (joined.empty() ? "" : " ") + result_text(one);
                          return all.empty() ? std::string("nil") : joined;
                        },
                        [](const auto&) { return std::string("nil"); }};
  return std::visit(text, result.value);
}

inline std::string reply_text(const Reply& reply) {
  const auto* txn = std::get_if<TxnResult>(&reply.body);
  if (txn == nullptr) return reply.detail;
  std::string joined;
  for (const ResponseOp& op : txn->responses) {
    if (!joined.empty()) joined += "; ";
    if (const auto* range = std::get_if<RangeResult>(&op.result)) {
      joined += range->holds_collection ? "WRONGTYPE"
                : range->kvs.empty()    ? "nil"
                                        : range->kvs.front().value;
    } else {
      joined += result_text(std::get<DataResult>(op.result));
    }
  }
  return joined;
}

inline std::string redis(EngineWorld& world, std::size_t node, const std::string& commands) {
  return reply_text(world.get(node, redis_txn(commands)));
}

// Adds the members m0, m1 and so on to a set.
inline void fill_set(EngineWorld& world, std::size_t node, const std::string& key, int members) {
  for (int i = 0; i < members;) {
    std::vector<std::string> args{"sadd", key};
    while (i < members && args.size() < 1000) args.push_back("m" + std::to_string(i++));
    world.run_data(node, std::move(args));
  }
}

}  // namespace capstan::ap::test
