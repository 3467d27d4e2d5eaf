#include "node/machine/cross_range.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "ap/engine/sessions.h"
#include "core/api/key_range.h"
#include "datatypes/data_elements.h"
#include "datatypes/request_budget.h"
#include "engine/router.h"

namespace capstan::node {
namespace {

// Null: it is something else, or more than that.
const DataRequest* list_in(const RequestBody& body) {
  const auto* txn = std::get_if<TxnRequest>(&body);
  if (txn == nullptr || !txn->compare.empty() || txn->success.size() != 1) return nullptr;
  const auto* data = std::get_if<DataRequest>(&txn->success.front().op);
  return data != nullptr && data->args.front() == "list" ? data : nullptr;
}

// What is asked for, of some of its keys.
RequestOp part_of(const RangeRequest& whole, KeyRange keys) {
  RangeRequest one = whole;
  one.range = std::move(keys);
  if (wants_sort(whole)) one.limit = 0;
  if (whole.sort_target == SortTarget::kValue) one.keys_only = false;
  return {std::move(one)};
}
RequestOp part_of(const DataRequest& list, KeyRange keys) {
  return {DataRequest{{"list", std::move(keys.key), std::move(keys.end), list.args[3]}}};
}

using Responses = std::vector<ResponseOp>;  // in the order of their keys

ReplyBody joined(const RangeRequest& whole, Responses parts) {
  RangeResult all;
  VectorBuilder<KeyValue> rows;
  for (ResponseOp& response : parts) {
    auto& part = std::get<RangeResult>(response.result);
    all.count += part.count;
    all.more = all.more || part.more;
    for (KeyValue& kv : std::exchange(part.kvs, {})) {
      rows.push_back(std::move(kv));
      SlicedTask::count_work();
    }
  }
  all.kvs = rows.take();
  all.more = sort_and_limit(whole, all.kvs, std::identity()) || all.more;
  if (whole.keys_only) {
    for (KeyValue& kv : all.kvs) kv.value.clear();
  }
  return all;
}
ReplyBody joined(const DataRequest& list, Responses parts) {
  std::vector<DataResult> all;  // keys and their types, in turns
  for (ResponseOp& response : parts) {
    auto& part = std::get<DataResult>(response.result);
    std::ranges::move(std::get<std::vector<DataResult>>(part.value), std::back_inserter(all));
  }
  const auto most = static_cast<std::size_t>(data::integer(list.args[3]).value_or(0));
  if (all.size() / 2 > most) all.resize(2 * most);
  return TxnResult{true, {{DataResult{std::move(all)}, {}}}};
}

struct Gathered {
  std::function<ReplyBody(Responses)> join;
  Answer answer;
  Responses parts;
  std::size_t missing;  // groups
  RequestBudget budget;
  Reply reply;          // that of the log, if it has a part; the first refusal
  ConsistencyLevel weakest = ConsistencyLevel::kLinearizable;

  // Returns true after the last group.
  bool take(Reply& of_group, const std::vector<std::size_t>& places) {
    if (!budget.hold(result_bytes(of_group.body))) of_group = refused(budget.refusal());
    const bool good = of_group.outcome == Outcome::kOk;
    if (good) {
      auto& responses = std::get<TxnResult>(of_group.body).responses;
      for (std::size_t i = 0; i < places.size(); ++i) parts[places[i]] = std::move(responses[i]);
    }
    const bool tells = reply.outcome == Outcome::kOk &&
                       (!good || of_group.mode == Mode::kCp || !reply.header.member);
    SharedBytes session = ap::joined_tokens(reply.session, of_group.session);
    weakest = std::min(weakest, of_group.level);
    if (tells) reply = std::move(of_group);
    reply.session = std::move(session);
    return --missing == 0;
  }
};

void answer_gathered(const std::shared_ptr<Gathered>& all, JobQueue& joins) {
  const auto answer = [all] { all->answer(std::move(all->reply)); };
  if (all->reply.outcome != Outcome::kOk) return answer();
  all->reply.level = all->weakest;
  const auto join = [all] { all->reply.body = all->join(std::move(all->parts)); };
  if (all->budget.held() > SlicedTask::kSliceWork * kElementCost) return joins.add(join, answer);
  join();
  answer();
}

template <class Whole>
void read_parts(const KeyspaceRules& rules, const Whole& whole, const KeyRange& keys,
                const Request& request, Answer answer, const Submit& submit,
                JobQueue& joins, const RequestLimits& limits) {
  const std::vector<RangePart> parts = parts_of(rules, keys);
  struct Asked {
    TxnRequest txn;
    std::vector<std::size_t> places;
  };
  std::map<GroupId, Asked> groups;
  for (std::size_t i = 0; i < parts.size(); ++i) {
    Asked& asked = groups[parts[i].rule->group()];
    asked.txn.in_order = true;
    asked.txn.success.push_back(part_of(whole, parts[i].range));
    asked.places.push_back(i);
  }
  const auto all = std::make_shared<Gathered>(
      [whole](Responses found) { return joined(whole, std::move(found)); }, std::move(answer),
      Responses(parts.size()), groups.size(), RequestBudget(limits));
  for (auto& [group, asked] : groups) {
    Request one;
    one.body = std::move(asked.txn);
    one.timeout = request.timeout;
    one.caller = request.caller;
    one.after = request.after;
    one.consistency = request.consistency;
    one.wants_token = request.wants_token;
    submit(std::move(one), [all, &joins, places = std::move(asked.places)](Reply&& reply) {
      if (all->take(reply, places)) answer_gathered(all, joins);
    });
  }
}

}  // namespace

bool can_cross(const RequestBody& body) {
  return std::holds_alternative<RangeRequest>(body) || list_in(body) != nullptr;
}

void read_across(const KeyspaceRules& rules, Request&& request, Answer answer, const Submit& submit,
                 JobQueue& joins, const RequestLimits& limits) {
  if (const DataRequest* list = list_in(request.body)) {
    return read_parts(rules, *list, listed_range(*list), request, std::move(answer), submit, joins,
                      limits);
  }
  const auto& range = std::get<RangeRequest>(request.body);
  if (range.revision > 0) {
    return answer(refused(Reason::kNotSupported,
                          "refused: cannot read at revision " + std::to_string(range.revision) +
                              " because the range spans keyspaces with independent revisions. Read "
                              "each keyspace separately."));
  }
  read_parts(rules, range, range.range, request, std::move(answer), submit, joins, limits);
}

}  // namespace capstan::node
