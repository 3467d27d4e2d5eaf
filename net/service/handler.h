// The two interfaces between the client listener and the node: Handler serves requests and streams,
// and AdminHandler serves operators. node/ implements both; the door decodes client protocols into
// these calls and encodes what comes back.
//
// Everything runs on the loop thread. Answers and callbacks may be called at once or in a later
// turn, exactly once or (when the node stops) never; a client that left meanwhile is no concern of
// the handler, the door drops the answer.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/api/backup.h"
#include "core/api/command_batch.h"
#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/api/watch.h"
#include "core/util/cluster_version.h"
#include "core/util/time.h"
#include "core/util/types.h"
#include "net/service/topology.h"

namespace capstan::net {

// Fault injection on one node: on its own links, or on itself.
struct LabDrop {  // of frames to (`out`) and from (`in`) the named peer
  std::string peer;
  bool in = true;
  bool out = true;
};
struct LabCommand {
  enum class Kind { kDrop, kHeal, kShow, kDelay, kLoss, kPause, kKill, kDisk, kBandwidth };
  Kind kind = Kind::kShow;
  std::vector<LabDrop> drops = {};   // kDrop: in place of what was dropped before
  std::vector<std::string> to =
      {};  // kDelay, kLoss, kBandwidth: the peers whom its frames reach so
  Micros delay = 0;                  // kDelay; kDisk: of each write; 0: none any more
  std::int64_t loss_percent = 0;     // kLoss; 0: none any more
  std::int64_t above_bytes = 0;      // kLoss: only frames that are larger
  Micros for_micros = 0;   // ends by itself after this; 0: the default, 60 s, of a pause 10 s
  std::string token = {};  // of --lab-token
  std::int64_t bits_per_second = 0;  // kBandwidth; 0: no limit any more
  bool outlasts_heal = false;        // kBandwidth
};
// A fault in force, of a link: a delay, a loss, or else all frames are dropped; or of the disk.
struct LabFault {
  std::string peer;  // empty: each write to the disk takes `delay` longer
  bool in = false;
  bool out = false;
  Micros remaining = 0;
  Micros delay = 0;
  std::int64_t loss_percent = 0;
  std::int64_t above_bytes = 0;
  std::int64_t bits_per_second = 0;

  // The lab gives its permanent link settings a duration of many days.
  bool is_permanent() const { return remaining > 86'400 * kSecond; }
};
struct LabReply {
  Outcome outcome = Outcome::kOk;  // kFailed with kNotLab or kInvalid, else kOk
  Reason reason = Reason::kNone;
  std::string detail;
  std::vector<LabFault> faults;  // in force after the command
};
using LabAnswer = std::move_only_function<void(LabReply)>;

// One named condition of /livez or /readyz.
struct HealthCheck {
  std::string name;  // "loop", "disk", "quorum", "space", ...
  bool ok = true;
  std::string detail;  // a sentence when not ok
};
struct Health {
  bool live = true;   // the loop turns and the disk answers; never depends on peers
  bool ready = true;  // CP: a write could commit now; AP: open and caught up after start
  std::vector<HealthCheck> checks;
  bool learner = false;  // does not affect `ready`, because a learner serves clients
};

// What people see of the cluster: a picture of all its nodes, anew several times a second.
class PictureStream {
 public:
  virtual ~PictureStream() = default;
  // The latest, as one line of JSON; nullopt: it was taken before.
  virtual std::optional<std::string> next() = 0;
  // Snapshots omit keyspaces unless this was last called with true.
  virtual void show_keyspaces(bool /*shown*/) {}
};
// A request to a node that is in the picture, in the name of whoever asks this one.
struct OtherCall {
  std::string mode, node;  // "ap", "n2"
  std::string method;
  std::string target;  // path and query
  std::string body;
  std::string token;  // of who has logged in
  std::string certificate_name = {};
  Consistency consistency = {};
  std::string after = {};  // a session token
};
using OtherAnswer = std::move_only_function<void(int status, std::string body)>;

inline constexpr Consistency kLinearizableReads{.read = ConsistencyLevel::kLinearizable};

class Handler {
 public:
  virtual ~Handler() = default;

