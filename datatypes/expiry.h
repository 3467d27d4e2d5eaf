// Keys that end by themselves, as Redis's EXPIRE has it. When each does stands in one sorted set of
// the store's own: the elements are the keys, the scores the moments. So a moment is a row like any
// other, which is logged, merged and backed up as one, and what is due stands first in its order.
//
// Moments are milliseconds of the time of whoever holds them (DataStore::now): in CP mode that of
// cp/state/expiry_clock.h, in AP mode the wall clock.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "core/storage/table.h"
#include "core/util/types.h"

namespace capstan {

// From here on a moment never comes. An AP node keeps the row with its key: against a moment that
// another node set at the same time, the longest life wins.
inline constexpr std::int64_t kNever = std::int64_t{1} << 52;

ByteView expiry_set();
std::string expiry_name(ByteView key);
bool is_expiry(ByteView name);
// Of a row of any kind: the client's key that it belongs to.
std::string key_of_row(ByteView name);

// Keys that have a moment, also one that never comes.
std::uint64_t expiring(const Table& table);
// Those whose moment lies in [from, upto], the first first, until `visit` returns false. It must
// change nothing.
using MomentVisitor = std::function<bool(ByteView key, std::int64_t moment)>;
void each_ending(const Table& table, std::int64_t from, std::int64_t upto,
                 const MomentVisitor& visit);

// What a store remembers of them, so that it looks only when something may be due.
class Moments {
 public:
  explicit Moments(const Table& table) : table_(table) {}

  void load();  // as at start: forgets since when nothing is due
  // A row has come or changed, and says this now; nullopt: it is gone.
  void changed(const std::optional<std::string>& moment);

  bool any() const { return any_; }
  // False: due() has nothing for now.
  bool maybe_due(std::int64_t upto) const { return any_ && upto >= next_; }
  // Keys whose moment has come by then, the first first; as many as may go at once. Without `ours`
  // all are; whoever has it calls load() where it says something else from now on.
  using Ours = std::function<bool(ByteView key)>;
  std::vector<std::string> due(std::int64_t upto, const Ours& ours = {},
                               std::size_t keys_max = 1024) const;

 private:
  const Table& table_;
  bool any_ = false;
  mutable std::int64_t next_ = 0;  // nothing is due before
};

}  // namespace capstan
