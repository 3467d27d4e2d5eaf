// The pages of `capstan` and `capstan help`. They name only what works in this build.
#include "cli/commands.h"
#include "core/util/version.h"
#include "node/config/options.h"

namespace capstan::node {
namespace {

constexpr std::string_view kCommands[] = {
    "compare",     "demo",        "learn",   "serve",   "status",     "top",
    "members",     "auth",        "user",    "role",    "backup",     "restore-backup",
    "put",         "get",         "del",     "list",    "watch",      "incr",
    "redis",       "txn",         "compact", "outcome", "conflicts",  "restore",
    "explain",     "heal-report", "lease",   "lab",     "plan",       "check",
    "replay",      "maelstrom",   "bench",   "config",  "completion", "keyspace",
    "switch-mode", "help",        "version", "exit"};

constexpr std::string_view kExitPage =
    R"(Exit codes

  0    success
  1    failure, or a check found a violation
  2    invalid usage or configuration
  3    key or lease not found
  4    refused: not applied; safe to retry
  5    unknown: may or may not be applied (see outcome); compare: inconclusive
  6    txn: a condition failed
  7    no endpoint is reachable, or a read got no response
  8    permission denied
  9    heal-report: an acknowledged write is unaccounted for
  74   serve: disk I/O error
  75   serve: terminated by capstan lab kill
  130  interrupted
)";

constexpr std::string_view kConfigPage =
    R"(capstan config show [serve flags]    validate and print settings and sources

Each setting comes from the first of these sources that defines it:

    1. a flag: --data-dir=DIR, --data-dir DIR or -data-dir DIR (-- ends flags)
    2. a variable such as CAPSTAN_DATA_DIR
    3. a variable such as ETCD_DATA_DIR, for serve flags shared with etcd
    4. the configuration file, for commands that accept --config
    5. the default

The file is --config, or the first that exists of ./capstan.toml,
$XDG_CONFIG_HOME/capstan/capstan.toml and /etc/capstan/capstan.toml:

    mode = "cp"
    name = "n1"
    join = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]

Values have the same syntax in every source:

    TIME, MS   250ms, 1.5s, 1h30m, 1d, 2w; a bare number is seconds (MS: ms)
    BYTES      65536, 64KiB, 8Gi, 8GB; all units are powers of 1024
    FILE, DIR  a leading ~ or ~USER expands, unless the path exists as written
    HOST:PORT  also [IPV6]:PORT, :PORT or a URL; https:// requires TLS
    X,...      comma-separated items, a repeated flag or a TOML array
    keywords   any letter case: --mode=CP
    booleans   true, yes, on, 1 or false, no, off, 0

An omitted host means all IPv4 interfaces in a listen flag and 127.0.0.1
elsewhere. A repeated single-valued flag prints a warning and uses the last
value (--config uses the first).
)";

struct Page {
  std::string_view name;
  std::string_view head;
};

