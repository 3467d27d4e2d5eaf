#include "cp/state/alarm.h"

#include <algorithm>
#include <string>
#include <utility>

#include "core/util/check.h"
#include "core/util/coding.h"
#include "core/util/fields.h"
#include "core/util/hash.h"

namespace capstan::cp {
namespace {

constexpr std::uint8_t kAlarmsFormat = 1;
constexpr ByteView kAlarmsKey = "cp/alarms";  // in Space::kMeta

void alarm_fields(auto io, auto& alarms) {
  const auto key = [](auto stream, auto& alarm) {
    stream.u64(alarm.member);
    stream.u8(alarm.type);
  };
  io.constant(kAlarmsFormat);
  io.map(alarms, key, kAsU8);
}

// Of what a client asks for.
bool changes_something(const Command& command) {
  return takes_space(command.body) || std::holds_alternative<TxnRequest>(command.body) ||
         std::holds_alternative<DeleteRangeRequest>(command.body) ||
         std::holds_alternative<CompactRequest>(command.body) ||
         std::holds_alternative<LeaseRevokeRequest>(command.body);
}

}  // namespace

void Alarms::load() {
  alarms_.clear();
  digest_ = 0;
  const auto row = table_.get(Space::kMeta, kAlarmsKey);
  if (!row) return;
  Reader in(*row);
  alarm_fields(Fields(in), alarms_);
  CAPSTAN_ASSERT(in.done());
  digest_ = xxh3(*row, 0);
}

void Alarms::store() {
  std::string row;
  alarm_fields(Fields(row), alarms_);
  digest_ = xxh3(row, 0);
  table_.put(Space::kMeta, kAlarmsKey, std::move(row));
}

AlarmResult Alarms::apply(const AlarmRequest& request) {
  const MemberAlarm alarm{request.member, request.type};
  if (request.type == AlarmType::kNone) return {};
  if (request.action == AlarmRequest::Action::kRaise) {
    if (alarms_.emplace(alarm, request.by_itself).second) store();
    return {{alarm}};
  }
  if (alarms_.erase(alarm) == 0) return {};
  store();
  return {{alarm}};
}

AlarmResult Alarms::list(MemberId member, AlarmType type) const {
  AlarmResult out;
  for (const auto& [alarm, by_itself] : alarms_) {
    const bool wanted =
        (!member || member == alarm.member) && (type == AlarmType::kNone || type == alarm.type);
    if (wanted) out.alarms.push_back(alarm);
  }
  return out;
}

bool Alarms::any(AlarmType type) const {
  return std::ranges::any_of(alarms_, [type](const auto& row) { return row.first.type == type; });
}

bool Alarms::has_manual(AlarmType type) const {
  return std::ranges::any_of(alarms_, [type](const auto& row) {
    const auto& [alarm, by_itself] = row;
    return alarm.type == type && !by_itself;
  });
}

bool Alarms::stops_changes() const { return has_manual(AlarmType::kCorrupt); }

std::optional<bool> Alarms::raised_by_itself(MemberId member, AlarmType type) const {
  const auto at = alarms_.find({member, type});
  return at != alarms_.end() ? std::optional(at->second) : std::nullopt;
}

std::optional<Refusal> Alarms::refusal(const Command& command) const {
  if (alarms_.empty()) return std::nullopt;
  if (stops_changes() && changes_something(command)) {
    return Refusal{Reason::kCorrupt, "the CORRUPT alarm is active"};
  }
  return std::nullopt;
}

}  // namespace capstan::cp
