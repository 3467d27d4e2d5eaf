#include "ap/legacy/replica_data.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "ap/legacy/row_replica.h"
#include "ap/wire/mutants.h"
#include "core/util/sliced_task.h"
#include "datatypes/data_elements.h"

namespace capstan::ap::legacy {

// A key that only looks empty keeps its deadline for the contents that are on their way.
void ReplicaData::erase(const std::string& name) {
  const auto& awaited = rows_of(replica_).marks().awaited();
  if (!awaited.empty() && is_expiry(name) && awaited.contains(name.substr(expiry_set().size())) &&
      !replica_.in_trial()) {
    return;
  }
  wrote(replica_.write(name, std::nullopt));
}

std::optional<Moment> ReplicaData::given_moment(const std::string& key) const {
  SlicedTask::count_work(2);
  return rows_of(replica_).expiry_of(key);
}

std::optional<ClientStore::Ttl> ReplicaData::ttl_of(const std::string& key) const {
  const std::optional<Moment> given = given_moment(key);
  return given ? std::optional(Ttl{given->ms, given->lease}) : std::nullopt;
}

void ReplicaData::revoke(const std::string& key) {
  data::each_row(*this, key, [&](const std::string& row) { erase(row); });
}

void ReplicaData::give(const std::string& key, std::int64_t ms, std::int64_t lease) {
  const std::optional<Cell> cell = replica_.load(key);
  const std::string row = expiry_name(key);
  Moment moment{ms, lease, content_of(cell)};
  moment.continues = rows_of(replica_).marks().awaited().contains(key);
  const Cell before = replica_.load(row).value_or(Cell());
  const std::vector<Moment> replaced = moments_of(before.siblings);
  if (moment.continues) moment.content = timed_content(cell, before);
  moment.at_quorum = replica_.cluster_version() >= ClusterVersion::k4 &&
                     (done_.at_quorum || std::ranges::any_of(replaced, &Moment::at_quorum));
  if (lease == 0 && !is_element(key) && replica_.cluster_version() >= ClusterVersion::k2) {
    if (!moment.content || cell->counter.live()) {
      moment.seen = rows_of(replica_).shown_context();
      if (cell && !moment.continues && replica_.whole()) {
        moment.expired = expired_writes(table_, key, *cell, replaced);
      }
      if (cell) moment.totals = moment.expired ? cell->visible_counter() : cell->counter;
    }
    for (const Moment& old : replaced) {
      // A write that keeps the TTL sets the same time again for its new register.
      const bool continues = moment.content && (old.content == moment.content || old.ms == ms);
      if (continues && old.open() && old.lease == 0 && old.lineage() != moment.content) {
        moment.origin = old.lineage();
      }
    }
  }
  if (lease != 0 && is_element(key)) {
    moment.content = {};
    moment.seen = rows_of(replica_).shown_context();
  }
  const Dot dot = replica_.assign(row, encode_moment(moment));
  if (!done_.wrote) wrote(dot);  // otherwise the client gets the ID of its own write
}

// During a sync, the context includes the writes of the peer that have only partly arrived. It
// omits no incarnation, because an isolated old copy may be writing in an early one.
void ReplicaData::remove_later(const std::string& key) {
  if (has(key)) erase(key);
  Moment deletion{.ms = now(), .content = {}, .state = Moment::State::kDeleted};
  const VersionVector seen = replica_.shown();
  deletion.seen = mutants::deletion_covers_old_copy ? rows_of(replica_).shown_context()
                                                    : ExpiryContext::exact(seen);
  wrote(replica_.assign(expiry_name(key), encode_moment(deletion)));
  done_.deleted.push_back(key);
}

}  // namespace capstan::ap::legacy
