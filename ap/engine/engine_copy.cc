// A copy of this node's base for one that is to join (ap/replica/base_copy.h): a checkpoint of what is here
// now, then a frozen view of it, read as it is taken.
//
// The members have heard of the new one by then, and forget nothing without it. So what the copy
// lacks they can all send as it came.
#include <utility>

#include "ap/engine/engine_state.h"
#include "ap/replica/base_copy.h"

namespace capstan::ap {

class Engine::State::Copy final : public BackupStream {
 public:
  explicit Copy(State& engine) : engine_(engine), alive_(engine.alive) {
    if (engine.table.bytes() > 0) engine.checkpoints_wanted = engine.checkpoints_begun + 1;
    wanted_ = std::max(engine.checkpoints_wanted, engine.checkpoints_begun);
    engine.copies = true;
  }
  ~Copy() override {
    if (*alive_) engine_.copies = false;
  }

  std::optional<std::expected<Piece, Refusal>> next() override {
    if (!*alive_ || engine_.stop != Stop::kNo) {
      return std::unexpected(Refusal{Reason::kShuttingDown, "the node is shutting down"});
    }
    if (!rows_) {
      if (engine_.checkpoints_ended < wanted_) return std::nullopt;
      Result<std::unique_ptr<BaseView>> view = engine_.base.view();
      if (!view) return std::unexpected(Refusal{Reason::kOverloaded, view.error().context});
      rows_ = BaseCopy::open(*std::move(view));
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
  State& engine_;
  std::shared_ptr<bool> alive_;
  std::uint64_t wanted_ = 0;  // this many checkpoints have to have ended
  std::optional<BaseCopy> rows_;
  bool over_ = false;
};

std::unique_ptr<BackupStream> Engine::copy() {
  State& s = *state_;
  if (s.copies || s.refusal(false)) return nullptr;
  return std::make_unique<State::Copy>(s);
}

}  // namespace capstan::ap
