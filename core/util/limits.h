// Every bound on one page. Past a bound a client gets a clear error; nothing grows without one.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "core/util/cluster_version.h"
#include "core/util/time.h"

namespace capstan {

// Requests
inline constexpr std::size_t kRequestBytesMax = 3 * 512 * 1024;  // 1.5 MiB, as etcd
inline constexpr std::size_t kKeyBytesMax = 64 * 1024;
// A hash field, or a member of a set or sorted set, from cluster version 4.
inline constexpr std::size_t kMemberBytesMax = kRequestBytesMax;
inline constexpr std::size_t kRowNameBytesMax = kKeyBytesMax + kMemberBytesMax;
inline constexpr std::size_t kRequestIdBytesMax = 256;  // that a client gave its request
inline constexpr std::size_t kTxnOpsMax = 128;
inline constexpr std::size_t kTxnOpsMaxInOrder = 65'536;  // Redis's clients join thousands
inline constexpr std::size_t kTxnDepthMax = 8;
// An ordered transaction, such as a Redis command or MULTI, from cluster version 4.
inline constexpr std::size_t kBulkBytesMax = 10 * 1024 * 1024;
inline constexpr std::size_t kBulkOpsMax = 250'000;
// A value of the Redis protocol, from cluster version 5.
inline constexpr std::size_t kValueBytesMax = 8 * 1024 * 1024;

constexpr std::size_t ordered_ops_max(ClusterVersion active) {
  return active >= ClusterVersion::k4 ? kBulkOpsMax : kTxnOpsMaxInOrder;
}

// --max-request-bytes and --max-txn-ops. Only the node that receives a request checks them, so the
// members of a cluster may differ. Formats allow up to kInputLimitsMax from cluster version 2.
struct InputLimits {
  std::size_t request_bytes = kRequestBytesMax;
  std::size_t txn_ops = kTxnOpsMax;
  std::size_t bulk_bytes = kBulkBytesMax;  // 0 if --max-request-bytes is given; never logged
  friend bool operator==(const InputLimits&, const InputLimits&) = default;

  // The limit of an ordered transaction.
  std::size_t ordered_bytes(ClusterVersion active) const {
    return active >= ClusterVersion::k4 && bulk_bytes > request_bytes ? bulk_bytes : request_bytes;
  }
  // The limit of each of its arguments.
  std::size_t argument_bytes(ClusterVersion active) const {
    if (active < ClusterVersion::k5) return request_bytes;
    return std::max(request_bytes, std::min(bulk_bytes, kValueBytesMax));
  }
  InputLimits at_least_default() const {
    return {request_bytes > kRequestBytesMax ? request_bytes : kRequestBytesMax,
            txn_ops > kTxnOpsMax ? txn_ops : kTxnOpsMax};
  }
};
inline constexpr InputLimits kInputLimitsMax{10 * 1024 * 1024, kTxnOpsMaxInOrder};

// The budget of one request (datatypes/request_budget.h).
struct RequestLimits {
  std::uint64_t read_bytes = std::uint64_t{512} << 20;
  std::uint64_t reply_bytes = std::uint64_t{64} << 20;
  std::uint64_t write_bytes = std::uint64_t{64} << 20;
  InputLimits input = {};  // above the default only in a CP command, which carries it
  // Selects the charges, the fixed limits and the script sandbox of cluster version 4.
  bool version_4 = false;
  // Also selects the commands, the scan cursors and the value limit of cluster version 5.
  bool version_5 = false;
  bool no_growth = false;  // the store is full, so the request is refused if it adds data
  friend bool operator==(const RequestLimits&, const RequestLimits&) = default;