constexpr Page kPages[] = {
    {"serve", R"(capstan serve --mode=cp|ap [flags]    run a node

    capstan serve --mode=cp
    capstan serve --mode=ap --name=n1 --join=10.0.0.1,10.0.0.2,10.0.0.3
    capstan serve --mode=cp --name=n1 --join=:2379,:2479,:2579

Unnamed members in --join are called n1, n2, ... in order. etcd's URL flags and
--initial-cluster are an alternative to --listen and --join. All client
protocols share one port. A port with a certificate accepts only TLS.
A new node needs --user=NAME:PASSWORD to join a cluster that requires a login.

SIGTERM shuts the node down gracefully. SIGHUP reloads the log level and format,
the disk limits and the TLS files. Other settings require a restart.
Under systemd (Type=notify), the node sends READY=1 once its ports are open.

)"},
    {"put", R"(capstan put KEY VALUE [flags]    write a key

    capstan put greeting hello
    capstan put config - < file           read the value from standard input

)"},
    {"get", R"(capstan get KEY [flags]    read a key or a key prefix

    capstan get greeting
    capstan get user/ --prefix            print tab-separated keys and values

If the key does not exist, the command prints no value and exits with 3.

)"},
    {"del", R"(capstan del KEY [flags]    delete a key or a key prefix

    capstan del user/ --prefix

)"},
    {"list", R"(capstan list [PREFIX] [flags]    list keys

    capstan list user/ --limit=20

)"},
    {"watch", R"(capstan watch KEY [flags]    stream changes, one per line

    capstan watch user/ --prefix

In AP mode, the stream includes changes merged from other replicas.

)"},
    {"incr", R"(capstan incr KEY [flags]    increment a counter

    capstan incr stock --by=-3

In AP mode, increments from both sides of a partition are summed.

)"},
    {"redis", R"(capstan redis COMMAND [ARGUMENT...] [flags]    run a Redis data command

    capstan redis SADD basket apple pear
    capstan redis BOUNDED.TAKE stock 2

A rejected command exits with 4. Use redis-cli for the full command set.

)"},
    {"txn", R"(capstan txn [if CONDITION...] [then] OPERATION... [else OPERATION...] [flags]

    capstan txn if version lock = 0 then put lock me else get lock
    capstan txn if mod a = 17 and mod b = 20 then put a 1 and del b
    capstan txn - < file                  read from standard input

The operations apply atomically. A condition is value KEY = TEXT or
version|create|mod KEY = NUMBER; !=, '<' and '>' also work. The numbers are the
key's write count, creation revision and last revision, or 0 for a missing key.
A failed condition without else exits with 6. Conditions require CP mode.

)"},
    {"compact", R"(capstan compact REVISION [flags]    discard old revisions (CP)

Each key keeps its newest version at or below REVISION. Reads and watches at
older revisions then fail. Nodes reclaim the space in the background.

)"},
    {"lease", R"(capstan lease grant|revoke|keep-alive|show|list [flags]    manage leases

    capstan lease grant 1m30s             print the ID of a new lease
    capstan put worker/1 up --lease=ID
    capstan lease keep-alive ID           renew until interrupted

In CP mode, a lease never expires before its TTL, even across leader changes,
and its keys are deleted in one revision. An unknown ID exits with 3.

)"},
    {"outcome", R"(capstan outcome ID [flags]    resolve a write with an unknown outcome (CP)

    capstan outcome n1:3:17

Exit code 0 means that the write was applied. If it was not, the query fences it
permanently and exits with 4. Without a quorum, the command reports that reason
and exits with 4 or 5. A write that is too old to look up exits with 5.

)"},
    {"keyspace", R"(capstan keyspace SUBCOMMAND [PREFIX] [flags]    set the mode per key prefix

    capstan keyspace create likes/ --mode=ap --merge=counter

    list            list the keyspaces
    create          create a keyspace, migrating existing keys
    show            show its replicas
    certificates    show its migration reports
    scores          count write outcomes per keyspace
    drop            remove it; an AP keyspace also loses its keys
    orphans         list its orphans
    merge-orphans   apply them
    drop-orphans    discard them

Migrating keys out of AP mode requires every node. Orphans are the unreplicated
writes of a member excluded by switch-mode --without. Merging applies all
increments, and other writes if the key is unchanged. The rest stay listed.

)"},
    {"switch-mode", R"(capstan switch-mode PREFIX --mode=cp|ap [flags]    migrate a keyspace online

    capstan switch-mode likes/ --mode=cp --dry-run

Writes pause briefly, and no acknowledged write is lost. The command prints a
migration report. A switch to CP fails if a member is unreachable, unless
--without excludes it. Its unreplicated writes become orphans (see keyspace).

)"},
    {"conflicts", R"(capstan conflicts [KEY] [flags]    show the conflict log (AP)

When two writes to a key are concurrent, the later one wins. This command
collects the losing writes from all nodes. With --plain, the columns are key,
losing ID, losing value, winning ID and winning value.

)"},
    {"explain", R"(capstan explain KEY [flags]    show a key's state on every replica (AP)

The output has the value, the write that set it, counter components, the expiry
time and the losing writes.

)"},
    {"heal-report", R"(capstan heal-report [N] [flags]    account for writes during a partition (AP)

The report covers the Nth most recent partition (default: 1). It counts each
node's writes as survived, superseded, merged, lost or expired. Each key or TTL
that a command sets is one write. An unaccounted write exits with 9. Raise
--timeout for millions of keys.

)"},
    {"restore", R"(capstan restore ID [flags]    reapply a write that lost a conflict (AP)

The value is written again and replaces the current one. An ID that is not in
capstan conflicts exits with 3.

)"},
    {"auth", R"(capstan auth enable|disable|status [flags]    manage authentication

    capstan user add root
    capstan user grant root root
    capstan auth enable                   requires user root with role root

)"},
    {"user", R"(capstan user list|add|delete|password|show|grant|revoke [flags]    manage users

    capstan user add alice                prompts; or give alice:PASSWORD
    capstan user grant alice readers
    capstan user password alice           also invalidates the user's tokens

)"},
    {"role", R"(capstan role list|add|delete|show|grant|revoke [flags]    manage roles

    capstan role add readers
    capstan role grant readers read user/ --prefix
    capstan role grant writers readwrite a f  the key range [a, f)
    capstan role revoke readers user/ --prefix

)"},
    {"status", R"(capstan status [flags]    show reachability, leader and convergence

The command queries every node. With --node, it shows one node's view.

)"},
    {"top", R"(capstan top [flags]    show node status and request rates every second

Press q to quit. If the nodes run with --lab, 1 to 9 select rows, c isolates the
selected nodes for 60 s, and h heals the partition.

)"},
    {"members", R"(capstan members list|add|remove|promote|update|lead [flags]    manage members

    capstan members add 10.0.0.4:2380     peer address; votes once caught up
    capstan members promote n4            make a learner a voter
    capstan members remove n1 --confirm=n1
    capstan members update n2 HOST:PORT   change the peer address
    capstan members lead n2               transfer leadership; send to leader

Removal is permanent. CP mode applies one change at a time, before it responds.
AP mode has no voters and allows concurrent changes.

)"},
    {"backup", R"(capstan backup FILE [flags]    save all data of a running cluster

    capstan backup FILE             like etcdctl snapshot save
    capstan backup --verify FILE    check a file and list its contents

FILE appears only when it is complete and synced. A warning names unreachable
members that may hold additional writes.

)"},
    {"restore-backup",
     R"(capstan restore-backup FILE [serve flags]    restore into a new cluster

    capstan restore-backup FILE --mode=cp --listen=HOST:PORT --data-dir=DIR
    capstan serve --mode=cp --listen=HOST:PORT --data-dir=DIR

The command creates a data directory with a new cluster ID and reports possible
data loss. Other members join with empty directories or restore the same file
with the same member list. After permanent quorum loss, use --from-data-dir.
--mode must match the source cluster.

)"},
    {"lab", R"(capstan lab SUBCOMMAND ... [flags]    inject faults into nodes run with --lab

    capstan lab cut n1                    isolate n1
    capstan lab cut n1 / n2,n3            partition into two sides
    capstan lab oneway n1 n2              drop frames from n1 to n2
    capstan lab delay 100ms n1 / n2,n3    a bare number is milliseconds
    capstan lab loss 20% n1 / n2
    capstan lab disk 200ms n1             delay each disk write
    capstan lab pause n2 --for=5s
    capstan lab kill n2                   crash n2; it is not restarted
    capstan lab show
    capstan lab heal

Faults run inside the nodes, need no root and expire after --for. Network faults
affect only peer traffic. A new partition replaces the previous one. A delay or
loss of 0 clears that fault. A delay must be below the election timeout.

A pause blocks the event loop; ports stay open and pending disk writes finish.
It lasts 10 s by default and 60 s at most. Only SIGKILL interrupts it.

)"},
    {"plan", R"(capstan plan cut|oneway ... [flags]    predict the effect of a partition

    capstan plan cut n1 / n2,n3

)"},
};

