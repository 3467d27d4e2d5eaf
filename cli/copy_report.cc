#include "cli/copy_report.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "core/util/escape.h"
#include "node/config/exit_codes.h"
#include "node/config/output.h"

namespace capstan::node::redis_copy {
namespace {

constexpr Micros kProgressInterval = 2 * kSecond;
// Indexed by Verdict.
constexpr std::array<std::string_view, kVerdicts> kVerdictWords{
    "copied", "equal", "expired", "disappeared", "unsupported", "different", "missing", "failed"};

constexpr std::size_t index_of(Verdict verdict) { return static_cast<std::size_t>(verdict); }

}  // namespace

void KeySample::add(std::uint64_t hash, std::int64_t expiry_ms) {
  if ((hash & mask_) != 0) return;
  expiries_[hash] = expiry_ms;
  if (expiries_.size() <= kKeysMax) return;
  mask_ = 2 * mask_ + 1;
  std::erase_if(expiries_, [this](const auto& entry) { return (entry.first & mask_) != 0; });
}

void KeySample::remove(std::uint64_t hash) {
  if ((hash & mask_) == 0) expiries_.erase(hash);
}

std::size_t KeySample::count_live(std::int64_t now_ms) const {
  return static_cast<std::size_t>(std::ranges::count_if(
      expiries_, [&](const auto& entry) { return !is_due(entry.second, now_ms); }));
}

Report::Report(net::Loop& loop, const Task& task, bool quiet)
    : task_(task), quiet_(quiet), timer_(loop) {
  if (!quiet) timer_.every(kProgressInterval, [this] { print_progress(); });
}

void Report::add(const std::string& key, const KeyResult& result) {
  const std::uint64_t hash = xxh3(key, static_cast<std::uint64_t>(task_.source.database()));
  const bool is_problem = result.verdict >= Verdict::kUnsupported;
  ++keys_in_database_;
  if (!compares_) {
    ++first_pass_[index_of(result.verdict)];
    if (task_.action == Action::kCopy && result.verdict <= Verdict::kEqual)
      copied_.add(hash, result.expiry_ms);
  } else if (result.verdict != Verdict::kDisappeared) {
    copied_.remove(hash);
  }
  if (!is_problem || !listed_.insert(hash).second) return;
  if (compares_) ++comparison_[index_of(result.verdict)];
  write_text(stdout, std::string(kVerdictWords[index_of(result.verdict)]) + "\t" +
                         std::to_string(task_.source.database()) + "\t" + escape_controls(key) +
                         "\t" + escape_controls(result.reason) + "\n");
}

void Report::add(const Findings& findings) {
  for (const Finding& finding : findings) {
    const bool fails = finding.severity == Finding::Severity::kFailure;
    has_failure_ |= fails;
    warnings_ += fails ? 0 : 1;
    write_text(stderr, (fails ? "ERROR: " : "WARNING: ") + escape_controls(finding.text) + "\n");
  }
}

void Report::report_lost_keys(const Activity& source) {
  const std::size_t lost = copied_.count_live(task_.source.now_ms());
  if (lost == 0) return;
  std::string text = "at least " + std::to_string(lost) +
                     " copied keys were deleted or evicted on the source during the run. The "
                     "target still has them.";
  const bool is_allowed = task_.allows_eviction && source.evicted != 0;
  add({is_allowed ? warning(std::move(text)) : failure(std::move(text))});
}

int Report::finish(const Activity& source) {
  report_lost_keys(source);
  if (source.is_idle()) {
    first_pass_[index_of(Verdict::kExpired)] +=
        std::exchange(first_pass_[index_of(Verdict::kDisappeared)], 0);
  }
  std::string text =
      "Keys: " + std::to_string(std::reduce(first_pass_.begin(), first_pass_.end())) + " found" +
      describe(first_pass_) + (task_.action == Action::kCopy ? ".\n" : ". Nothing was written.\n");
  if (comparison_ != Counts{})
    text += "Final comparison:" + describe(comparison_).substr(1) + ".\n";
  if (first_pass_[index_of(Verdict::kDifferent)] + comparison_[index_of(Verdict::kDifferent)] > 0) {
    text += "To overwrite the different keys, copy with --replace.\n";
  }
  if (task_.action == Action::kCopy && has_problems()) text += "The copy is incomplete.\n";
  if (warnings_ > 0) text += "Warnings: " + std::to_string(warnings_) + ", printed above.\n";
  if (!quiet_) write_text(stderr, text);
  return has_problems() ? kExitNo : kExitDone;
}

std::string Report::describe(const Counts& counts) const {
  const bool is_verified = !has_failure_ && comparison_ == Counts{};
  const std::string_view copied = task_.action == Action::kDryRun ? "to copy"
                                  : is_verified                   ? "copied and verified"
                                                                  : "copied";
  std::string text;
  for (std::size_t verdict = 0; verdict < counts.size(); ++verdict) {
    if (counts[verdict] == 0) continue;
    text += ", " + std::to_string(counts[verdict]) + " ";
    text += verdict == index_of(Verdict::kCopied) ? copied : kVerdictWords[verdict];
  }
  return text;
}

void Report::print_progress() const {
  const std::int64_t total = task_.source.estimated_keys();
  write_text(stderr, (compares_ ? "Comparing database " : "Database ") +
                         std::to_string(task_.source.database()) + ": " +
                         std::to_string(keys_in_database_) +
                         (total > 0 ? " of about " + std::to_string(total) : "") + " keys, " +
                         std::to_string(task_.source.connection().bytes_read() >> 20) +
                         " MiB read\n");
}

}  // namespace capstan::node::redis_copy
