#include "node/machine/catch_up_meter.h"

#include <algorithm>
#include <cstddef>

#include "core/util/check.h"
#include "core/util/escape.h"

namespace capstan::node {
namespace {

constexpr std::size_t kLagSamples = 3, kRateSamples = 11;

std::uint64_t growth(std::uint64_t before, std::uint64_t after) {
  return after - std::min(before, after);
}

std::string bit_rate_text(std::uint64_t bytes_per_second) {
  const std::uint64_t bits = 8 * bytes_per_second;
  if (bits < 100'000) return std::to_string((bits + 999) / 1000) + " kbit/s";
  const std::uint64_t tenths = (bits + 50'000) / 100'000;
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
  const auto time = static_cast<std::uint64_t>(last.at - first.at);
  // The decisions use these counts, because the rates of large values round down to 0.
  const std::uint64_t received = growth(first.progress.received, last.progress.received);
  const std::uint64_t written = growth(first.progress.announced, last.progress.announced);
  CatchUpStatus out;
  out.behind = last.progress.announced - last.progress.received;
  out.received_per_second = received * kSecond / time;
  out.written_per_second = written * kSecond / time;
  out.bytes_per_second = growth(first.traffic.bytes, last.traffic.bytes) * kSecond / time;
  if (received > written) {
    out.remaining = static_cast<Micros>(out.behind * time / (received - written));
    return out;
  }
  const auto full =
      std::ranges::count_if(samples_, [](const Sample& each) { return each.traffic.link_is_full; });
  const bool is_link_full = 2 * full > std::ssize(samples_);
  // A finished burst must not count, and a pause between two batches must not end the report. The
  // writes therefore have to continue in the newer half of the samples.
  const bool is_written =
      last.progress.announced > samples_[(samples_.size() - 1) / 2].progress.announced;
  out.exceeds_link = is_link_full && received > 0 && is_written;
  out.awaits_gateway = !is_link_full && last.progress.is_relayed;
  return out;
}

std::string catch_up_text(const std::string& name, const CatchUpStatus& status) {
  const bool is_log = status.mode == Mode::kCp;
  const std::string unit = is_log ? (status.behind == 1 ? " log entry" : " log entries")
                                  : (status.behind == 1 ? " write" : " writes");
  std::string text = name + " is " + std::to_string(status.behind) + unit + " behind";
  if (!status.keyspace.empty()) text += " in the keyspace " + quote_json(status.keyspace);
  if (status.awaits_gateway) return text + ". It waits for the gateway of its zone to fetch them.";
  const std::string traffic = bit_rate_text(status.bytes_per_second);
  const bool has_rate = status.received_per_second > 0;
  text += ". It receives ";
  text += has_rate ? std::to_string(status.received_per_second) + " per second (" + traffic + ")"
                   : traffic;
  if (status.remaining > 0) {
    const Micros seconds = (status.remaining + kSecond - 1) / kSecond;
    return text + ", and will have caught up in about " + std::to_string(seconds) + " s.";
  }
  if (has_rate) {
    text += ", but " + std::to_string(status.written_per_second) + " per second are written";
  }
  return text + (status.exceeds_link ? ". The writes exceed the capacity of its link." : ".");
}

}  // namespace capstan::node
