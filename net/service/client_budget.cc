#include "net/service/client_budget.h"

#include <algorithm>
#include <utility>

namespace capstan::net {
namespace {

// Thresholds, in sixteenths of the limit.
constexpr std::size_t kInputScarce = 2;        // large requests are read in turns
constexpr std::size_t kInputFull = 3;          // ... one at a time
constexpr std::size_t kPendingScarce = 2;      // pipelines are cut to a fair share
constexpr std::size_t kPendingFull = 4;        // large requests do not start
constexpr std::size_t kOutputScarce = 4;       // a connection gets one large reply at a time
constexpr std::size_t kOutputFullLarge = 6;    // connections wait if their last reply was large
constexpr std::size_t kOutputFullUnknown = 8;  // ... or if they have had no reply
constexpr std::size_t kOutputFullSmall = 10;   // all connections wait
constexpr std::size_t kNearlyExhausted = 14;   // stalled connections close even if none waits
constexpr std::size_t kOverdrawn = 20;         // closing cannot wait for settle()
constexpr std::size_t kOneConnectionMax = 8;

constexpr std::size_t kLargeReplyBytes = std::size_t{64} << 10;
constexpr std::size_t kFairShareMin = std::size_t{4} << 10;
constexpr std::size_t kRequestOverheadBytes = 768;  // the decoded request and its callbacks
constexpr std::size_t kConcurrentReaders = 8;

// A connection is stalled while it transfers less than this.
constexpr std::size_t kProgressBytes = std::size_t{16} << 10;
constexpr int kStalledTicks = 30;
constexpr int kStalledTicksUrgent = 10;
constexpr int kContendedTicksMax = 100;  // then slow readers are closed too

}  // namespace

std::size_t ClientBudget::fair_share() const {
  return std::max(sixteenths(1) / std::max<std::size_t>(accounts_.size(), 1), kFairShareMin);
}

bool ClientBudget::input_is_scarce() const {
  return usage_[MemoryUse::kInput] >= sixteenths(kInputScarce);
}

std::size_t ClientBudget::read_limit() const { return input_is_scarce() ? fair_share() : SIZE_MAX; }

bool ClientBudget::settle() {
  if (usage_.total() > limit_) {
    evict(limit_, kStalledTicksUrgent);
    evict(limit_, 0);
  }
  if (usage_[MemoryUse::kOutput] < sixteenths(kOutputFullLarge)) {
    output_contended_ = false;
    contended_ticks_ = 0;
  }
  const std::size_t woken = std::erase_if(waiting_, [](ClientAccount* account) {
    if (account->obstacle() != ClientAccount::Obstacle::kNone) return false;
    account->in_waiting_ = account->waits_for_output_ = false;
    account->wake_();
    return true;
  });
  return grant_input() || woken > 0;
}

// The oldest requests go first. Reading all of them evenly would complete none.
bool ClientBudget::grant_input() {
  if (readers_.empty()) return false;
  if (usage_[MemoryUse::kInput] < sixteenths(kInputScarce) / 2) {
    for (ClientAccount* account : std::exchange(readers_, {})) {
      account->leave_readers();
      account->wake_();
    }
    return true;
  }
  const std::size_t most =
      usage_[MemoryUse::kInput] >= sixteenths(kInputFull) ? 1 : kConcurrentReaders;
  auto granted =
      static_cast<std::size_t>(std::ranges::count_if(readers_, &ClientAccount::input_granted_));
  const std::size_t before = granted;
  for (ClientAccount* account : readers_) {
    if (granted >= most) break;
    if (std::exchange(account->input_granted_, true)) continue;
    ++granted;
    account->wake_();
  }
  return granted > before;
}

void ClientBudget::tick() {
  bool starved = false;
  for (ClientAccount* account : accounts_) {
    const MemoryUsage& own = account->usage_;
    const bool waits =
        account->in_waiting_ && account->obstacle() == ClientAccount::Obstacle::kNode;
    const bool waits_for_node =
        account->waits_for_input() ||
        (own[MemoryUse::kOutput] == 0 && (waits || own[MemoryUse::kPending] > 0));
    starved = starved || waits;
    if (waits_for_node || own.total() <= kFairShareMin || account->transferred_ >= kProgressBytes) {
      account->stalled_ticks_ = 0;
      account->transferred_ = 0;
    } else {
      account->stalled_ticks_ = std::min(account->stalled_ticks_ + 1, kStalledTicks);
    }
    if (account->input_granted_) account->leave_readers();
  }
  const bool urgent = usage_.total() >= sixteenths(kNearlyExhausted) ||
                      (starved && usage_[MemoryUse::kOutput] >= sixteenths(kOutputFullUnknown)) ||
                      (!readers_.empty() && usage_[MemoryUse::kInput] >= sixteenths(kInputFull));
  if (urgent || starved) {
    evict(usage_.total() - std::min(usage_.total(), sixteenths(4)),
          urgent ? kStalledTicksUrgent : kStalledTicks);
  }
  if (starved && output_contended_ && ++contended_ticks_ >= kContendedTicksMax) {
    evict(usage_.total() - 1, 0);
  }
}

void ClientBudget::evict(std::size_t target, int stalled_ticks) {
  std::size_t remaining = usage_.total();
  std::vector<ClientAccount*> candidates;
  const std::size_t exempt = stalled_ticks == 0 ? 0 : fair_share();
  for (ClientAccount* account : accounts_) {
    if (account->closed_) {
      remaining -= account->usage_.total();
    } else if (account->stalled_ticks_ >= stalled_ticks && account->usage_.total() > exempt) {
      candidates.push_back(account);
    }
  }
  std::ranges::sort(candidates, std::greater{},
                    [](const ClientAccount* account) { return account->usage_.total(); });
  for (ClientAccount* account : candidates) {
    if (remaining <= target) break;
    remaining -= account->usage_.total();
    account->close();
  }
}

ClientAccount::ClientAccount(ClientBudget& budget, std::function<void()> wake)
    : budget_(&budget), wake_(std::move(wake)), index_(budget.accounts_.size()) {
  budget.accounts_.push_back(this);
}

void ClientAccount::detach() {
  if (budget_ == nullptr) return;
  closed_ = true;
  for (const MemoryUse use :
       {MemoryUse::kInput, MemoryUse::kState, MemoryUse::kPending, MemoryUse::kOutput}) {
    set(use, 0);
  }
  leave_readers();
  if (in_waiting_) std::erase(budget_->waiting_, this);
  budget_->accounts_[index_] = budget_->accounts_.back();
  budget_->accounts_[index_]->index_ = index_;
  budget_->accounts_.pop_back();
  budget_ = nullptr;
}

void ClientAccount::close() {
  if (!std::exchange(closed_, true)) wake_();
}

void ClientAccount::add(MemoryUse use, std::ptrdiff_t bytes) {
  if (budget_ == nullptr) return;
  if (bytes > 0) {
    const bool overdrawn = budget_->usage_.total() > budget_->sixteenths(kOverdrawn) &&
                           usage_.total() + static_cast<std::size_t>(bytes) >
                               budget_->limit_ / budget_->accounts_.size();
    if (overdrawn) close();
  } else if (use == MemoryUse::kInput && bytes < 0 && ticket_ != 0) {
    if (waits_for_input() && !closed_) wake_();
    leave_readers();
    ticket_ = 0;
  }
  usage_.add(use, bytes);
  budget_->usage_.add(use, bytes);
}

void ClientAccount::add_output(std::ptrdiff_t bytes) {
  if (bytes > 0 && !closed_) {
    const bool large = static_cast<std::size_t>(bytes) >= kLargeReplyBytes;
    forecast_ = large ? Forecast::kLarge : Forecast::kSmall;
    if (usage_[MemoryUse::kOutput] == 0) stalled_ticks_ = 0;
    if (large && usage_[MemoryUse::kOutput] > budget_->sixteenths(kOneConnectionMax)) close();
  }
  add(MemoryUse::kOutput, bytes);
}

ClientAccount::Pending ClientAccount::begin_request(std::size_t bytes, bool returns_data) {
  const Pending request{static_cast<std::uint32_t>(bytes + kRequestOverheadBytes), returns_data};
  add(MemoryUse::kPending, request.bytes);
  if (returns_data) ++data_writes_;
  return request;
}

void ClientAccount::end_request(Pending request, std::size_t reply_bytes) {
  add(MemoryUse::kPending, -std::ptrdiff_t{request.bytes});
  if (!request.returns_data) return;
  --data_writes_;
  data_write_forecast_ = std::max(reply_bytes, data_write_forecast_ / 4 * 3);
}

ClientAccount::Obstacle ClientAccount::output_obstacle() const {
  const std::size_t all = budget_->usage_[MemoryUse::kOutput];
  const std::size_t window = all >= budget_->sixteenths(kOutputScarce)
                                 ? kLargeReplyBytes
                                 : std::min(output_window_, budget_->sixteenths(1));
  if (usage_[MemoryUse::kOutput] >= window && !needs_reply_) return Obstacle::kConnection;
  if (forecast_ == Forecast::kLarge && budget_->output_contended_) return Obstacle::kNode;
  const std::size_t full = forecast_ == Forecast::kLarge     ? kOutputFullLarge
                           : forecast_ == Forecast::kUnknown ? kOutputFullUnknown
                                                             : kOutputFullSmall;
  return all >= budget_->sixteenths(full) ? Obstacle::kNode : Obstacle::kNone;
}

ClientAccount::Obstacle ClientAccount::request_obstacle() const {
  const std::size_t all = budget_->usage_[MemoryUse::kPending];
  const std::size_t window =
      all >= budget_->sixteenths(kPendingScarce) ? budget_->fair_share() : budget_->sixteenths(1);
  if (usage_[MemoryUse::kPending] >= window || usage_[MemoryUse::kOutput] >= output_window_ ||
      data_writes_ * data_write_forecast_ >= budget_->sixteenths(1)) {
    return Obstacle::kConnection;
  }
  if (all >= budget_->sixteenths(kPendingFull) && usage_[MemoryUse::kInput] > window) {
    return Obstacle::kNode;
  }
  return output_obstacle();
}

void ClientAccount::wait() {
  if (output_obstacle() == Obstacle::kNode) budget_->output_contended_ = true;
  if (!std::exchange(in_waiting_, true)) budget_->waiting_.push_back(this);
}

bool ClientAccount::admit_request() {
  if (closed_) return false;
  if (request_obstacle() == Obstacle::kNone) return true;
  wait();
  return false;
}

bool ClientAccount::admit_probe() {
  return (!closed_ && usage_[MemoryUse::kOutput] == 0 && usage_[MemoryUse::kPending] == 0) ||
         admit_request();
}

bool ClientAccount::admit_output() {
  if (closed_) return false;
  if (output_obstacle() == Obstacle::kNone) return true;
  waits_for_output_ = true;
  wait();
  return false;
}

ReplyGate::State ClientAccount::admit_reply() {
  if (closed_) return State::kClosed;
  return admit_output() ? State::kOpen : State::kWait;
}

bool ClientAccount::admit_input() {
  if (closed_) return false;
  if (in_readers_) return input_granted_;
  if (!budget_->input_is_scarce() || usage_[MemoryUse::kInput] < budget_->fair_share()) return true;
  if (ticket_ == 0) ticket_ = ++budget_->last_ticket_;
  std::vector<ClientAccount*>& readers = budget_->readers_;
  readers.insert(std::ranges::upper_bound(readers, ticket_, {}, &ClientAccount::ticket_), this);
  in_readers_ = true;
  return false;
}

void ClientAccount::leave_readers() {
  if (in_readers_) std::erase(budget_->readers_, this);
  in_readers_ = input_granted_ = false;
}

std::size_t ClientAccount::read_limit() const {
  return input_granted_ || closed_ ? SIZE_MAX : budget_->read_limit();
}

}  // namespace capstan::net