  // `answer` is called exactly once unless the node stops first.
  virtual Sequencing handle(Request&& request, Answer answer) = 0;
  // Runs a prefix of the batch, which may be empty. `epoch` is as in Request.
  virtual void run_batch(Caller&& /*caller*/, Epoch /*epoch*/, CommandBatch& /*batch*/) {}

  // Checks a request against this node's users and roles without running it.
  virtual std::optional<Refusal> denied(const Caller&, const RequestBody&) { return std::nullopt; }
  // A token with the rights of a verified client certificate, for requests that this node relays.
  // Empty while authentication is disabled.
  virtual std::string token_for_certificate(const std::string& /*name*/) { return {}; }

  // The active version. A protocol may translate a command differently below the newest one.
  virtual ClusterVersion cluster_version() const { return ClusterVersion::kNewest; }

  // The current mode of the default keyspace. Without it, DoorOptions::mode applies.
  virtual std::optional<Mode> default_mode() const { return std::nullopt; }

  // True if this node has a Raft log and is not in contact with a leader.
  virtual bool lacks_leader() const { return false; }
  // True if that has lasted longer than an election.
  virtual bool has_lost_quorum() const { return false; }
  virtual Mode mode_of(ByteView /*key*/) const { return Mode::kCp; }
  // The settings that apply to a key, with the node's defaults, and the size of its keyspace.
  struct KeyspaceState {
    KeyspaceOptions options = {};
    std::uint64_t used_bytes = 0;
  };
  virtual KeyspaceState keyspace_of(ByteView /*key*/) const { return {}; }
  // Whether run_batch() uses CommandBatch::confirmed_at().
  virtual bool batches_cp_reads() const { return false; }
  // Whether a read of the key can use Request::follows_write.
  virtual bool orders_reads(ByteView /*key*/) const { return false; }
  // In the default keyspace.
  virtual bool accepts_writes() const { return true; }
  virtual Topology topology() { return {}; }

  // These keys will be asked for next, up to Memtable::kExpectedMax: what stands under them may
  // come from memory meanwhile.
  virtual void expect(std::span<const ByteView> keys) { (void)keys; }

  // Opens a stream of watches.
  // The door drops it when its client goes.
  virtual std::unique_ptr<WatchStream> watch(WatchOptions options) = 0;

  // Begins a backup; nullptr where there are none. Dropped likewise.
  virtual std::unique_ptr<BackupStream> backup(const Caller& caller,
                                               std::function<void()> ready) = 0;
  // The same in etcd's format, where the node can produce that.
  virtual std::unique_ptr<BackupStream> etcd_snapshot(const Caller& caller,
                                                      std::function<void()> ready) {
    return backup(caller, std::move(ready));
  }

  // The name people gave the member that holds this disk, for write ids ("n1:3:1204"). Empty when
  // unknown: the door then writes the number in hex.
  virtual std::string_view name_of(NodeId node) const = 0;
};

// Health checks, metrics, fault injection and the dashboard's view of the cluster.
class AdminHandler {
 public:
  virtual ~AdminHandler() = default;

  virtual Health health() = 0;

  // The whole of /metrics; the door's own counters are Door::counts().
  virtual std::string metrics_text() = 0;

  // The answer is kNotLab on a node that was started without --lab.
  virtual void lab(LabCommand command, LabAnswer answer) = 0;

  virtual std::unique_ptr<PictureStream> pictures(std::function<void()> ready) = 0;
  // The answer is what that node says, as it comes, or 404 or 502 with a sentence.
  virtual void ask_other(OtherCall call, OtherAnswer answer) = 0;
  // What became of the writes during the last cut (AP), in the name of who has this token; of one
  // keyspace, by its epoch, or with 0 of all.
  virtual void heal_report(std::string token, Epoch keyspace, OtherAnswer answer) = 0;
};

}  // namespace capstan::net
