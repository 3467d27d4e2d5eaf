// Trial runs. A real write cannot be undone, because it enters the ledger, the change index and the
// outgoing batch. A trial write changes only what a later read of the same request can see.
#include <utility>

#include "ap/replica/replica.h"
#include "datatypes/element.h"
#include "datatypes/request_budget.h"

namespace capstan::ap {

void Replica::run_trial(RequestBudget& budget, const std::function<void()>& request) {
  VersionVector before = vector_;
  const bool had_expiries = moments_.any();
  table_.set_savepoint();
  trial_ = &budget;
  request();
  trial_ = nullptr;
  table_.roll_back();
  vector_ = std::move(before);
  if (moments_.any() != had_expiries) moments_.load();
}

Dot Replica::trial_write(const std::string& key, std::optional<std::string> value,
                         bool as_sibling) {
  // A peer rejects an update with a longer key, even a delete.
  trial_->check_row(key.size(), value ? value->size() : 0);
  const Dot dot{actor_, next(vector_.of(actor_))};
  Cell cell;
  if (as_sibling) {
    cell.siblings.assign(dot, std::move(value));
  } else {
    cell.tag.dot = dot;
    cell.deletes = !value;
    cell.value = std::move(value).value_or("");
  }
  return trial_store(key, cell, dot);
}

Dot Replica::trial_store(const std::string& key, const Cell& cell, const Dot& dot) {
  if (is_element(key)) {
    const std::optional<Cell> old = load(key);
    derive_element(key, old ? &*old : nullptr, &cell);
  }
  table_.put(Space::kCell, key, encode_cell(cell));
  vector_.raise(actor_, dot.sequence);
  return dot;
}

}  // namespace capstan::ap
