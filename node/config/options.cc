#include "node/config/options.h"

#include <algorithm>
#include <iterator>

#include "node/config/addresses.h"

namespace capstan::node {
namespace {

constexpr std::string_view kClientCommands =
    "put get del list watch backup incr redis txn compact lease outcome conflicts restore explain "
    "import-writes "
    "heal-report status top members keyspace switch-mode auth user role lab plan";
constexpr std::string_view kLogIn = "clients -status -top -lab -plan serve";
constexpr std::string_view kKeyCommands = "put get del list incr redis txn lease";

using enum OptionKind;
constexpr Option kOptions[] = {
    // serve
    {"mode", kText, "cp|ap", "", "",
     "cp: linearizable, requires a quorum; ap: always writable, eventually consistent",
     "serve keyspace switch-mode"},
    {"merge", kText, "lww|counter", "", "",
     "conflict resolution (AP); counter allows only counters", "keyspace switch-mode"},
    {"listen", kText, "HOST[:PORT]", "", "",
     "client address (default port: 2379); peers use the next port", "serve"},
    {"advertise", kText, "HOST[:PORT]", "", "",
     "client address that other hosts use, if it differs from --listen; peers use the next port",
     "serve"},
    {"join", kText, "[NAME=]HOST[:PORT],...", "", "",
     "client addresses of all initial members, identical on every node, or of an existing cluster "
     "to join",
     "serve"},
    {"name", kText, "NAME", "", "", "member name of this node", "serve", true},
    {"data-dir", kText, "DIR", "", "", "data directory (default: ./NAME.capstan)", "serve", true},
    {"zone", kText, "NAME", "", "",
     "site of this node; AP data crosses between two zones only once", "serve"},
    {"durability", kText, "sync|interval|none", "sync", "",
     "fsync the WAL before each acknowledgement, periodically or never", "serve"},
    {"durability", kText, "sync|interval|none", "", "",
     "fsync policy of an AP keyspace (default: the node's)", "keyspace switch-mode"},
    {"consistency", kText, "LEVELS", "", "",
     "default consistency levels, such as quorum or read=local,write=all",
     "serve keyspace switch-mode", false, kAnyCase},
    {"default", kSwitch, "", "", "", "select the keys outside all keyspaces, instead of a PREFIX",
     "keyspace switch-mode"},
    {"siblings", kText, "RULE", "", "",
     "handling of concurrent MV.SET values in a switch to CP: refuse (default), latest or keep",
     "keyspace switch-mode", false, kAnyCase},
    {"scripts", kText, "RULE", "", "", "what scripts may do in AP mode: read (default) or write",
     "keyspace", false, kAnyCase},
    {"conditions", kText, "RULE", "", "",
     "NX, XX, GT, LT, WATCH and writing scripts in AP mode: refuse (default), or local to let each "
     "replica decide",
     "serve keyspace switch-mode", false, kAnyCase},
    {"database", kNumber, "N", "", "", "select the Redis database N, instead of a PREFIX",
     "keyspace switch-mode"},
    {"quota", kBytes, "BYTES", "", "", "the most live data of the keyspace; 0 removes the quota",
     "keyspace switch-mode"},
    {"eviction", kText, "POLICY", "", "",
     "what happens at --quota: noeviction (default), allkeys-lru, allkeys-lfu, allkeys-random, "
     "volatile-lru, volatile-lfu, volatile-random or volatile-ttl",
     "keyspace switch-mode", false, kAnyCase},
    {"types", kText, "TYPE,...", "", "",
     "create: allowed types among string, number, hash, set, zset, json, hyperloglog, register, "
     "list, stream (default: all)",
     "keyspace", false, kAnyCase},
    {"lab", kSwitch, "", "", "", "allow fault injection with capstan lab", "serve"},
    {"one-way", kSwitch, "", "", "",
     "delay, loss, bandwidth: affect only frames sent by the first side", "lab"},
    {"above", kBytes, "BYTES", "0", "", "loss: drop only frames larger than this", "lab"},
    {"lab-token", kText, "TEXT", "", "",
     "shared secret for fault injection; prefer CAPSTAN_LAB_TOKEN", "serve lab top"},
    {"beside", kText, "HOST[:PORT],...", "", "",
     "nodes of a second cluster to show in the dashboard", "serve"},
    {"listen-client-urls", kText, "URL,...", "http://127.0.0.1:2379", "", "client listen URLs",
     "serve", true},
    {"advertise-client-urls", kText, "URL,...", "", "",
     "client URLs to publish (default: the listen URLs)", "serve", true},
    {"listen-peer-urls", kText, "URL,...", "http://127.0.0.1:2380", "", "peer listen URLs", "serve",
     true},
    {"initial-advertise-peer-urls", kText, "URL,...", "", "",
     "peer URLs to publish (default: the listen URLs)", "serve", true},
    {"initial-cluster", kText, "NAME=URL,...", "", "", "peer URLs of the initial members", "serve",
     true},
    {"initial-cluster-token", kText, "TEXT", "capstan", "",
     "distinguishes clusters with the same member names", "serve", true},
    {"initial-cluster-state", kText, "new|existing", "new", "", "use existing after members add",
     "serve", true},
    {"witness", kText, "NAME", "", "",
     "member that votes but stores no data; identical on every node (CP)", "serve"},
    {"cert-file", kText, "FILE", "", "", "PEM certificate chain; enables TLS on the client port",
     "serve", true},
    {"key-file", kText, "FILE", "", "", "private key for --cert-file", "serve", true},
    {"trusted-ca-file", kText, "FILE", "", "", "require client certificates signed by this CA",
     "serve", true},
    {"client-cert-auth", kSwitch, "", "", "",
     "identify users by certificate; requires --trusted-ca-file", "serve", true},
    {"auth-token", kText, "TYPE", "simple", "", "simple, or jwt with etcd's options", "serve",
     true},
    {"auth-token-ttl", kNumber, "TIME", "300", "s", "idle timeout of a login token", "serve", true},
    {"peer-cert-file", kText, "FILE", "", "", "PEM certificate chain; enables TLS between peers",
     "serve", true},
    {"peer-key-file", kText, "FILE", "", "", "private key for --peer-cert-file", "serve", true},
    {"peer-trusted-ca-file", kText, "FILE", "", "", "require peer certificates signed by this CA",
     "serve", true},
    {"peer-client-cert-auth", kSwitch, "", "", "", "implied by --peer-trusted-ca-file", "serve",
     true},
    {"heartbeat-interval", kDuration, "MS", "50", "ms", "time between heartbeats", "serve", true},
    {"election-timeout", kDuration, "MS", "250", "ms",
     "time without a heartbeat before an election; at least 5 heartbeat intervals", "serve", true},
    {"auto-compaction-mode", kText, "periodic|revision", "periodic", "",
     "retain CP history by age or by count", "serve", true},
    {"auto-compaction-retention", kText, "TIME|N", "0", "",
     "CP history to keep: a duration (a bare number is hours) or a revision count; 0 keeps all",
     "serve", true},
    {"redis-history-retention", kDuration, "TIME", "10s", "s",
     "CP history to keep of keys that only Redis clients write; 0 keeps it until a compaction",
     "serve"},
    {"quota-backend-bytes", kBytes, "BYTES", "0", "",
     "reject CP puts above this data size; 0 disables", "serve", true},
    {"quota-ap-bytes", kBytes, "BYTES", "0", "",
     "reject puts to an AP keyspace above this data size; 0 disables", "serve"},
    {"cors", kText, "ORIGIN,...", "", "", "other web origins whose pages may send requests, or *",
     "serve", true},
    {"host-whitelist", kText, "HOST,...", "", "",
     "further host names for HTTP clients without TLS, or *", "serve", true},
    {"sentinel-name", kText, "NAME", "", "", "Redis Sentinel service name (default: mymaster)",
     "serve"},
    {"redis-failover", kSwitch, "", "", "", "close Redis connections on quorum errors", "serve"},
    {"redis-redelivery", kDuration, "TIME", "", "s",
     "requeue unacknowledged blocking list pops after this time", "serve"},
    {"max-clients", kNumber, "N", "10000", "",
     "most client connections; fewer if the open file limit is low", "serve"},
    {"max-client-memory", kBytes, "BYTES", "256MiB", "",
     "memory for all client connections; the default grows with --max-reply-bytes", "serve"},
    {"max-read-bytes", kBytes, "BYTES", "512MiB", "", "most data that one request may read",
     "serve"},
    {"max-reply-bytes", kBytes, "BYTES", "64MiB", "", "largest reply that is not streamed",
     "serve"},
    {"max-write-bytes", kBytes, "BYTES", "64MiB", "", "most data that one request may write",
     "serve"},
    {"max-cluster-version", kNumber, "N", "", "",
     "newest cluster version to activate; allows a downgrade", "serve"},
    {"max-clock-offset", kDuration, "TIME", "1s", "ms",
     "largest accepted clock offset between members", "serve"},
    {"scrub-interval", kDuration, "TIME", "1h", "s",
     "time between disk corruption scans; 0 disables", "serve"},
    {"memory-target-bytes", kBytes, "BYTES", "", "",
     "memory for all stores under sustained writes, from 64MiB to 64GiB (default: 256 MiB, at most "
     "a quarter of the available memory)",
     "serve"},
    {"wal-segment-bytes", kBytes, "BYTES", "64MiB", "", "WAL segment size", "serve"},
    {"free-bytes-min", kBytes, "BYTES", "", "",
     "reject writes below this much free disk space (default: the larger of 512 MiB and 5%)",
     "serve"},
    {"record", kSwitch, "", "", "",
     "record requests (without values) and peer reachability for capstan replay, in "
     "DATA-DIR/incident.jsonl",
     "serve"},
    {"record-bytes", kBytes, "BYTES", "64MiB", "", "approximate size limit of the recording",
     "serve"},
    {"log-level", kText, "debug|info|warn|error|off", "info", "", "minimum server log level",
     "serve", true},
    {"log-format", kText, "text|json", "text", "", "format of the server log", "serve", true},
    {"log-outputs", kText, "TARGET,...", "stderr", "", "server log: stderr, stdout or files",
     "serve", true},

    // put, get, del and those that ask
    {"prefix", kSwitch, "", "", "", "select all keys that start with KEY", "get del watch role"},
    {"stale", kSwitch, "", "", "", "read the local replica, which may be stale, and report its age",
     "get list"},
    {"consistency", kText, "LEVELS", "", "",
     "linearizable, all, quorum, session, bounded:TIME or local; or read=LEVEL,write=LEVEL",
     kKeyCommands, false, kAnyCase},
    {"after", kText, "TOKEN", "", "",
     "wait for the writes that a session token covers; --consistency=session prints one",
     kKeyCommands},
    {"keys-only", kSwitch, "", "", "", "omit the values", "get"},
    {"limit", kNumber, "N", "0", "", "return at most N keys; 0 returns all", "get list"},
    {"physical", kSwitch, "", "", "",
     "wait until the compacted data is removed from this node's disk", "compact"},
    {"rev", kNumber, "REVISION", "0", "", "revision to read at or watch from in CP mode",
     "get list watch"},
    {"request-id", kText, "ID", "", "", "idempotency key; retries with the same ID apply once",
     "put del incr redis txn compact lease"},
    {"by", kNumber, "N", "1", "", "amount to add; may be negative", "incr"},
    {"of-request", kText, "ID", "", "", "look up the write by its --request-id", "outcome"},
    {"lease", kText, "ID", "", "", "attach the key to this lease", "put"},
    {"keys", kSwitch, "", "", "", "show: also list the attached keys", "lease"},
    {"once", kSwitch, "", "", "", "keep-alive: renew once and exit", "lease"},
    {"from-data-dir", kText, "DIR", "", "",
     "restore from a stopped member's data directory instead of a file", "restore-backup"},
    {"bump-revision", kNumber, "N", "0", "",
     "add N to the restored revision; requires --mark-compacted", "restore-backup"},
    {"mark-compacted", kSwitch, "", "", "", "compact the history up to the bumped revision",
     "restore-backup"},
    {"skip-hash-check", kSwitch, "", "", "",
     "import an etcd database without a valid SHA-256, such as member/snap/db", "restore-backup"},
    {"verify", kSwitch, "", "", "", "check an existing FILE instead of saving one", "backup"},
    {"learner", kSwitch, "", "", "", "add: the member does not vote until promoted", "members"},
    {"as-witness", kSwitch, "", "", "", "add: the member votes but stores no data", "members"},
    {"no-password", kSwitch, "", "", "", "add, password: authenticate by certificate only", "user"},
    {"keyspace", kText, "PREFIX", "", "",
     "select one AP keyspace; \"\" selects keys outside any keyspace (default: all)",
     "conflicts restore heal-report"},
    {"dry-run", kSwitch, "", "", "", "report the effect without changing anything",
     "switch-mode import-writes"},
    {"without", kText, "NAME,...", "", "", "switch to CP without these unreachable members",
     "switch-mode"},
    {"confirm", kText, "NAME", "", "", "remove, drop: confirm by repeating the name",
     "members keyspace"},
    {"force", kSwitch, "", "", "",
     "remove: proceed without a majority; can split the cluster or disable its keyspaces (AP)",
     "members"},
    {"for", kDuration, "TIME", "60s", "s", "duration of the fault", "lab"},
    {"endpoints", kText, "HOST:PORT,...", "127.0.0.1:2379", "",
     "node addresses, tried in order; use https:// for TLS", "clients"},
    {"cacert", kText, "FILE", "", "", "CA certificates in PEM (default: system CAs)", "clients"},
    {"cert", kText, "FILE", "", "", "TLS client certificate", "clients"},
    {"key", kText, "FILE", "", "", "private key for --cert", "clients"},
    {"insecure-skip-tls-verify", kSwitch, "", "", "",
     "do not verify server certificates (insecure)", "clients"},
    {"user", kText, "NAME[:PASSWORD]", "", "", "log in; prompts if no password is given", kLogIn},
    {"password", kText, "PASSWORD", "", "", "password for --user", kLogIn},
    {"node", kText, "NAME", "", "", "send the request to this member",
     "clients -conflicts -explain -heal-report -top -members -lab -plan"},
    {"timeout", kDuration, "TIME", "5s", "s", "response timeout; keep it above the server's own",
     "clients"},
    {"json", kSwitch, "", "", "", "print JSON with stable field names", "clients"},
    {"plain", kSwitch, "", "", "", "print tab-separated fields without a header", "clients"},
    {"quiet", kSwitch, "", "", "", "print only errors (-q)", "clients"},
    {"verbose", kSwitch, "", "", "", "also print IDs, revisions and timings (-v)", "clients"},
    {"no-color", kSwitch, "", "", "", "disable color, as NO_COLOR does", "clients"},
    {"config", kText, "FILE", "", "", "configuration file; see capstan help config",
     "serve clients"},
};

}  // namespace

std::span<const Option> option_table() { return kOptions; }

std::vector<std::string> commands_of(const Option& option) {
  std::vector<std::string> names;
  for (const std::string& word : split(option.commands, ' ')) {
    if (word.starts_with('-')) {
      std::erase(names, word.substr(1));
    } else {
      std::ranges::move(split(word == "clients" ? kClientCommands : word, ' '),
                        std::back_inserter(names));
    }
  }
  return names;
}

bool takes(const Option& option, std::string_view command) {
  // It is told about a node as serve is.
  if (command == "restore-backup" && takes(option, "serve")) return true;
  return option.commands.empty() || std::ranges::count(commands_of(option), command) > 0;
}

}  // namespace capstan::node