constexpr std::string_view kCompletionPage =
    R"(capstan completion bash|zsh|fish    print a shell completion script

    source <(capstan completion bash)
    capstan completion bash > /etc/bash_completion.d/capstan
    capstan completion fish > ~/.config/fish/completions/capstan.fish
)";

constexpr std::string_view kHintClient =
    "\nRequests go to the first reachable node in --endpoints (CAPSTAN_ENDPOINTS).\n";

}  // namespace

std::span<const std::string_view> command_names() { return kCommands; }

std::string first_page() {
  return R"(capstan - a replicated key-value store with a CP mode (Raft), an AP mode
(gossip, CRDTs) and built-in fault injection.

  capstan compare               compare both modes under a network partition
  capstan demo                  start local clusters with an interactive prompt
  capstan learn                 study the CAP theorem in ten lessons
  capstan serve --mode=ap --name=n1 --join=HOST1,HOST2,HOST3
                                run a node (give every node the same --join)
  capstan put greeting hello && capstan get greeting
  capstan status                show reachability, leader and convergence
  capstan lab cut n1            isolate n1 (nodes must run with --lab)

All commands: capstan help     One command: capstan help put
)";
}

std::string all_commands() {
  return R"(capstan )" + std::string(kVersion) + R"(

Start     compare          compare both modes under the same fault
          demo             start local clusters with an interactive prompt
          learn            study the CAP theorem in ten lessons
Cluster   serve            run a node
          status           show reachability, leader and convergence
          top              show node status and request rates every second
          members          manage members
          keyspace         set the mode per key prefix
          switch-mode      migrate a keyspace online
          auth user role   manage authentication and permissions
          backup           save or verify a backup
          restore-backup   restore into a new cluster
Data      put get del      write, read and delete keys
          list watch       list keys and stream changes
          incr redis       use counters and Redis data types
          txn              run a transaction
          lease            manage leases
          compact          discard old revisions (CP)
          outcome          resolve a write with an unknown outcome (CP)
          conflicts        show the conflict log (AP)
          restore          reapply a write that lost a conflict (AP)
          explain          show a key's state on every replica (AP)
          heal-report      account for writes during a partition (AP)
Testing   lab              inject network, disk and process faults
          plan             predict the effect of a partition
          check            check a history against a consistency model
          replay           replay a recorded incident in either mode
          maelstrom        run a node for Jepsen's Maelstrom
          bench            measure throughput and latency
Other     config           validate and print the configuration
          completion       print a shell completion script
          version          print the version
          help TOPIC       a command, config, exit, reference or man
)";
}

std::string help_page(std::string_view topic) {
  if (topic == "exit") return std::string(kExitPage);
  if (topic == "config") return std::string(kConfigPage);
  if (topic == "completion") return std::string(kCompletionPage);
  if (topic == "version") return "capstan version    print the version\n";
  if (topic == "help") return all_commands();
  for (const Page& page : kPages) {
    if (page.name != topic) continue;
    std::string out = std::string(page.head) + "Flags\n" + options_help(option_table(), topic);
    if (topic != "serve" && topic != "restore-backup") out += kHintClient;
    return out;
  }
  return {};
}

}  // namespace capstan::node
