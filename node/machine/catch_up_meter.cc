#include "node/machine/catch_up_meter.h"

#include <algorithm>
#include <cstddef>

#include "core/util/check.h"
#include "core/util/escape.h"

namespace capstan::node {
namespace {

constexpr std::size_t kLagSamples = 3, kRateSamples = 11;

std::uint64_t per_second(std::uint64_t before, std::uint64_t after, Micros time) {
  return (after - std::min(before, after)) * kSecond / static_cast<std::uint64_t>(time);
}

std::string megabits_text(std::uint64_t bytes_per_second) {
  const std::uint64_t tenths = (8 * bytes_per_second + 50'000) / 100'000;
  return std::to_string(tenths / 10) + '.' + std::to_string(tenths % 10) + " Mbit/s";
}

}  // namespace

void CatchUpMeter::sample(Micros now, ReplicaProgress progress, InboundTraffic traffic) {
  CAPSTAN_ASSERT(is_due(now));
  // A heal reveals the backlog at once. That step is not a write rate.
  if (!samples_.empty() &&
      samples_.back().progress.received >= samples_.back().progress.announced) {
    samples_.clear();
  }
  samples_.push_back({now, progress, traffic});
  const bool is_behind =
      samples_.size() >= kLagSamples &&
      progress.received <
          std::min(progress.announced, samples_[samples_.size() - kLagSamples].progress.announced);
  while (samples_.size() > (is_behind ? kRateSamples : kLagSamples - 1)) samples_.pop_front();
}

std::optional<CatchUpStatus> CatchUpMeter::status() const {
  if (samples_.size() < kLagSamples) return std::nullopt;
  const Sample &first = samples_.front(), &last = samples_.back();
  const Micros time = last.at - first.at;
  CatchUpStatus out;
  out.behind = last.progress.announced - last.progress.received;
  out.received_per_second = per_second(first.progress.received, last.progress.received, time);
  out.written_per_second = per_second(first.progress.announced, last.progress.announced, time);
  out.bytes_per_second = per_second(first.traffic.bytes, last.traffic.bytes, time);
  if (out.received_per_second > out.written_per_second) {
    out.remaining = static_cast<Micros>(out.behind * kSecond /
                                        (out.received_per_second - out.written_per_second));
    return out;
  }
  const auto full =
      std::ranges::count_if(samples_, [](const Sample& each) { return each.traffic.link_is_full; });
  // A finished burst must not count, so the writes have to continue in the last second.
  const bool is_written =
      last.progress.announced > samples_[samples_.size() - 2].progress.announced;
  out.exceeds_link = out.received_per_second > 0 && is_written && 2 * full > std::ssize(samples_);
  return out;
}

std::string catch_up_text(const std::string& name, const CatchUpStatus& status) {
  const bool is_log = status.mode == Mode::kCp;
  const std::string unit = is_log ? (status.behind == 1 ? " log entry" : " log entries")
                                  : (status.behind == 1 ? " write" : " writes");
  std::string text = name + " is " + std::to_string(status.behind) + unit + " behind";
  if (!status.keyspace.empty()) text += " in the keyspace " + quote_json(status.keyspace);
  const std::string traffic = megabits_text(status.bytes_per_second);
  if (status.received_per_second == 0) return text + ". It receives " + traffic + ".";
  text += ". It receives " + std::to_string(status.received_per_second) + " per second (" + traffic;
  if (status.remaining > 0) {
    const Micros seconds = (status.remaining + kSecond - 1) / kSecond;
    return text + "), and will have caught up in about " + std::to_string(seconds) + " s.";
  }
  text += "), but " + std::to_string(status.written_per_second) + " per second are written.";
  return status.exceeds_link ? text + " The writes exceed the capacity of its link." : text;
}

}  // namespace capstan::node
