#include "cp/engine/past_log.h"

#include <algorithm>

#include "core/util/check.h"

namespace capstan::cp {
namespace {

constexpr std::size_t kMarkBytes = 16 * 1024;
constexpr std::size_t kMarksMax = 16384;  // of more log than is kept on disk
constexpr std::ptrdiff_t kTermsListedMax = 1024;

}  // namespace

void PastLog::reset(EntryId base, const std::vector<EntryId>& terms) {
  terms_.clear();
  for (const EntryId& first : terms) {
    if (first.index < base.index && first.term <= base.term) terms_.push_back(first);
  }
  if (terms_.empty() || terms_.back().term != base.term) terms_.push_back(base);
  applied_ = highest_ = base.index;
  marks_.clear();
}

void PastLog::written(Index last, std::uint64_t position, std::size_t bytes) {
  if (marks_.empty() || bytes_ >= kMarkBytes) {
    marks_.push_back({highest_, position, written_});
    while (marks_.size() > kMarksMax && (!kept_ || marks_[1].before <= *kept_)) marks_.pop_front();
    bytes_ = 0;
  }
  bytes_ += bytes;
  written_ += bytes;
  highest_ = std::max(highest_, last);
}

void PastLog::applied(EntryId entry) {
  CAPSTAN_ASSERT(entry.index == next(applied_));
  applied_ = entry.index;
  if (terms_.back().term != entry.term) terms_.push_back(entry);
}

std::optional<Term> PastLog::term_at(Index index) const {
  const auto entry = last_not_after({UINT64_MAX}, index);
  return entry && entry->index == index ? std::optional(entry->term) : std::nullopt;
}

std::optional<EntryId> PastLog::last_not_after(Term term, Index from) const {
  Index index = std::min(from, applied_);
  for (auto at = terms_.rbegin(); at != terms_.rend(); ++at) {
    if (at->index <= index && at->term <= term) return EntryId{at->term, index};
    if (at->index <= index) index = {at->index.value - 1};
  }
  return std::nullopt;
}

std::vector<EntryId> PastLog::terms_up_to(Index last) const {
  const auto end = std::ranges::upper_bound(terms_, last, {}, &EntryId::index);
  return {end - std::min(end - terms_.begin(), kTermsListedMax), end};
}

std::optional<std::uint64_t> PastLog::position_behind(Index index) const {
  const auto behind = std::ranges::upper_bound(marks_, index, {}, &Mark::before);
  return behind == marks_.begin() ? std::nullopt : std::optional(std::prev(behind)->position);
}

std::uint64_t PastLog::bytes_behind(Index index) const {
  const auto behind = std::ranges::upper_bound(marks_, index, {}, &Mark::before);
  return behind == marks_.begin() ? written_ : written_ - std::prev(behind)->written;
}

}  // namespace capstan::cp
