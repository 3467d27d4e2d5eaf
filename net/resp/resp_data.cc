#include "net/resp/resp_data.h"

#include <algorithm>
#include <utility>

#include "core/util/overloaded.h"
#include "datatypes/data_command.h"
#include "datatypes/expiry.h"

namespace capstan::net {
namespace {

void say_data(RespWriter& out, const DataResult& result, DataCommand::Shape shape);

// Lists within the list one behind the other, as version 2 has them.
void say_flat(RespWriter& out, const std::vector<DataResult>& all) {
  std::vector<const DataResult*> flat;
  for (const DataResult& one : all) {
    const auto* within = std::get_if<std::vector<DataResult>>(&one.value);
    if (within == nullptr) flat.push_back(&one);
    for (std::size_t i = 0; within != nullptr && i < within->size(); ++i) {
      flat.push_back(&(*within)[i]);
    }
  }
  out.array(flat.size());
  for (const DataResult* one : flat) say_data(out, *one, DataCommand::Shape::kPlain);
}

void say_data(RespWriter& out, const DataResult& result, DataCommand::Shape shape) {
  std::visit(Overloaded{
                 [&](std::monostate) { out.null(); },
                 [&](std::int64_t number) { out.number(number); },
                 [&](double score) { out.real(score); },
                 [&](const std::string& bytes) { out.bulk(bytes); },
                 [&](const DataWord& word) { out.simple(word.text); },
                 [&](const DataError& problem) { out.error(problem.text); },
                 [&](const std::vector<DataResult>& all) {
                   if (shape == DataCommand::Shape::kPairs && out.version() == 2) {
                     return say_flat(out, all);
                   }
                   const bool scored = shape == DataCommand::Shape::kScored && all.size() > 1 &&
                                       std::holds_alternative<double>(all[1].value);
                   begin_array(out, all.size() / (scored && out.version() == 3 ? 2 : 1), shape);
                   for (std::size_t i = 0; i < all.size(); ++i) {
                     if (scored && out.version() == 3 && i % 2 == 0) out.array(2);
                     say_data(out, all[i], DataCommand::Shape::kPlain);
                   }
                 },
             },
             result.value);
}

}  // namespace

void begin_array(RespWriter& out, std::size_t items, DataCommand::Shape shape) {
  if (shape == DataCommand::Shape::kMap) return out.map(items / 2);
  shape == DataCommand::Shape::kSet ? out.set(items) : out.array(items);
}

void write_result(RespWriter& out, const DataResult& result, const DataCommand& command) {
  say_data(out, result, command.shape);
}

Planned plan_flag(const RespArgs& args) {
  const bool wins = args.size() == 3 && is_word(args[2], "disablewins");
  if (args.size() > 2 && !wins) return resp_error("ERR syntax error");
  return data_plan("flag.get", wins ? RespArgs{args[0], args[1], "disablewins"} : args);
}

Planned plan_zpop(const RespArgs& args) {
  RespPlan plan = data_plan(std::string(find_resp_command(args[0])->name), args);
  if (args.size() == 2) return plan;
  // With a count, RESP3 has one pair for each member.
  plan.say = [](RespWriter& out, TxnResult& txn) {
    say_data(out, std::get<DataResult>(txn.responses.at(0).result), DataCommand::Shape::kScored);
  };
  return plan;
}

RespPlan data_plan(std::string name, const RespArgs& args) {
  RespPlan plan;
  auto& data = plan.add<DataRequest>();
  data.args.assign(args.begin(), args.end());
  data.args[0] = std::move(name);
  const DataCommand::Shape shape = command_of(data)->shape;
  plan.say = [shape](RespWriter& out, TxnResult& txn) {
    say_data(out, std::get<DataResult>(txn.responses.at(0).result), shape);
  };
  return plan;
}

}  // namespace capstan::net
