#include "ap/engine/replica_data.h"

#include <cstdint>
#include <optional>
#include <string>

namespace capstan::ap {

// A key that only looks empty keeps its deadline for the contents that are on their way.
void ReplicaData::erase(const std::string& name) {
  const auto& awaited = replica_.marks().awaited();
  if (!awaited.empty() && is_expiry(name) && awaited.contains(name.substr(expiry_set().size())) &&
      !replica_.in_trial()) {
    return;
  }
  wrote(replica_.write(name, std::nullopt));
}

void ReplicaData::give(const std::string& key, std::int64_t ms, std::int64_t lease) {
  const std::optional<Cell> cell = replica_.load(key);
  const std::string row = expiry_name(key);
  Moment moment{ms, lease, content_of(cell)};
  moment.continues = replica_.marks().awaited().contains(key);
  if (moment.continues) moment.content = timed_content(cell, replica_.load(row).value_or(Cell()));
  if (lease == 0 && !is_element(key) && replica_.cluster_version() >= ClusterVersion::k2) {
    if (!moment.content || cell->counter.live()) {
      moment.seen.emplace(replica_.shown());
      if (cell) moment.totals = cell->counter;
    }
    const std::optional<Cell> before = moment.content ? replica_.load(row) : std::nullopt;
    for (const Moment& old : moments_of(before.value_or(Cell()).siblings)) {
      // A write that keeps the TTL sets the same time again for its new register.
      const bool continues = old.content == moment.content || old.ms == ms;
      if (continues && old.open() && old.lease == 0 && old.lineage() != moment.content) {
        moment.origin = old.lineage();
      }
    }
  }
  const Dot dot = replica_.assign(row, encode_moment(moment));
  if (!done_.wrote) wrote(dot);  // otherwise the client gets the ID of its own write
}

// During a sync, the context includes the writes of the peer that have only partly arrived.
void ReplicaData::remove_later(const std::string& key) {
  if (has(key)) erase(key);
  Moment deletion{.ms = now(), .content = {}, .state = Moment::State::kDeleted};
  deletion.seen.emplace(replica_.shown());
  wrote(replica_.assign(expiry_name(key), encode_moment(deletion)));
  done_.deleted.push_back(key);
}

}  // namespace capstan::ap
