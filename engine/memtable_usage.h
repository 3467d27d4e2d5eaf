// The size of the memtables of all stores of a node, which share one memory target.
//
// Invariant: the totals are the sums over the Shares that exist.
#pragma once

#include <cstddef>
#include <memory>
#include <utility>

#include "core/util/check.h"

namespace capstan {

class MemtableUsage {
 public:
  // The part of one store. Without a node, the store counts as the only one.
  class Share {
   public:
    explicit Share(std::shared_ptr<MemtableUsage> node)
        : node_(node ? std::move(node) : std::make_shared<MemtableUsage>()) {}
    Share(Share&&) = default;
    ~Share() {
      if (node_) set(0, 0);
    }

    // The frozen memtable is the one that a checkpoint is writing.
    void set(std::size_t active, std::size_t frozen) {
      CAPSTAN_ASSERT(node_->active_ >= active_ && node_->frozen_ >= frozen_);
      node_->stores_ = other_stores() + (active + frozen > 0 ? 1 : 0);
      node_->active_ += active - std::exchange(active_, active);
      node_->frozen_ += frozen - std::exchange(frozen_, frozen);
    }
    std::size_t active() const { return active_; }
    std::size_t frozen() const { return frozen_; }

    std::size_t others_active() const { return node_->active_ - active_; }
    std::size_t others_frozen() const { return node_->frozen_ - frozen_; }
    // Excludes the stores with empty memtables.
    std::size_t other_stores() const { return node_->stores_ - (active_ + frozen_ > 0 ? 1 : 0); }

   private:
    std::shared_ptr<MemtableUsage> node_;
    std::size_t active_ = 0, frozen_ = 0;
  };

 private:
  std::size_t active_ = 0, frozen_ = 0, stores_ = 0;
};

}  // namespace capstan
