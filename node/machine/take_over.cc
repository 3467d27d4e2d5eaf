#include "node/machine/take_over.h"

#include <utility>

#include "core/util/hash.h"
#include "datatypes/expiry.h"

namespace capstan::node {
namespace {

constexpr std::size_t kRowsAtOnce = 200;        // of a turn
constexpr std::size_t kFewRows = 1000;          // may be left when the keyspace leaves
constexpr std::uint64_t kRowsAWord = 1u << 16;  // between two of missing()

}  // namespace

TakeOver::TakeOver(const EngineConfig& config, cp::Engine& log, Store& store)
    : config_(config), log_(log), store_(store) {}

void TakeOver::begin(const KeyspaceRule& rule) {
  const std::uint64_t group = xxh3(rule.prefix, rule.ap_epoch().value);
  copy_.emplace(config_, group, store_.base(), store_.disk());
  changed_ = log_.note_changes();
  clock_ahead_ = rule.clock_ahead;
  next_ = "";
  near_ = false;
}

bool TakeOver::advance(const KeyspaceRule& rule) {
  const bool too_late = rule.handed_over && !log_is_over_;
  log_is_over_ = rule.handed_over;
  const bool clock_set = rule.clock_ahead != clock_ahead_;
  if (!copy_ || changed_->lost || too_late || clock_set) begin(rule);
  over_ = copy_->advance() || (log_is_over_ && copy_->has_room());
  if (over_ || log_is_over_ || copy_->is_finishing() || !copy_->has_room()) return false;
  if (!next_) {
    take_changes(rule);
  } else {
    take_rows(rule);
  }
  const bool more = next_ || !changed_->names.empty();
  near_ = near_ || (!next_ && changed_->names.size() <= kFewRows && copy_->is_settled());
  if (!more && !rule.leaving) {
    copy_->finish();
    copy_->advance();
  }
  return more;
}

std::string TakeOver::missing() const {
  return near_ ? std::string() : std::to_string(taken_ / kRowsAWord + 1);
}

void TakeOver::take_rows(const KeyspaceRule& rule) {
  const std::string from = *std::exchange(next_, std::nullopt);
  std::size_t rows = 0;
  log_.keyspaces().each_row(rule, from, [&](const std::string& name, const std::string& value) {
    if (rows++ == kRowsAtOnce) {
      next_ = name;
    } else {
      take(name, value);
    }
    return !next_;
  });
  taken_ += rows;
}

void TakeOver::take_changes(const KeyspaceRule& rule) {
  auto& names = changed_->names;
  for (std::size_t left = kRowsAtOnce; left > 0 && !names.empty(); --left) {
    const std::string name = std::move(names.extract(names.begin()).value());
    if (log_.keyspaces().is_of(rule, name)) take(name, log_.keyspaces().row(name));
  }
}

// A moment in the log's time becomes one on the wall.
void TakeOver::take(const std::string& name, std::optional<std::string> value) {
  if (value && is_expiry(name)) value = std::to_string(std::stoll(*value) + clock_ahead_);
  copy_->take(name, std::move(value));
}

}  // namespace capstan::node
