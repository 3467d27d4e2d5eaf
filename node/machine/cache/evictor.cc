#include "node/machine/cache/evictor.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "core/api/key_range.h"
#include "core/util/check.h"
#include "core/util/hash.h"
#include "core/util/limits.h"

namespace capstan::node {
namespace {

constexpr std::size_t kListedKeys = 2048;
constexpr std::size_t kRemovedKeysMax = 1024;
constexpr std::size_t kSampledKeys = 512;
constexpr std::size_t kColdShare = 5;

std::optional<AccessTable> access_table_for(const KeyspaceOptions& options) {
  using enum EvictionPolicy;
  constexpr std::uint64_t kBytesPerEntry = 128, kEntriesMin = 4096, kEntriesMax = 1 << 21;
  const EvictionPolicy policy = options.policy();
  const bool by_recency = policy == kAllKeysLru || policy == kVolatileLru;
  if (!by_recency && policy != kAllKeysLfu && policy != kVolatileLfu) return std::nullopt;
  return AccessTable(by_recency ? AccessTable::Rank::kRecency : AccessTable::Rank::kFrequency,
                     std::clamp(options.quota_bytes() / kBytesPerEntry, kEntriesMin, kEntriesMax));
}

}  // namespace

std::uint32_t access_hash(ByteView key) { return static_cast<std::uint32_t>(xxh3(key)); }

Evictor::Evictor(const KeyspaceOptions& options, std::vector<KeyRange> ranges, std::uint64_t seed)
    : policy_(options.policy()), accesses_(access_table_for(options)), rng_(seed) {
  CAPSTAN_ASSERT(options.evicts());
  set_ranges(std::move(ranges));
}

void Evictor::set_ranges(std::vector<KeyRange> ranges) {
  ranges_ = std::move(ranges);
  range_ = 0;
  next_.clear();
  is_listing_stale_ = is_listing_;
  chosen_.clear();
  removing_.assign(removing_.size(), {});
}

std::uint64_t Evictor::score_of(const Candidate& candidate) const {
  if (accesses_) return accesses_->score(access_hash(candidate.key));
  if (policy_ == EvictionPolicy::kVolatileTtl)
    return static_cast<std::uint64_t>(candidate.deadline);
  return xxh3(candidate.key, salt_);
}

bool Evictor::is_cold(const Candidate& candidate) const {
  if (!threshold_ || candidate.key.empty()) return false;
  const std::uint64_t agings = accesses_ ? accesses_->agings() - threshold_agings_ : 0;
  return score_of(candidate) <= *threshold_ >> std::min<std::uint64_t>(agings, 63);
}

std::optional<DataRequest> Evictor::next_listing(bool removes) {
  const bool is_needed = removes ? chosen_.size() < kRemovedKeysMax : !threshold_;
  if (is_listing_ || !is_needed || ranges_.empty()) return std::nullopt;
  is_listing_ = true;
  const KeyBounds range(ranges_[range_]);
  return DataRequest{
      {"evict.list", std::max(range.from, next_), range.to, std::to_string(kListedKeys)}};
}

void Evictor::on_listing(const DataResult* page) {
  CAPSTAN_ASSERT(is_listing_);
  is_listing_ = false;
  const auto* items =
      page != nullptr ? std::get_if<std::vector<DataResult>>(&page->value) : nullptr;
  if (std::exchange(is_listing_stale_, false) || items == nullptr) return;
  for (std::size_t at = 1; at + 1 < items->size(); at += 2) {
    const auto deadline = std::get<std::int64_t>((*items)[at + 1].value);
    if (deadline >= 0 || !needs_ttl(policy_)) {
      visit({std::get<std::string>((*items)[at].value), deadline});
    }
  }
  if (const auto* next = std::get_if<std::string>(&items->front().value)) {
    next_ = *next;
  } else if (++range_ == ranges_.size()) {
    end_pass();
  }
}

// Source  Vitter, "Random Sampling with a Reservoir", ACM TOMS 11(1), 1985, algorithm R.
void Evictor::visit(Candidate candidate) {
  is_exhausted_ = false;
  if (is_cold(candidate)) return chosen_.push_back(std::move(candidate));
  if (++visited_ <= kSampledKeys) return sample_.push_back(std::move(candidate));
  const std::uint64_t at = rng_.next() % visited_;
  if (at < kSampledKeys) sample_[at] = std::move(candidate);
}

// The sample has only the keys that stay, and their scores are those of now.
void Evictor::end_pass() {
  is_exhausted_ = sample_.empty() && chosen_.empty() && removing_.empty();
  range_ = visited_ = 0;
  next_.clear();
  if (!chosen_.empty() && threshold_) return sample_.clear();
  salt_ = rng_.next();
  std::vector<std::uint64_t> scores;
  for (const Candidate& one : std::exchange(sample_, {})) scores.push_back(score_of(one));
  std::ranges::sort(scores);
  threshold_ = scores.empty() ? 0 : scores[(scores.size() - 1) / kColdShare];
  threshold_agings_ = accesses_ ? accesses_->agings() : 0;
}

std::optional<DataRequest> Evictor::next_removal(std::uint64_t bytes) {
  if (!removing_.empty()) return std::nullopt;
  DataRequest removal{{"evict", std::to_string(bytes), needs_ttl(policy_) ? "volatile" : "all"}};
  std::size_t key_bytes = 0;
  for (Candidate& candidate : chosen_) candidate.score = score_of(candidate);
  std::ranges::stable_sort(chosen_, {}, &Candidate::score);
  while (!chosen_.empty() && removing_.size() < kRemovedKeysMax && key_bytes < kEntryBytesMax) {
    Candidate candidate = std::move(chosen_.front());
    chosen_.pop_front();
    if (!is_cold(candidate)) continue;
    key_bytes += removal.args.emplace_back(candidate.key).size();
    removing_.push_back(std::move(candidate));
  }
  return removing_.empty() ? std::nullopt : std::optional(std::move(removal));
}

// The keys of a failed request are dropped, so that one of them cannot block all others.
void Evictor::on_removal(const DataResult* result) {
  std::vector<Candidate> keys = std::exchange(removing_, {});
  const auto* taken = result != nullptr ? std::get_if<std::int64_t>(&result->value) : nullptr;
  if (taken == nullptr) return;
  CAPSTAN_ASSERT(*taken <= std::ssize(keys));
  chosen_.insert(chosen_.begin(), std::make_move_iterator(keys.begin() + *taken),
                 std::make_move_iterator(keys.end()));
}

}  // namespace capstan::node
