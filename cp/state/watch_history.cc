#include "cp/state/watch_history.h"

namespace capstan::cp {
namespace {

class MvccChange final : public WatchHistory::Change {
 public:
  MvccChange(const Mvcc& mvcc, Place place, const ChangeView& change)
      : mvcc_(mvcc), place_(place), change_(change) {
    revision = {place.revision};
    key = change.key;
    deleted = !change.head.has_value();
  }
  KeyValue now() const override { return Mvcc::key_value_of(place_, change_); }
  std::optional<KeyValue> before() const override { return mvcc_.before(place_, change_); }

 private:
  const Mvcc& mvcc_;
  Place place_;
  const ChangeView& change_;
};

}  // namespace

void MvccHistory::changes(Revision from, Revision upto, const Visitor& visit) const {
  mvcc_.changes(from, upto, [&](Place place, const ChangeView& change) {
    return visit(MvccChange(mvcc_, place, change));
  });
}

}  // namespace capstan::cp
