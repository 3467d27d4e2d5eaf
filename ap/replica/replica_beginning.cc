// What every member of a group has from the start (ap/engine/beginning.h).
#include <string>
#include <utility>

#include "ap/replica/moment.h"
#include "ap/replica/replica.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"

namespace capstan::ap {
namespace {

constexpr Stamp kBeginning{2};  // earlier than every write

}  // namespace

void Replica::begin_with(const Actor& origin, const std::string& key,
                         std::optional<std::string> value) {
  const Bucket bucket = bucket_of(key);
  const std::optional<Cell> old = load(key);
  replaying_ = true;  // nobody is to be told
  const Dot dot{origin, {1}};
  const bool comes_or_goes = value.has_value() != old.has_value();
  if (value) {
    Cell cell;
    if (is_expiry(key)) {
      const Dot content = content_of(load(key_of_row(key)));
      cell.siblings.assign(dot, encode_moment({std::stoll(*value), 0, content}));
    } else {
      cell.tag = {kBeginning, dot};
      cell.value = *std::move(value);
    }
    store(bucket, key, std::move(cell), old);
  } else if (old) {
    erase(bucket, key, *old);
  }
  replaying_ = false;
  if (!comes_or_goes || is_element(key) || !moments_.any()) return;
  // Its moment may have been there before, and is for what the key holds now.
  if (const std::optional<Cell> row = load(expiry_name(key))) {
    begin_with(origin, expiry_name(key), std::to_string(latest_moment(*row)->ms));
  }
}

// Everybody has them, so they are as what was trimmed long ago.
void Replica::begun(const Actor& origin) {
  vector_.raise(origin, {1});
  trimmed_.raise(origin, {1});
}

}  // namespace capstan::ap
