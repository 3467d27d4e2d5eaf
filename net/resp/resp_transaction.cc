#include "net/resp/resp_transaction.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "core/util/check.h"
#include "net/service/session.h"

namespace capstan::net {
namespace {

// The reply is written after the commit, when a limit can no longer undo the other commands.
void check_pattern_in_engine(RespPlan& plan) {
  if (!plan.pattern) return;
  for (RequestOp& listing : plan.ask.success) {
    std::get<DataRequest>(listing.op).args.push_back(plan.pattern->prefix + plan.pattern->text);
  }
  plan.pattern->is_checked = true;
}

struct ExecReply {
  void write_command(RespWriter& out, TxnResult& txn, std::size_t i) {
    ResponseOp& response = txn.responses.at(i);
    if (!nested[i]) {
      TxnResult one{true, {}};
      one.responses.push_back(std::exchange(response, {}));
      response.result = std::move(one);
    }
    plans[i].say(out, std::get<TxnResult>(response.result));
  }

  // The text joins the result, so that the memory budget counts it.
  void detach(int version, TxnResult& txn, std::size_t i) {
    std::string text;
    RespWriter early(text, version);
    write_command(early, txn, i);
    auto& responses = std::get<TxnResult>(txn.responses[i].result).responses;
    responses.emplace_back().result.emplace<DataResult>().value = std::move(text);
    nested[i] = true;
    plans[i].say = [](RespWriter& out, TxnResult& own) {
      auto& written = std::get<DataResult>(own.responses.back().result);
      out.adopt(std::get<std::string>(std::move(written.value)));
    };
  }

