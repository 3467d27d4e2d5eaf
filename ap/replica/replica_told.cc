// What becomes of keys, for who listens at this node (engine/key_events.h).
#include <utility>

#include "ap/replica/moment.h"
#include "ap/replica/replica.h"
#include "datatypes/expiry.h"

namespace capstan::ap {

// Of a row that now is so, and was so; after derive().
void Replica::tell(const std::string& key, const Cell* was, const Cell* is) {
  using How = KeyEvents::How;
  const bool ends = std::exchange(ends_, false);
  if (!key_events_.wanted() || replaying_) return;
  if (was != nullptr && !was->live()) was = nullptr;
  if (is != nullptr && !is->live()) is = nullptr;
  if (is_expiry(key)) {
    // One that is gone went with its key, or everybody knows by now that the key stays.
    if (is == nullptr) return;
    const std::int64_t ms = latest_moment(*is)->ms;
    if (was != nullptr && latest_moment(*was)->ms == ms) return;
    return key_events_.given_moment(ByteView(key).substr(expiry_set().size()), ms >= kNever);
  }
  How how = ends ? How::kEnded : How::kErased;
  if (is != nullptr) {
    const bool new_register = is->has_register() && (was == nullptr || was->tag.dot != is->tag.dot);
    how = new_register ? How::kPut : How::kAdded;
  }
  key_events_.changed(table_, key, was != nullptr, how);
}

}  // namespace capstan::ap
