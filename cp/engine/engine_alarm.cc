// The quota on this node: raising NOSPACE when what the keys take is above it, and taking that back
// when there is room again.
#include <utility>

#include "core/util/trace.h"
#include "cp/engine/engine_state.h"
#include "cp/raft/mutants.h"

namespace capstan::cp {
namespace {

constexpr Micros kLookEvery = kSecond;
constexpr std::uint64_t kRoom = 20;  // below the quota by a part of so many, it is over

}  // namespace

std::uint64_t Engine::State::space_taken() const { return base.bytes_live() + table.bytes(); }

void Engine::State::watch_quota() {
  if (now.monotonic < quota_looked_at + kLookEvery || stopping) return;
  quota_looked_at = now.monotonic;
  const std::optional<bool> ours =
      machine.alarms().raised_by_itself(config.self, AlarmType::kNoSpace);
  const bool raised = ours.has_value();
  const std::uint64_t taken = space_taken();
  const bool over = quota_bytes != 0 && taken > quota_bytes;
  const bool room = quota_bytes == 0 || taken < quota_bytes - quota_bytes / kRoom;
  if (raised ? !*ours || !room : !over) return;
  if (over && !raft->is_leader() && Mutants::on(Mutant::kQuotaAtLeaderOnly)) return;
  trace(Level::kWarn, raised ? "quota_room" : "quota_exceeded",
        config.name + ": the data size is " + std::to_string(taken) + " bytes, the quota is " +
            std::to_string(quota_bytes));
  raise_own_alarm(AlarmType::kNoSpace, !raised);
}

void Engine::set_quota(std::uint64_t bytes) { state_->quota_bytes = bytes; }

// Or takes it back. What comes to nothing must be said again.
void Engine::State::raise_own_alarm(AlarmType type, bool raise) {
  Request request;
  request.caller.node_itself = true;
  request.body =
      AlarmRequest{.action = raise ? AlarmRequest::Action::kRaise : AlarmRequest::Action::kClear,
                   .member = config.self,
                   .type = type,
                   .by_itself = true};
  submit(std::move(request), [](const Reply&) {});
}

std::string Engine::State::alarm_text(const MemberAlarm& alarm) const {
  const std::string& name = name_of(alarm.member);
  const std::string who = name.empty() ? "an unknown member" : name;
  const bool by_itself =
      machine.alarms().raised_by_itself(alarm.member, alarm.type).value_or(false);
  if (alarm.type == AlarmType::kCorrupt) {
    return by_itself ? "the state of " + who +
                           " differs from the other replicas, so it refuses requests. Restart it "
                           "with an empty data directory."
                     : "the CORRUPT alarm is active for " + who +
                           ": all writes are refused until it is disarmed (etcdctl alarm disarm).";
  }
  if (!by_itself) {
    return "the NOSPACE alarm was raised manually for " + who +
           ": puts are refused until it is disarmed (etcdctl alarm disarm).";
  }
  return who +
         " is over its quota (--quota-backend-bytes): puts are refused. Delete keys and compact; "
         "writes then resume automatically.";
}

std::string Engine::State::alarms_text(AlarmType type) const {
  std::string out;
  for (const MemberAlarm& alarm : machine.alarms().list({}, type).alarms) {
    out += (out.empty() ? "" : " ") + alarm_text(alarm);
  }
  return out;
}

}  // namespace capstan::cp