  std::vector<RespPlan> plans;
  std::vector<bool> nested;
};

}  // namespace

std::string reply_limit_error(std::size_t reply_bytes_max) {
  return "ERR refused: the reply exceeds --max-reply-bytes=" + std::to_string(reply_bytes_max);
}

void RespTransaction::finish_watch(std::vector<Compare> unchanged) {
  CAPSTAN_ASSERT(failed_watches_ > 0);
  --failed_watches_;
  for (Compare& compare : unchanged) {
    watched_bytes_ += sizeof(Compare) + compare.range.key.size();
    watched_.push_back(std::move(compare));
  }
}

void RespTransaction::open(Limits limits) {
  CAPSTAN_ASSERT(!open_);
  open_ = true;
  limits_ = limits;
}

void RespTransaction::open_refused() {
  open({});
  abort();
  refused_ = true;
}

void RespTransaction::abort() {
  aborted_ = open_;
  plans_ = std::vector<RespPlan>();
  scripts_.clear();
}

std::optional<std::string> RespTransaction::add(RespPlan plan, const RespArgs& args,
                                                Traits traits) {
  CAPSTAN_ASSERT(open_);
  std::size_t& bytes = traits.publishes ? message_bytes_ : request_bytes_;
  const std::size_t bytes_max = traits.publishes ? limits_.message_bytes : limits_.request_bytes;
  std::size_t argument_bytes = 0;
  for (const ByteView arg : args) argument_bytes += arg.size();
  bytes += argument_bytes;
  if (plans_.size() == limits_.commands || bytes > bytes_max) {
    abort();
    return "ERR the transaction is too large: at most " + std::to_string(limits_.commands) +
           " commands and " + std::to_string(bytes_max) +
           (traits.publishes ? " bytes of messages" : " bytes");
  }
  if (!has_reply_room()) {
    abort();
    return reply_limit_error(limits_.reply_bytes);
  }
  if (aborted_) return std::nullopt;
  if (plan.ask.success.empty()) {  // the plan itself holds the arguments
    plan_bytes_ += args.size() * sizeof(std::string);
    local_argument_bytes_ += args.size() * sizeof(std::string) + argument_bytes;
  }
  writes_ |= traits.writes;
  if (!traits.standalone) attached_.push_back(plans_.size());
  plan_bytes_ += sizeof(RespPlan) + structure_bytes(plan.ask);
  plans_.push_back(std::move(plan));
  return std::nullopt;
}

RespPlan RespTransaction::plan_description(std::string trial,
                                           std::move_only_function<void(RespWriter&)> write) {
  constexpr std::size_t kLimitErrorBytes = 80;
  const std::size_t reserved = std::max(trial.size(), kLimitErrorBytes);
  reserve_reply(reserved);
  if (!reply_room_) reply_room_ = std::make_shared<std::optional<std::size_t>>();
  return {{},
          [trial = std::move(trial), write = std::move(write), reserved, shared = reply_room_,
           limit = limits_.reply_bytes](RespWriter& out, TxnResult&) mutable {
            std::optional<std::size_t>& room = *shared;
            std::string reply;
            RespWriter current(reply, out.version());
            if (room) write(current);
            if (current.over_limit()) reply = trial;  // the other commands have been applied
            if (!room || reply.size() > *room + reserved) {
              room.reset();
              return out.error(reply_limit_error(limit));
            }
            room = *room + reserved - reply.size();
            out.raw(reply);
          }};
}

bool RespTransaction::add_script(const SharedScript& script) {
  return !aborted_ && scripts_.insert(&script).second;
}

TransactionStatus& RespTransaction::status() {
  CAPSTAN_ASSERT(open_);
  // No plan of an aborted transaction refers to the status, so its entries need not accumulate.
  if (!status_ || aborted_) status_ = std::make_unique<TransactionStatus>();
  return *status_;
}

std::size_t RespTransaction::memory_bytes() const {
  return watched_bytes_ +
         (aborted_ ? 0 : plan_bytes_ + request_bytes_ + message_bytes_ + reply_bytes_);
}

std::expected<RespTransaction::Joined, std::string> RespTransaction::join(
    ClusterVersion active) && {
  CAPSTAN_ASSERT(open_);
  if (aborted_) return resp_error("EXECABORT Transaction discarded because of previous errors.");
  if (failed_watches_ > 0) {
    return resp_error(
        "EXECABORT refused: an earlier WATCH failed, so the transaction was discarded. Not "
        "applied");
  }
  CAPSTAN_ASSERT(has_reply_room());
  if (reply_room_) *reply_room_ = limits_.reply_bytes - reply_bytes_;
  TxnRequest all{std::move(watched_), {}, {}, true};
  all.success.reserve(plans_.size());
  std::vector<bool> nested;  // a command of several operations is a transaction of its own
  for (RespPlan& plan : plans_) {
    // A lone KEYS may span replication groups, but only as one range.
    if (plans_.size() > 1 && active >= ClusterVersion::k4) {
      skip_other_databases(plan);
      check_pattern_in_engine(plan);
    }
    TxnRequest command = std::move(plan.ask);
    command.in_order = true;
    nested.push_back(!command.compare.empty() || command.success.size() != 1);
    all.success.push_back(nested.back() ? RequestOp{std::move(command)}
                                        : std::move(command.success.front()));
  }
  const auto exec = std::make_shared<ExecReply>(ExecReply{std::move(plans_), std::move(nested)});
  auto say = [exec](RespWriter& out, Reply& reply) {
    auto& txn = std::get<TxnResult>(reply.body);
    if (!txn.succeeded) return out.null_array();
    out.array(exec->plans.size());
    for (std::size_t i = 0; i < exec->plans.size(); ++i) exec->write_command(out, txn, i);
  };
  Detach detach;
  if (!attached_.empty()) {
    detach = [exec, attached = std::move(attached_)](int version, Reply& reply) {
      auto& txn = std::get<TxnResult>(reply.body);
      if (!txn.succeeded) return;
      for (const std::size_t i : attached) exec->detach(version, txn, i);
    };
  }
  const RespCommand::Kind of_exec = kind();
  return Joined{std::move(all), std::move(say),    std::move(status_),
                of_exec,        std::move(detach), local_argument_bytes_ + reply_bytes_};
}

RespCommand::Kind RespTransaction::kind() const {
  if (database_ || status_) return RespCommand::Kind::kSession;
  return writes_ ? RespCommand::Kind::kWrite : RespCommand::Kind::kRead;
}

}  // namespace capstan::net