  RequestLimits at(ClusterVersion active) const {
    RequestLimits limits = *this;
    limits.version_4 = active >= ClusterVersion::k4;
    limits.version_5 = active >= ClusterVersion::k5;
    return limits;
  }
  std::size_t value_bytes() const {
    return std::max(input.request_bytes, version_5 ? kValueBytesMax : 0);
  }
};
inline constexpr std::uint64_t kRequestLimitMin = std::uint64_t{16} << 20;  // of each option

// One loop turn shares one Raft entry up to here; a larger command goes alone.
inline constexpr std::size_t kEntryBytesMax = 256 * 1024;

// Between nodes
inline constexpr std::size_t kFrameBytesMax = 16 * 1024 * 1024;  // 4 MiB at cluster version 1
inline constexpr std::size_t kPeerQueueBytesMax = 8 * 1024 * 1024;
inline constexpr std::size_t kBackupPieceBytes = 32 * 1024;  // etcd's, about
inline constexpr std::size_t kSnapshotChunkBytes = 256 * 1024;
inline constexpr std::size_t kSyncSliceBytes = 1024 * 1024;
inline constexpr std::size_t kCollectedDeletesMax = 65'536;  // whose keys an AP replica remembers
inline constexpr std::size_t kChangeIndexBytes = 4 * 1024 * 1024;  // in memory, per AP store
inline constexpr std::size_t kSyncListKeys = 16 * 1024;            // of a full join, in one turn
inline constexpr std::size_t kInflightMessagesMax = 512;           // per follower
inline constexpr std::size_t kInflightBytesMax = 4 * 1024 * 1024;  // per follower
inline constexpr std::size_t kUncommittedBytesMax = 64 * 1024 * 1024;
inline constexpr std::size_t kApplyBytesMax = 2 * 1024 * 1024;       // in one turn
inline constexpr std::size_t kUnappliedBytesMax = 64 * 1024 * 1024;  // and acknowledged
inline constexpr std::size_t kKeyspacesMax = 64;                     // beside the cluster's own
inline constexpr std::size_t kCertificatesMax = 256;     // kept of a keyspace's changes of mode
inline constexpr std::size_t kKeyspacePrefixMax = 1024;  // bytes
inline constexpr std::size_t kMembersMax = 32;           // CP
inline constexpr std::size_t kPeerAddressMax = 300;      // bytes of host:port

// A long range: keys looked at and about how many bytes of keys and values read in one turn
inline constexpr std::size_t kRangeSliceKeys = 1024;
inline constexpr std::size_t kRangeSliceBytes = 64 * 1024;

// Client port
inline constexpr std::size_t kConnectionsMax = 10'000;
inline constexpr std::size_t kClientWriteQueueBytesMax = 64 * 1024 * 1024;  // per connection
inline constexpr Micros kSessionWaitMax = 30 * kSecond;      // AP: for what a client has seen
inline constexpr std::size_t kPendingRequestsMax = 200'000;  // per node
inline constexpr std::size_t kPendingBytesMax = 256 * 1024 * 1024;  // of their keys and values

// TLS
inline constexpr std::size_t kTlsHandshakeBytesMax = 256 * 1024;    // from the other side
inline constexpr std::size_t kTlsCertificatesBytesMax = 64 * 1024;  // of the other side's chain
inline constexpr std::size_t kTlsFileBytesMax = 4 * 1024 * 1024;    // an authority may be a bundle
inline constexpr Micros kTlsHandshakeTimeout = 10 * kSecond;

// Auth
inline constexpr Micros kTokenTtl = 300 * kSecond;  // since it was last shown, as etcd's
inline constexpr std::size_t kAuthNameMax = 256;
inline constexpr std::size_t kPasswordBytesMax = 1024;

// Leases; times to live in seconds
inline constexpr std::size_t kKeepAlivesMax = 200'000;  // of one stream, not taken by its reader
inline constexpr std::int64_t kLeaseTtlMin = 2;
inline constexpr std::int64_t kLeaseTtlMax = 9'000'000'000;  // as etcd

// Watches
inline constexpr std::size_t kWatchBytesMax = 192 * 1024 * 1024;  // about 200,000 watches
inline constexpr std::size_t kWatchAnswersMax = 200'000;  // of one stream, not taken by its reader
inline constexpr Micros kWatchProgressInterval = 600 * kSecond;  // of quiet, if asked for

// Compaction: the changes that one transaction erases; each may cost a page to be written
inline constexpr std::size_t kSweepChanges = 8 * 1024;
// The entries of one page of a CP key. With their names, three full rows fit a page of LMDB.
inline constexpr std::size_t kCpPageBytes = 1280;

// Disk
inline constexpr std::size_t kWalSegmentBytes = 64 * 1024 * 1024;
// Of AP keyspaces, which come and go: a new log is zeros first, and all syncs wait for those.
inline constexpr std::size_t kWalSegmentBytesKeyspace = 4 * 1024 * 1024;
inline constexpr std::size_t kWalSegmentBytesMin = 1024 * 1024;
inline constexpr std::size_t kWalPastSegments = 4;  // kept for members that are behind
inline constexpr std::size_t kWalGroupBytesMax = 20 * 1024 * 1024;  // the most for one sync
inline constexpr std::size_t kCheckpointTableBytes = 16 * 1024 * 1024;
inline constexpr Micros kCheckpointInterval = 30 * kSecond;
inline constexpr std::size_t kLogWindowBytes = 4 * 1024 * 1024;
inline constexpr std::uint64_t kFreeBytesMin = 512ull * 1024 * 1024;  // below it, or 5 %: NOSPACE
inline constexpr std::uint64_t kLmdbMapBytes = 1ull << 40;

// Time; a tick is 10 ms
inline constexpr Micros kHeartbeatInterval = 50 * kMillisecond;
inline constexpr Micros kElectionTimeout = 250 * kMillisecond;  // E; drawn from [E, 2E)
inline constexpr Micros kCompareInterval = 10 * kSecond;        // CP: of members' states
inline constexpr Micros kRedialInterval = 200 * kMillisecond;
inline constexpr Micros kLabCutMax = 60 * kSecond;  // default of --for

// AP
inline constexpr std::size_t kBuckets = 256;  // top byte of xxh3(key)
inline constexpr std::size_t kApMembersMax = 256;
inline constexpr std::size_t kWatchAllMembersMax = 8;     // of larger groups each watches a few
inline constexpr std::size_t kDirectPushMembersMax = 16;  // larger ones pass writes on by a tree
inline constexpr Micros kPushInterval = kMillisecond;     // from one push of writes to the next
inline constexpr std::size_t kConflictLogBytesMax = 64 * 1024 * 1024;
inline constexpr std::size_t kFatesMax = 1'000'000;  // writes one request may ask about
inline constexpr std::size_t kEpisodesKept = 16;

static_assert(kInputLimitsMax.request_bytes < kFrameBytesMax, "a request must fit into one frame");
static_assert(kBulkBytesMax <= kInputLimitsMax.request_bytes);
static_assert(kEntryBytesMax <= kRequestBytesMax);
static_assert(kFrameBytesMax < kWalGroupBytesMax, "what a peer sends can be one record");
static_assert(kWalSegmentBytesMin >= 4096 + kEntryBytesMax);

}  // namespace capstan
