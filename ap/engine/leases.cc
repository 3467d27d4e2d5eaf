#include "ap/engine/leases.h"

#include <algorithm>
#include <utility>

#include "ap/engine/mutants.h"
#include "ap/key/mutants.h"
#include "core/util/coding.h"
#include "core/util/hash.h"
#include "core/util/limits.h"
#include "datatypes/data_expiry.h"
#include "datatypes/element.h"

namespace capstan::ap {
namespace {

const std::string& leases() {
  static const std::string name = collection_name({}, DataType::kLease);
  return name;
}

std::string name_of(std::int64_t id) {
  std::string name = leases();
  put_u64_be(name, static_cast<std::uint64_t>(id));
  return name;
}

std::string member_name(std::int64_t id, const std::string& key) {
  return collection_name(name_of(id), DataType::kSet) + key;
}

}  // namespace

Reply Leases::none(std::int64_t id) {
  return refused(Reason::kLeaseNotFound,
                 "refused: there is no lease " + id_text(id) +
                     " on this node: it expired, was revoked or is unknown. Not applied.");
}

std::string Leases::row_of(std::int64_t id) { return name_of(id); }

// From cluster version 4, a keep-alive also holds a concurrent grant of the same ID.
void Leases::set_deadline(std::int64_t id, std::int64_t ms) {
  store_.give(name_of(id), ms, store_.cluster_version() >= ClusterVersion::k4 ? id : 0);
}

bool Leases::holds(std::int64_t id) const {
  return store_.get(name_of(id)) && !data::has_ended(store_, name_of(id));
}

std::optional<Reply> Leases::grant(const LeaseGrantRequest& request, LeaseGrantResult& out) {
  out.ttl = std::max(request.ttl, kLeaseTtlMin);
  // Of the dot that comes next, so no other node draws it.
  out.id =
      request.id != 0 ? request.id : static_cast<std::int64_t>(xxh3(store_.unique_name()) >> 1 | 1);
  if (holds(out.id)) return refused(Reason::kLeaseExists, "refused: the lease already exists.");
  const std::string name = name_of(out.id);
  // The caller has expired an earlier grant, unless only an unverified clock has passed its
  // deadline. That lease may still be alive, so its keys stay attached.
  if (mutants::grant_detaches_keys && store_.get(name)) data::end_key(store_, name);
  store_.put(name, std::to_string(out.ttl));
  set_deadline(out.id, store_.latest_now() + out.ttl * 1000);
  return std::nullopt;
}

std::vector<std::string> Leases::keys_of(std::int64_t id, RequestBudget* budget) const {
  std::vector<std::string> keys;
  const std::string from = member_name(id, {});
  store_.names(from, end_of_collection(from), [&](ByteView name) {
    keys.emplace_back(name.substr(from.size()));
    return budget == nullptr || budget->hold(kElementCost + keys.back().size());
  });
  std::erase_if(keys, [&](const std::string& key) {
    const std::optional<ClientStore::Ttl> moment = store_.ttl_of(key);
    return !moment || moment->lease != id;
  });
  return keys;
}

std::optional<Reply> Leases::revoke(std::int64_t id) {
  if (!holds(id)) return none(id);
  std::vector<std::string> names = keys_of(id);
  names.push_back(name_of(id));
  for (const std::string& name : names) store_.revoke(name);
  return std::nullopt;
}

LeaseKeepAliveResult Leases::keep_alive(std::int64_t id) {
  if (!holds(id)) return {id, 0};
  const std::int64_t ttl = std::stoll(*store_.get(name_of(id)));
  const std::int64_t ends = store_.latest_now() + ttl * 1000;
  for (const std::string& key : keys_of(id)) store_.give(key, ends, id);
  set_deadline(id, ends);
  return {id, ttl};
}

LeaseTimeToLiveResult Leases::time_to_live(const LeaseTimeToLiveRequest& request,
                                           RequestBudget& budget) const {
  LeaseTimeToLiveResult out;
  out.id = request.id;
  if (!holds(request.id)) return out;
  const std::string name = name_of(request.id);
  out.granted_ttl = std::stoll(*store_.get(name));
  out.ttl = (store_.moment(name).value_or(store_.now()) - store_.now()) / 1000;
  if (request.keys) out.keys = keys_of(request.id, &budget);
  return out;
}

LeasesResult Leases::all(RequestBudget& budget) const {
  std::vector<std::pair<std::int64_t, std::int64_t>> found;  // end, id
  store_.names(leases(), end_of_collection(leases()), [&](ByteView name) {
    const auto id = static_cast<std::int64_t>(Reader(name.substr(leases().size())).u64_be());
    if (holds(id)) found.emplace_back(store_.moment(std::string(name)).value_or(0), id);
    return budget.hold(kElementCost);
  });
  std::ranges::sort(found);
  LeasesResult out;
  for (const auto& [ends, id] : found) out.ids.push_back(id);
  return out;
}

bool Leases::follow_lease(const std::string& key) {
  const std::optional<ClientStore::Ttl> own = store_.ttl_of(key);
  if (!own || own->lease == 0 || !holds(own->lease)) return false;
  // The key may belong to an expired grant of the same ID.
  if (!store_.has(member_name(own->lease, key)) && !mutants::grant_revives_keys) return false;
  const std::int64_t ends = store_.moment(name_of(own->lease)).value_or(0);
  if (ends > own->deadline) store_.give(key, ends, own->lease);
  return ends > own->deadline;
}

void Leases::extend_keys(const std::string& row) {
  const auto id = static_cast<std::int64_t>(Reader(ByteView(row).substr(leases().size())).u64_be());
  bool has_extended = false;
  for (const std::string& key : keys_of(id)) has_extended |= follow_lease(key);
  // The lease must hold their entries too, or an expiry could detach keys that stay alive.
  if (has_extended && !key_mutants::extended_key_detached)
    set_deadline(id, store_.moment(row).value_or(0));
}

void Leases::hang(const std::string& key, std::int64_t id) {
  store_.give(key, store_.moment(name_of(id)).value_or(store_.now()), id);
  if (!store_.get(member_name(id, key))) store_.keep(member_name(id, key));
}

}  // namespace capstan::ap
