#include "node/server/fault_injector.h"

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <thread>

#include "core/util/trace.h"
#include "node/config/exit_codes.h"
#include "node/config/option_values.h"

namespace capstan::node {
namespace {

using Kind = net::LabCommand::Kind;

constexpr Micros kDiskDelayMax = 2 * kSecond;
constexpr Micros kPause = 10 * kSecond;
constexpr Micros kPauseMax = 60 * kSecond;
constexpr Micros kReplyGrace = 2 * kTick;  // lets the reply leave before a pause or an exit

}  // namespace

std::vector<net::LabFault> FaultInjector::active() const {
  std::vector<net::LabFault> out;
  const Micros now = loop_.now().monotonic;
  if (disk_delay_ > 0 && now < disk_delay_until_) {
    out.push_back({.peer = {}, .remaining = disk_delay_until_ - now, .delay = disk_delay_});
  }
  const std::vector<Member> members = machine_.members();
  for (const net::PeerFault& fault : links_.show(now)) {
    const auto member = std::ranges::find(members, fault.peer, &Member::id);
    if (member == members.end()) continue;
    out.push_back({member->name, fault.in, fault.out, fault.until - now, fault.delay,
                   fault.loss_percent, static_cast<std::int64_t>(fault.above_bytes),
                   fault.bits_per_second});
  }
  return out;
}

std::string FaultInjector::disturb_links(const net::LabCommand& command) {
  if (command.delay < 0 || command.delay >= config_.election_timeout) {
    return "the delay must be shorter than " +
           std::to_string(config_.election_timeout / kMillisecond) +
           " ms (the election timeout); a longer delay acts as a partition";
  }
  if (command.loss_percent < 0 || command.loss_percent > 100) {
    return "the loss rate must be between 0 and 100 percent";
  }
  if (const std::int64_t limit = command.bits_per_second;
      limit != 0 && (limit < net::kBandwidthMin || limit > net::kBandwidthMax)) {
    return "the bandwidth must be between " + bandwidth_text(net::kBandwidthMin) + " and " +
           bandwidth_text(net::kBandwidthMax) + ", or 0";
  }
  const Micros duration = command.for_micros > 0 ? command.for_micros : kLabCutMax;
  const std::vector<Member> members = machine_.members();
  std::vector<net::PeerFault> faults;
  std::string names;
  const auto add = [&](const std::string& name, net::PeerFault fault) {
    const auto member = std::ranges::find(members, name, &Member::name);
    if (member == members.end() || member->id == config_.self) return false;
    fault.peer = member->id;
    fault.until = loop_.now().monotonic + duration;
    faults.push_back(fault);
    names += (names.empty() ? "" : ",") + member->name;
    return true;
  };
  const auto no_peer = [&](const std::string& name) {
    return config_.name + " has no peer \"" + name + '"';
  };
  if (command.kind == Kind::kDrop) {
    for (const net::LabDrop& drop : command.drops) {
      const net::PeerFault fault{.peer = {}, .in = drop.in, .out = drop.out};
      if (!add(drop.peer, fault)) return no_peer(drop.peer);
    }
    links_.cut(faults);
    if (faults.empty()) return "";  // the partition affects no link of this node
    trace(Level::kWarn, "lab_cut", config_.name + " drops frames on its links with " + names,
          {{"for", seconds_text(duration)}});
    return "";
  }
  if (command.kind == Kind::kBandwidth) {
    for (const std::string& name : command.to) {
      const net::PeerFault fault{.peer = {},
                                 .out = true,
                                 .kind = net::FaultKind::kBandwidth,
                                 .bits_per_second = command.bits_per_second,
                                 .outlasts_heal = command.outlasts_heal};
      if (!add(name, fault)) return no_peer(name);
    }
    for (const net::PeerFault& fault : faults) links_.set(fault);
    if (faults.empty()) return "";
    trace(Level::kWarn, "lab_bandwidth", config_.name + " limits its links to " + names,
          {{"to", bandwidth_text(command.bits_per_second)}, {"for", seconds_text(duration)}});
    return "";
  }
  const bool delays = command.kind == Kind::kDelay;
  for (const std::string& name : command.to) {
    const net::PeerFault fault{.peer = {},
                               .out = true,
                               .kind = delays ? net::FaultKind::kDelay : net::FaultKind::kLoss,
                               .delay = command.delay,
                               .loss_percent = command.loss_percent,
                               .above_bytes = static_cast<std::size_t>(command.above_bytes)};
    if (!add(name, fault)) return no_peer(name);
  }
  for (const net::PeerFault& fault : faults) links_.set(fault);
  if (faults.empty()) return "";
  trace(Level::kWarn, delays ? "lab_delay" : "lab_loss",
        config_.name + (delays ? " delays" : " drops some") + " frames to " + names,
        {{delays ? "by" : "percent",
          delays ? seconds_text(command.delay) : std::to_string(command.loss_percent)},
         {"for", seconds_text(duration)}});
  return "";
}

std::string FaultInjector::pause(Micros duration) {
  if (duration > kPauseMax) {
    return "a pause is limited to " + seconds_text(kPauseMax) + " because it cannot be ended early";
  }
  trace(Level::kWarn, "lab_pause", config_.name + " is paused", {{"for", seconds_text(duration)}});
  process_fault_.start(kReplyGrace, [duration] {
    std::this_thread::sleep_for(std::chrono::microseconds(duration));
  });
  return "";
}

std::string FaultInjector::slow_disk(Micros delay, Micros duration) {
  if (delay < 0 || delay > kDiskDelayMax) {
    return "the disk delay must be between 0 and " + seconds_text(kDiskDelayMax);
  }
  if (duration <= 0) duration = kLabCutMax;
  disk_delay_ = delay;
  disk_delay_until_ = loop_.now().monotonic + duration;
  stores_.slow_down(delay, duration);
  trace(Level::kWarn, "lab_disk",
        "disk writes on " + config_.name + (delay > 0 ? " are delayed" : " are no longer delayed"),
        {{"by", seconds_text(delay)}});
  return "";
}

std::string FaultInjector::apply(const net::LabCommand& command) {
  switch (command.kind) {
    case Kind::kShow:
      return "";
    case Kind::kHeal:
      links_.heal();
      if (disk_delay_ > 0) slow_disk(0, 0);
      trace(Level::kInfo, "lab_heal", config_.name + " removed all injected faults");
      return "";
    case Kind::kDrop:
    case Kind::kDelay:
    case Kind::kLoss:
    case Kind::kBandwidth:
      return disturb_links(command);
    case Kind::kDisk:
      return slow_disk(command.delay, command.for_micros);
    case Kind::kPause:
      return pause(command.for_micros > 0 ? command.for_micros : kPause);
    case Kind::kKill:
      trace(Level::kWarn, "lab_kill", config_.name + " is exiting to simulate a crash");
      process_fault_.start(kReplyGrace, [] { std::_Exit(kExitKilled); });
      return "";
  }
  return "";
}

net::LabReply FaultInjector::execute(const net::LabCommand& command) {
  const auto refuse = [](Reason reason, const std::string& why) {
    return net::LabReply{Outcome::kFailed, reason, "refused: " + why + ". Nothing changed.", {}};
  };
  if (!config_.lab) {
    return refuse(Reason::kNotLab,
                  config_.name + " was started without --lab, so fault injection is disabled");
  }
  if (command.kind != Kind::kShow && command.token != config_.lab_token) {
    return refuse(
        Reason::kNotLab,
        config_.name + " requires a matching --lab-token; the token is missing or incorrect");
  }
  if (const std::string why = apply(command); !why.empty()) return refuse(Reason::kInvalid, why);
  return {.detail = {}, .faults = active()};
}

}  // namespace capstan::node
