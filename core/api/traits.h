// The properties that routing, authorization, the engines and the metrics need to know of a request
// type. core/api/request.h has the entry of each type.
#pragma once

#include <cstdint>

namespace capstan {
namespace traits {

enum Effect : std::uint8_t {
  kReads,
  kWrites,
  kAddsData,  // a write that is refused while the disk or the quota is full
  kMayWrite,  // engine/request_traits.cc decides for each request
};

// Selects the replication group that receives the request.
enum Scope : std::uint8_t {
  kKeys,     // the keyspace of its field `key` or `range`, or of its operations
  kGroup,    // the keyspace that the request's epoch names, or the default one
  kUsers,    // the default group, which stores the users
  kRaftLog,  // the Raft log, even if the default keyspace is in AP mode
  kNode,     // none: the node answers itself
};

// The permission that the caller needs while authentication is enabled.
enum Access : std::uint8_t {
  kPublic,
  kLogin,
  kRoot,
  kReadAllKeys,
  kItsKeys,   // read or write permission on the keys that it touches
  kByAction,  // engine/access.h decides for each request
};

enum Cp : std::uint8_t {
  kNotInCp,
  kCpLocal,   // the engine answers a read from its own state
  kCpQuorum,  // a write goes through the log, and a read is linearizable
};

enum Ap : std::uint8_t { kNotInAp, kInAp };

// The `op` label of the request metrics.
enum Metric : std::uint8_t { kGet, kPut, kDelete, kTxn, kCompact, kLease, kOther, kMetricCount };

}  // namespace traits

struct RequestTraits {
  // A constructor instead of an aggregate, so that an incomplete entry does not compile.
  constexpr RequestTraits(traits::Effect its_effect, traits::Scope its_scope,
                          traits::Access its_access, traits::Cp in_cp, traits::Ap in_ap,
                          traits::Metric its_metric)
      : effect(its_effect),
        scope(its_scope),
        access(its_access),
        cp(in_cp),
        ap(in_ap),
        metric(its_metric) {}

  traits::Effect effect;
  traits::Scope scope;
  traits::Access access;
  traits::Cp cp;
  traits::Ap ap;
  traits::Metric metric;
};

}  // namespace capstan
