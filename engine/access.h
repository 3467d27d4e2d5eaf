// What each request needs of whoever asks, in etcd's terms: a range must be readable, a put's key
// writable, and so on.
//
//   a put with a lease    all keys of the lease must be writable: it may outlive them
//   revoking a lease      likewise
//   previous values       must be readable
//   a data command        see DataCommand::Access
//   a transaction         all it compares, and both branches
//   lost writes (AP)      all keys must be readable
//   only root             users and roles (own ones may be looked at), members, keyspaces, alarms,
//                         hashes, leader transfer
//   nobody need be known  who leads, alarms as they are, whether auth is on, logging in
//   anybody known         leases, compaction, sessions, write outcomes
//
// Source etcd 3.4, server/etcdserver/apply_auth.go; there nobody need be known for
//        leases, compaction and alarms, and nested transactions are not looked into
#pragma once

#include <functional>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/util/cluster_version.h"
#include "engine/auth.h"
#include "engine/request_traits.h"

namespace capstan {

using KeysOfLease = std::function<std::vector<std::string>(std::int64_t lease)>;

// To be asked while auth is on. A visitor of RequestBody. It applies the type's traits entry,
// unless the type has an overload. A type whose entry needs an overload does not compile without
// one.
class AccessCheck {
 public:
  using Denied = std::optional<Refusal>;

  // Raft entries of cluster version 1 must replay with the data command rules of that version.
  AccessCheck(const Auth& auth, const KeysOfLease& keys_of, const std::optional<Principal>& who,
              ClusterVersion rules = ClusterVersion::kNewest)
      : auth_(auth), keys_of_(keys_of), who_(who), rules_(rules) {}

  template <class T>
  Denied operator()(const T& request) const {
    constexpr RequestTraits kOfType = kTraits<T>;
    static_assert(kOfType.access != traits::kByAction);
    if constexpr (kOfType.access == traits::kItsKeys) {
      static_assert(kOfType.effect != traits::kMayWrite);
      const auto& keys = keys_of_request(request);
      return kOfType.effect != traits::kReads ? auth_.must_write(who_, keys)
                                              : auth_.must_read(who_, keys);
    }
    if (kOfType.access == traits::kRoot) return auth_.must_be_root(who_);
    if (kOfType.access == traits::kReadAllKeys) return reads_all();
    return kOfType.access == traits::kPublic ? std::nullopt : logged_in();
  }
  Denied operator()(std::monostate) const { return std::nullopt; }
  Denied operator()(const PutRequest& r) const { return put(r.key, r.prev_kv, r.lease); }
  Denied operator()(const DeleteRangeRequest& r) const;
  Denied operator()(const TxnRequest& r) const;
  Denied operator()(const DataRequest& r) const;
  Denied operator()(const LeaseRevokeRequest& r) const { return writes_keys_of(r.id); }
  Denied operator()(const LeaseTimeToLiveRequest& r) const;
  Denied operator()(const AuthRequest& r) const;
  Denied operator()(const AlarmRequest& r) const {
    return r.action == AlarmRequest::Action::kList ? std::nullopt : auth_.must_be_root(who_);
  }
  Denied operator()(const KeyspaceRequest& r) const {
    return r.action == KeyspaceRequest::Action::kList ? auth_.must_be_known(who_)
                                                      : auth_.must_be_root(who_);
  }
  Denied operator()(const StatusRequest& r) const {
    return r.needs_login ? logged_in() : std::nullopt;
  }

 protected:
  Denied put(ByteView key, bool prev_kv, std::int64_t lease) const;

 private:
  Denied logged_in() const { return auth_.must_be_known(who_); }
  Denied version_1_command(const DataRequest& r) const;
  Denied reads_all() const {
    return auth_.must_read(who_, {std::string(1, '\0'), std::string(1, '\0')});
  }
  Denied writes_keys_of(std::int64_t lease) const;

  const Auth& auth_;
  const KeysOfLease& keys_of_;
  const std::optional<Principal>& who_;
  ClusterVersion rules_;
  mutable std::set<std::int64_t> writable_leases_;
};

}  // namespace capstan
