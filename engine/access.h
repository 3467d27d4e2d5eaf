// What each request needs of whoever asks, in etcd's terms: a range must be readable, a put's key
// writable, and so on.
//
//   a put with a lease    all keys of the lease must be writable: it may outlive them
//   revoking a lease      likewise
//   previous values       must be readable
//   a data command        see datatypes/command_access.h
//   a transaction         all it compares, and both branches
//   lost writes (AP)      all keys must be readable
//   only root             users and roles (own ones may be looked at), members, keyspaces, alarms,
//                         hashes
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

namespace capstan {

using KeysOfLease = std::function<std::vector<std::string>(std::int64_t lease)>;

// To be asked while auth is on. A visitor of RequestBody. It has no default case, so a request type
// without a declared permission does not compile.
class AccessCheck {
 public:
  using Denied = std::optional<Refusal>;

  // Raft entries of cluster version 1 must replay with the data command rules of that version.
  AccessCheck(const Auth& auth, const KeysOfLease& keys_of, const std::optional<Principal>& who,
              ClusterVersion rules = ClusterVersion::kNewest)
      : auth_(auth), keys_of_(keys_of), who_(who), rules_(rules) {}

  Denied operator()(std::monostate) const { return std::nullopt; }
  Denied operator()(const RangeRequest& r) const { return auth_.must_read(who_, r.range); }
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
  Denied operator()(const MemberChangeRequest&) const { return auth_.must_be_root(who_); }
  Denied operator()(const KeyspaceRequest& r) const {
    return r.action == KeyspaceRequest::Action::kList ? auth_.must_be_known(who_)
                                                      : auth_.must_be_root(who_);
  }
  Denied operator()(const KeyspaceStep&) const { return auth_.must_be_root(who_); }
  Denied operator()(const HashRequest&) const { return auth_.must_be_root(who_); }
  Denied operator()(const DefragmentRequest&) const { return auth_.must_be_root(who_); }
  Denied operator()(const ConflictsRequest&) const { return reads_all(); }
  Denied operator()(const ExplainRequest& r) const { return auth_.must_read(who_, {r.key, ""}); }

  Denied operator()(const AuthenticateRequest&) const { return std::nullopt; }
  Denied operator()(const MoveLeaderRequest&) const { return std::nullopt; }
  Denied operator()(const StatusRequest& r) const {
    return r.needs_login ? logged_in() : std::nullopt;
  }
  Denied operator()(const MembersRequest&) const { return std::nullopt; }

  Denied operator()(const BooksRequest&) const { return logged_in(); }
  Denied operator()(const CompactRequest&) const { return logged_in(); }
  Denied operator()(const EpisodesRequest&) const { return logged_in(); }
  Denied operator()(const FatesRequest&) const { return logged_in(); }
  Denied operator()(const LeaseGrantRequest&) const { return logged_in(); }
  Denied operator()(const LeaseKeepAliveRequest&) const { return logged_in(); }
  Denied operator()(const LeasesRequest&) const { return logged_in(); }
  Denied operator()(const OutcomeRequest&) const { return logged_in(); }
  Denied operator()(const SessionRequest&) const { return logged_in(); }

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
