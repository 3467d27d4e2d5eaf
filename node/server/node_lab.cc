// What `capstan lab` does to a node: faults of its links, which net/peer/faults.h keeps, and blows to
// the process itself.
#include <chrono>
#include <cstdlib>
#include <thread>
#include <utility>

#include "core/util/trace.h"
#include "node/config/exit_codes.h"
#include "node/server/node_parts.h"

namespace capstan::node {
namespace {

using Kind = net::LabCommand::Kind;

constexpr Micros kDiskDelayMax = 2 * kSecond;
constexpr Micros kPause = 10 * kSecond;
constexpr Micros kPauseMax = 60 * kSecond;
constexpr Micros kAnswerLeaves = 2 * kTick;  // before the node stands still, or ends

}  // namespace

std::vector<net::LabFault> Node::Parts::faults_now() const {
  std::vector<net::LabFault> out;
  const Micros now = loop.now().monotonic;
  if (disk_fault.delay > 0 && now < disk_fault.remaining) {
    out.push_back(disk_fault);
    out.back().remaining -= now;
  }
  if (!peers) return out;
  for (const net::PeerFault& fault : peers->faults().show(now)) {
    const std::optional<Member> who = member(fault.peer);
    if (!who) continue;
    out.push_back({who->name, fault.in, fault.out, fault.until - now, fault.delay,
                   fault.loss_percent, static_cast<std::int64_t>(fault.above_bytes)});
  }
  return out;
}

std::string Node::Parts::hinder(const net::LabCommand& command) {
  if (command.delay < 0 || command.delay >= config.election_timeout) {
    return "the delay must be shorter than " +
           std::to_string(config.election_timeout / kMillisecond) +
           " ms (the election timeout); a longer delay acts as a partition";
  }
  if (command.loss_percent < 0 || command.loss_percent > 100) {
    return "the loss rate must be between 0 and 100 percent";
  }
  const Micros lasts = command.for_micros > 0 ? command.for_micros : kLabCutMax;
  std::vector<net::PeerFault> faults;
  std::string whose;
  const auto add = [&](const std::string& name, net::PeerFault fault) {
    const std::optional<Member> who = member(name);
    if (!who || who->id == config.self) return false;
    fault.peer = who->id;
    fault.until = loop.now().monotonic + lasts;
    faults.push_back(fault);
    whose += (whose.empty() ? "" : ",") + who->name;
    return true;
  };
  const auto no_peer = [&](const std::string& name) {
    return config.name + " has no peer \"" + name + '"';
  };
  if (command.kind == Kind::kDrop) {
    for (const net::LabDrop& drop : command.drops) {
      const net::PeerFault fault{.peer = {}, .in = drop.in, .out = drop.out};
      if (!add(drop.peer, fault)) return no_peer(drop.peer);
    }
    peers->faults().cut(faults);
    if (faults.empty()) return "";  // it is an end of no link that is cut
    trace(Level::kWarn, "lab_cut", config.name + " drops frames on its links with " + whose,
          {{"for", seconds_text(lasts)}});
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
  for (const net::PeerFault& fault : faults) peers->faults().set(fault);
  if (faults.empty()) return "";
  trace(Level::kWarn, delays ? "lab_delay" : "lab_loss",
        config.name + (delays ? " delays" : " drops some") + " frames to " + whose,
        {{delays ? "by" : "percent",
          delays ? seconds_text(command.delay) : std::to_string(command.loss_percent)},
         {"for", seconds_text(lasts)}});
  return "";
}

std::string Node::Parts::pause(Micros lasts) {
  if (lasts > kPauseMax) {
    return "a pause is limited to " + seconds_text(kPauseMax) + " because it cannot be ended early";
  }
  trace(Level::kWarn, "lab_pause", config.name + " is paused", {{"for", seconds_text(lasts)}});
  blow.start(kAnswerLeaves,
             [lasts] { std::this_thread::sleep_for(std::chrono::microseconds(lasts)); });
  return "";
}

std::string Node::Parts::slow_disk(Micros by, Micros lasts) {
  if (by < 0 || by > kDiskDelayMax) {
    return "the disk delay must be between 0 and " + seconds_text(kDiskDelayMax);
  }
  if (lasts <= 0) lasts = kLabCutMax;
  disk_fault.delay = by;
  disk_fault.remaining = loop.now().monotonic + lasts;
  stores.slow_down(by, lasts);
  trace(Level::kWarn, "lab_disk",
        "disk writes on " + config.name + (by > 0 ? " are delayed" : " are no longer delayed"),
        {{"by", seconds_text(by)}});
  return "";
}

std::string Node::Parts::carry_out(const net::LabCommand& command) {
  switch (command.kind) {
    case Kind::kShow:
      return "";
    case Kind::kHeal:
      peers->faults().heal();
      if (disk_fault.delay > 0) slow_disk(0, 0);
      trace(Level::kInfo, "lab_heal", config.name + " removed all injected faults");
      return "";
    case Kind::kDrop:
    case Kind::kDelay:
    case Kind::kLoss:
      return hinder(command);
    case Kind::kDisk:
      return slow_disk(command.delay, command.for_micros);
    case Kind::kPause:
      return pause(command.for_micros > 0 ? command.for_micros : kPause);
    case Kind::kKill:
      trace(Level::kWarn, "lab_kill", config.name + " is exiting to simulate a crash");
      blow.start(kAnswerLeaves, [] { std::_Exit(kExitKilled); });
      return "";
  }
  return "";
}

void Node::Parts::lab(net::LabCommand command, net::LabAnswer answer) {
  const auto refuse = [&](Reason reason, std::string detail) {
    net::LabReply reply;
    reply.outcome = Outcome::kFailed;
    reply.reason = reason;
    reply.detail = std::move(detail);
    answer(std::move(reply));
  };
  if (!config.lab) {
    return refuse(
        Reason::kNotLab,
        "refused: " + config.name +
            " was started without --lab, so fault injection is disabled. Nothing changed.");
  }
  if (command.kind != net::LabCommand::Kind::kShow && command.token != config.lab_token) {
    return refuse(Reason::kNotLab, "refused: " + config.name +
                                       " requires a matching --lab-token; the token is missing or "
                                       "incorrect. Nothing changed.");
  }
  if (const std::string why = carry_out(command); !why.empty()) {
    return refuse(Reason::kInvalid, "refused: " + why + ". Nothing changed.");
  }
  net::LabReply reply;
  reply.faults = faults_now();
  answer(std::move(reply));
}

}  // namespace capstan::node
