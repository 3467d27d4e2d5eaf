#include "ap/engine/checkpointer.h"

#include <algorithm>
#include <expected>
#include <utility>
#include <vector>

#include "ap/replica/base_copy.h"
#include "core/util/check.h"

namespace capstan::ap {
namespace {

// Waits for a checkpoint, then reads a frozen view of the base as the receiver asks for it.
//
// The members know the joining node by then, and collect no tombstone that it lacks. They can
// therefore send it every later change.
class OutgoingCopy final : public BackupStream {
 public:
  // `base` and `checkpoints` are valid as long as *running is true.
  OutgoingCopy(std::shared_ptr<const bool> running, const Base& base,
               const std::uint64_t& checkpoints, std::uint64_t wanted, ClusterVersion version)
      : running_(std::move(running)),
        base_(base),
        checkpoints_(checkpoints),
        wanted_(wanted),
        version_(version) {}

  std::optional<std::expected<Piece, Refusal>> next() override {
    if (!*running_) {
      return std::unexpected(Refusal{Reason::kShuttingDown, "the node is shutting down"});
    }
    if (!rows_) {
      if (checkpoints_ < wanted_) return std::nullopt;
      Result<std::unique_ptr<BaseView>> view = base_.view();
      if (!view) return std::unexpected(Refusal{Reason::kOverloaded, view.error().context});
      rows_ = BaseCopy::open(*std::move(view), version_);
    }
    Piece piece;
    piece.last = !rows_ || over_;
    if (piece.last) return piece;
    std::vector<Change> rows;
    const Result<bool> more = rows_->next(kSyncSliceBytes, rows);
    if (!more) return std::unexpected(Refusal{Reason::kCorrupt, more.error().context});
    over_ = !*more;
    for (const Change& row : rows) put_row(piece.bytes, row);
    return piece;
  }

 private:
  std::shared_ptr<const bool> running_;
  const Base& base_;
  const std::uint64_t& checkpoints_;
  std::uint64_t wanted_;
  ClusterVersion version_;
  std::optional<BaseCopy> rows_;
  bool over_ = false;
};

}  // namespace

void Checkpointer::wal_durable(std::uint64_t position) {
  last_position_ = position;
  if (batches_before_release_ == 0) {
    batches_before_release_.reset();
    release_at_ = position;
  } else if (batches_before_release_) {
    --*batches_before_release_;
  }
}

bool Checkpointer::prepare(std::size_t wal_batches) {
  const Micros now = now_.monotonic;
  // Deletes free space only at a checkpoint.
  // The memtable also counts replaced and expired values, so it must not use up the quota.
  const bool nears_quota =
      config_.quota_bytes != 0 && base_bytes_ + 4 * table_.bytes() > config_.quota_bytes;
  const bool urgent =
      begun_ < wanted_ || (now - began_at_ >= kSecond && (!disk_.writes_allowed() || nears_quota));
  const bool due = schedule_.due(table_.bytes(), now) || urgent;
  if (due && batches_before_release_ && wal_batches == 0) {  // a next batch may never come
    batches_before_release_.reset();
    release_at_ = last_position_;
  }
  if (written_ && release_at_) {
    disk_.release(*release_at_);
    written_ = false;
    release_at_.reset();
  }
  if (table_.freezing() || batches_before_release_ || written_) return false;
  if (!due || table_.bytes() == 0) return false;
  schedule_.begun(table_.bytes(), now);
  ++begun_;
  began_at_ = now;
  frozen_bytes_ = table_.bytes();
  batches_before_release_ = wal_batches;
  return true;
}

void Checkpointer::write() {
  CAPSTAN_ASSERT(begun_ == ended_ + 1);
  disk_.checkpoint(table_.freeze(), [this, alive = std::weak_ptr(alive_)] {
    if (alive.expired()) return;
    // A suspended job can refer to the rows of the frozen memtable.
    jobs_.when_idle([this] {
      table_.thaw_done();
      sample_size();
      schedule_.done(now_.monotonic);
      ++ended_;
      written_ = true;
    });
  });
}

void Checkpointer::request() {
  if (table_.bytes() > 0) wanted_ = begun_ + 1;
}

std::unique_ptr<BackupStream> Checkpointer::open_copy() {
  if (running_.use_count() > 1) return nullptr;
  request();
  return std::make_unique<OutgoingCopy>(running_, base_, ended_, std::max(wanted_, begun_),
                                        config_.cluster_version());
}

// A stopping engine accepts no new writes, so its memory is bounded.
bool Checkpointer::has_room_now() const {
  return !*running_ || !table_.freezing() || schedule_.has_room(table_.bytes(), now_.monotonic);
}

// prepare() begins a checkpoint every second while space is short, if the last one has ended.
bool Checkpointer::waits_for_space() const {
  return !disk_.writes_allowed() && now_.monotonic - began_at_ >= 2 * kSecond;
}

void Checkpointer::sample_size() {
  if (config_.quota_bytes != 0) base_bytes_ = base_.bytes_live();
}

bool Checkpointer::over_quota() const {
  if (config_.quota_bytes == 0) return false;
  const std::size_t in_memory = table_.bytes() + (table_.freezing() ? frozen_bytes_ : 0);
  if (base_bytes_ + in_memory <= config_.quota_bytes) return false;
  // A keyspace that evicts has a quota of its own.
  const auto evicts = [this](const KeyspaceRule& rule) {
    return rule.epoch == config_.epoch && rule.options.evicts();
  };
  return !config_.rules || std::ranges::none_of(config_.rules().all(), evicts);
}

}  // namespace capstan::ap
