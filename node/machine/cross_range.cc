#include "node/machine/cross_range.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "ap/engine/sessions.h"
#include "core/api/key_range.h"
#include "datatypes/data_elements.h"
#include "datatypes/request_budget.h"
#include "datatypes/scan_commands.h"
#include "engine/router.h"

namespace capstan::node {
namespace {

// Null unless the request consists of listings of keys.
const TxnRequest* listings_in(const RequestBody& body) {
  const auto is_listing = [](const RequestOp& op) {
    const auto* data = std::get_if<DataRequest>(&op.op);
    return data != nullptr && (data->args.front() == "list" || data->args.front() == "scan.keys");
  };
  const auto* txn = std::get_if<TxnRequest>(&body);
  const bool is_suitable = txn != nullptr && txn->compare.empty() && txn->success.size() <= 2 &&
                           std::ranges::all_of(txn->success, is_listing);
  return is_suitable ? txn : nullptr;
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
  DataRequest part{{list.args[0], std::move(keys.key), std::move(keys.end), list.args[3]}};
  if (list.args[0] == "scan.keys") part.args.push_back(list.args[4]);
  return {std::move(part)};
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
DataResult joined(const DataRequest& list, std::span<ResponseOp> parts) {
  if (list.args[0] == "scan.keys") return joined_scan_pages(parts);
  std::vector<DataResult> all;  // keys and their types, in turns
  for (ResponseOp& response : parts) {
    auto& part = std::get<DataResult>(response.result);
    std::ranges::move(std::get<std::vector<DataResult>>(part.value), std::back_inserter(all));
  }
  const auto most = static_cast<std::size_t>(data::integer(list.args[3]).value_or(0));
  if (all.size() / 2 > most) all.resize(2 * most);
  return {std::move(all)};
}

// The operations of a read, each within one group, and the function that joins their results.
struct SplitRead {
  std::vector<std::pair<GroupId, RequestOp>> parts;
  std::function<ReplyBody(Responses)> join;

  // Returns the number of parts.
  std::size_t add(const KeyspaceRules& rules, const auto& whole, const KeyRange& keys) {
    const std::vector<RangePart> cut = parts_of(rules, keys);
    for (const RangePart& part : cut) {
      parts.emplace_back(part.rule->group(), part_of(whole, part.range));
    }
    return cut.size();
  }
};

SplitRead split_listings(const KeyspaceRules& rules, const TxnRequest& txn) {
  SplitRead read;
  std::vector<std::pair<DataRequest, std::size_t>> listings;  // and their numbers of parts
  for (const RequestOp& op : txn.success) {
    const auto& list = std::get<DataRequest>(op.op);
    listings.emplace_back(list, read.add(rules, list, listed_range(list)));
  }
  read.join = [listings = std::move(listings)](Responses found) {
    TxnResult all{true, {}};
    std::span<ResponseOp> rest(found);
    for (const auto& [list, parts] : listings) {
      all.responses.push_back({joined(list, rest.first(parts)), {}});
      rest = rest.subspan(parts);
    }
    return all;
  };
  return read;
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

void read_parts(SplitRead read, const Request& request, Answer answer, const Submit& submit,
                JobQueue& joins, const RequestLimits& limits) {
  auto& parts = read.parts;
  struct Asked {
    TxnRequest txn;
    std::vector<std::size_t> places;
  };
  std::map<GroupId, Asked> groups;
  for (std::size_t i = 0; i < parts.size(); ++i) {
    Asked& asked = groups[parts[i].first];
    asked.txn.in_order = true;
    asked.txn.success.push_back(std::move(parts[i].second));
    asked.places.push_back(i);
  }
  const auto all = std::make_shared<Gathered>(
      std::move(read.join), std::move(answer), Responses(parts.size()),
      groups.size(), RequestBudget(limits));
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
  return std::holds_alternative<RangeRequest>(body) || listings_in(body) != nullptr;
}

void read_across(const KeyspaceRules& rules, Request&& request, Answer answer, const Submit& submit,
                 JobQueue& joins, const RequestLimits& limits) {
  if (const TxnRequest* listings = listings_in(request.body)) {
    return read_parts(split_listings(rules, *listings), request, std::move(answer), submit, joins,
                      limits);
  }
  const auto& range = std::get<RangeRequest>(request.body);
  if (range.revision > 0) {
    return answer(refused(Reason::kNotSupported,
                          "refused: cannot read at revision " + std::to_string(range.revision) +
                              " because the range spans keyspaces with independent revisions. Read "
                              "each keyspace separately."));
  }
  SplitRead read;
  read.add(rules, range, range.range);
  read.join = [range](Responses found) { return joined(range, std::move(found)); };
  read_parts(std::move(read), request, std::move(answer), submit, joins, limits);
}

}  // namespace capstan::node
