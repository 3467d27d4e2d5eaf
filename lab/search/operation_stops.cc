#include "lab/search/operation_stops.h"

#include <utility>

#include "core/util/check.h"

namespace capstan::lab {

OperationStops::OperationStops(AppClient& client,
                               std::function<void(const ExecutedOperation&)> on_first_stop)
    : client_(client), on_first_stop_(std::move(on_first_stop)) {
  client.gate = std::bind_front(&OperationStops::pass, this);
}

void OperationStops::set_stop(std::uint32_t user, std::uint32_t requests) {
  CAPSTAN_ASSERT(!client_.is_busy(user));
  users_.erase(user);
  if (requests > 0) users_[user].stop = requests;
}

Micros OperationStops::stopped_at(const ExecutedOperation& op) const {
  const auto user = users_.find(op.client);
  return user != users_.end() && user->second.stopped == &op ? user->second.since
                                                             : Operation::kNever;
}

void OperationStops::pass(ExecutedOperation& op, std::function<void()> next) {
  const auto found = users_.find(op.client);
  if (found == users_.end() || found->second.stop == 0 || found->second.stop != op.sent.size())
    return next();
  User& user = found->second;
  CAPSTAN_ASSERT(user.stopped == nullptr &&
                 op.sent.back().attempts.back().end != Operation::kNever);
  user.stopped = &op;
  user.since = client_.now();
  user.next = std::move(next);
  op.stops.push_back({user.stop, user.since, user.since});
  if (op.stops.size() == 1) on_first_stop_(op);
}

void OperationStops::resume(std::uint32_t user, std::uint32_t requests) {
  const auto found = users_.find(user);
  if (found == users_.end() || found->second.stopped == nullptr) return;
  User& own = found->second;
  own.stopped->stops.back().ended = client_.now();
  std::exchange(own.stopped, nullptr)->slept += client_.now() - own.since;
  own.stop = requests;
  std::exchange(own.next, {})();
}

void OperationStops::abort(std::uint32_t user) {
  const auto found = users_.find(user);
  if (found == users_.end() || found->second.stopped == nullptr) return;
  ExecutedOperation& op = *found->second.stopped;
  users_.erase(found);
  op.stops.back().ended = client_.now();
  op.is_aborted = true;
  client_.finish(op, Completion::kUnknown);
}

void OperationStops::resume_all() {
  for (const auto& [user, state] : users_) resume(user, 0);
}

}  // namespace capstan::lab
