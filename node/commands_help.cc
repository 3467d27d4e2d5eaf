// The pages of `capstan` and `capstan help`. They name only what works in this build.
#include "node/commands.h"
#include "node/options.h"
#include "node/version.h"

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
    R"(Exit codes: what a script may conclude.

  0    done
  1    ran, and the answer is no (compare: a check broke)
  2    the call or the configuration is wrong: fix it
  3    no such key, or lease
  4    refused: certainly not applied; retry, or ask another node
  5    unknown: may or may not be applied; ask capstan outcome
       (compare: a check could not be decided)
  6    txn: a condition does not hold, so nothing was done
  7    nobody answered at the address
  8    not allowed here
  9    heal-report: an acknowledged write that no node can account for
  74   serve: the disk failed; the next start trusts only what it reads back
  75   serve: ended by capstan lab kill, as by a crash
  130  interrupted
)";

constexpr std::string_view kConfigPage =
    R"(Configuration: a flag wins over CAPSTAN_X in the environment, that over ETCD_X
(for etcd's own flags), that over the file, that over the default. X is the flag
in capitals with _ for -: --data-dir is CAPSTAN_DATA_DIR.

The file is --config=FILE, or the first that exists of ./capstan.toml,
$XDG_CONFIG_HOME/capstan/capstan.toml and /etc/capstan/capstan.toml. Its keys
are the flags without dashes:

    mode = "cp"
    name = "n1"
    join = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
    election-timeout = 500
    lab = true

Flags take one dash or two, = or a space, and any order; -- ends them.

    capstan config show [flags of serve]   what would hold, and where it is from
)";

struct Page {
  std::string_view name;
  std::string_view head;
};

constexpr Page kPages[] = {
    {"serve", R"(capstan serve --mode=cp|ap [flags]    run a node

  One node here:
    capstan serve --mode=cp
  Three nodes, the same --join on each:
    capstan serve --mode=cp --name=n1 --join=10.0.0.1,10.0.0.2,10.0.0.3
  Three on this machine (n1; likewise n2 and n3):
    capstan serve --mode=ap --name=n1 \
      --join=127.0.0.1:2379,127.0.0.1:2479,127.0.0.1:2579
  As etcd is started, with --mode added:
    capstan serve --mode=cp --name n1 \
      --initial-cluster n1=http://10.0.0.1:2380,n2=http://10.0.0.2:2380,...

Members without a name in --join are n1, n2, ... in its order. Clients of every
kind (etcdctl, curl, capstan) use one port; the port above it is the members'.
The last line at start says "ready" with every address. SIGTERM stops in order;
SIGHUP reads the configuration file again, and takes over what can change now.
With --cert-file and --key-file that port is TLS, and nothing else; likewise the
members' with --peer-cert-file and --peer-key-file.

)"},
    {"put", R"(capstan put KEY VALUE [flags]    write a key

    capstan put greeting hello
    capstan put config - < file            the value from standard input
    capstan put key1 value1 --node n2      at one member

)"},
    {"get", R"(capstan get KEY [flags]    read a key, or all with a prefix

    capstan get greeting
    capstan get user/ --prefix             keys and values, a tab between
    capstan get key1 --stale               what this node has, however old

A key that is not there: no output, exit 3.

)"},
    {"del", R"(capstan del KEY [flags]    delete a key, or all with a prefix

    capstan del greeting
    capstan del user/ --prefix

)"},
    {"list",
     R"(capstan list [PREFIX] [flags]    the keys, all or those that begin so

    capstan list
    capstan list user/ --limit=20

)"},
    {"watch",
     R"(capstan watch KEY [flags]    what becomes of a key, as it happens

    capstan watch greeting
    capstan watch user/ --prefix
    capstan watch greeting --rev=1200      from then on (cp)

A line a change, until it is stopped. In AP mode what a merge changes counts,
too.

)"},
    {"incr",
     R"(capstan incr KEY [flags]    add to a number

    capstan incr likes
    capstan incr stock --by=-3

In AP mode what both sides of a cut add is added up.

)"},
    {"redis",
     R"(capstan redis COMMAND [ARGUMENT...] [flags]    numbers and collections

    capstan redis SADD basket apple pear
    capstan redis SMEMBERS basket
    capstan redis BOUNDED.TAKE stock 2
    capstan redis HINCRBY h f -- -1        behind -- nothing is a flag

As redis-cli does at the same port, which knows the other commands too. What the
node refuses: exit 4.

)"},
    {"txn",
     R"(capstan txn [if CONDITION...] [then] OPERATION... [else OPERATION...] [flags]

Several operations at once, all or none, if what they rest on still holds.

    capstan txn if value color = red then put color blue
    capstan txn if version lock = 0 then put lock me else get lock
    capstan txn if mod a = 17 and mod b = 20 then put a 1 and del b
    capstan txn put a 1 and put b 2        no condition; in AP mode too
    capstan txn if value lock = me         only a question
    capstan txn - < file                   the same words, on as many lines

A condition is value KEY = TEXT, or version, create or mod KEY = NUMBER, as etcd
has them: how often it was written, and the revisions at which it appeared and
last changed; all 0 where there is no such key. Also with !=, '<' and '>'. A
condition that does not hold, and no else: nothing is done, exit 6.

)"},
    {"compact",
     R"(capstan compact REVISION [flags]    forget older revisions (cp)

    capstan compact 1200
    capstan compact 1200 --physical        wait until they have left the disk

Of each key the newest version at or below REVISION stays. Reads at older
revisions and watches from there are refused from then on. The space comes back
by itself, on every node, while it serves.

)"},
    {"lease",
     R"(capstan lease grant|revoke|keep-alive|show|list [flags]    keys with a life

    capstan lease grant 60                 prints the id of a new lease of 60 s
    capstan put worker/1 up --lease=ID     the key goes when its lease does
    capstan lease keep-alive ID            until it is stopped
    capstan lease show ID --keys           what remains, and of which keys
    capstan lease revoke ID                end it now

A lease that nobody keeps alive ends soon after its time to live, never before,
whatever becomes of leaders; all its keys go in one revision. An id that is not
there: exit 3.

)"},
    {"outcome",
     R"(capstan outcome ID [flags]    what became of a write answered unknown (cp)

    capstan put key value                  answered unknown: n1:3:17
    capstan outcome n1:3:17
    capstan outcome --of-request=order-17  of what was put with --request-id

Applied: exit 0. Not applied, and never will be: exit 4; asking decides it, so a
write that is still on its way is refused when it comes. Without a majority
there is no answer yet: exit 4 or 5, with the reason. Too long ago: exit 5.

)"},
    {"keyspace",
     R"(capstan keyspace list|create|show|scores|drop|orphans [flags]    keys by mode

    capstan keyspace create likes/ --mode=ap --merge=counter
    capstan keyspace create bank/ --mode=cp
    capstan keyspace list
    capstan keyspace show likes/           how its copies are, on every node
    capstan keyspace certificates likes/   of its changes of mode
    capstan keyspace scores                how writes were answered, in each
    capstan keyspace drop likes/           an AP one with its keys; asks first
    capstan keyspace orphans likes/        what members left out alone had
    capstan keyspace merge-orphans likes/
    capstan keyspace drop-orphans likes/

Keys that begin with the prefix are held in that mode, whatever the others are:
in AP mode they go on where there is no majority, in CP mode they are refused.
Those that are there already come along; from AP mode only if every node takes
part.

Orphans are writes of a member that was away when switch-mode --without=NAME
left it out. Merged, additions are added, and the rest is taken where nobody has
written since; what is not stays listed. Dropped, they are forgotten.

)"},
    {"switch-mode",
     R"(capstan switch-mode PREFIX --mode=cp|ap [flags]    while it serves

    capstan switch-mode likes/ --mode=cp --dry-run
    capstan switch-mode likes/ --mode=cp
    capstan switch-mode likes/ --mode=cp --without=n3

Its writes wait a moment, and no acknowledged one is lost. Into CP mode every
node has to take part; if one does not answer, the keyspace stays as it is.
Unless --without names it: what it alone has is kept aside once it is back, for
capstan keyspace merge-orphans.

The answer says what all copies agreed on, and what became of the writes before,
during and after; capstan keyspace certificates PREFIX shows it again.

)"},
    {"conflicts",
     R"(capstan conflicts [KEY] [flags]    writes that lost to others (ap)

    capstan conflicts
    capstan conflicts cart/7
    capstan conflicts --plain              key, id, value; winner's id, value

Two sides of a cut may both write a key. After the heal the newer write stays;
the other is here, from all nodes that saw it. In a cluster of --mode=cp these
are the keys of its AP keyspaces.

)"},
    {"explain",
     R"(capstan explain KEY [flags]    why a key is as it is, on every node (ap)

    capstan explain cart/7

What each node holds under it, which write said so and when, what numbers are
made of, when the key ends, and the writes that lost.

)"},
    {"heal-report",
     R"(capstan heal-report [N] [flags]    what became of writes during a cut (ap)

    capstan heal-report                    the latest cut
    capstan heal-report 2                  the one before

How many writes each node accepted while members missed each other, and what
became of them: survived, superseded, merged, lost, expired. The sums add up. A
command that writes several keys, or a key and when it ends, counts as several.
An acknowledged write that no node can account for: exit 9. With many millions
of keys it takes longer: --timeout=60s.

)"},
    {"restore",
     R"(capstan restore ID [flags]    bring back a write that lost (ap)

    capstan conflicts                      says ID
    capstan restore n1:3:17

It becomes a new write of the same value, and replaces what is there now. An id
that lost nothing: exit 3.

)"},
    {"auth", R"(capstan auth enable|disable|status [flags]    must whoever asks log in?

    capstan user add root                  asks for its password
    capstan user grant root root           the role that may do everything
    capstan auth enable
    capstan get key --user=root            asks for it again

The user root must be there before auth is enabled, and have the role root.

)"},
    {"user",
     R"(capstan user list|add|delete|password|show|grant|revoke [flags]    who asks

    capstan user add alice                 asks for her password
    capstan user add alice:secret
    capstan user grant alice readers       gives her a role
    capstan user show alice                her roles
    capstan user password alice            a new one; her tokens end

)"},
    {"role",
     R"(capstan role list|add|delete|show|grant|revoke [flags]    what users may do

    capstan role add readers
    capstan role grant readers read user/ --prefix
    capstan role grant readers readwrite a f      from a up to f, f not included
    capstan role revoke readers user/ --prefix
    capstan role show readers

)"},
    {"status", R"(capstan status [flags]    ask every node who it reaches, and show the sides

    capstan status
    capstan status --node n1               one node's own view

)"},
    {"top", R"(capstan top [flags]    who is there and what they are asked, every second

    capstan top                            q leaves

Of nodes that were started with --lab, 1 to 9 choose some, by their row; c cuts
them off from the others for 60 s, and h heals.

)"},
    {"members",
     R"(capstan members list|add|remove|promote|update|lead [flags]    who belongs to it

    capstan members                        who there is, and where
    capstan members add 10.0.0.4:2380      a peer address; it votes once in step
    capstan members add HOST:PORT --learner   ... once it is promoted
    capstan members add HOST:PORT --as-witness   a vote without data
    capstan members promote n4
    capstan members remove n1 --confirm=n1 for good; it hands over first
    capstan members update n2 HOST:PORT    its peer address has changed
    capstan members lead n2                let it lead; ask the leader

A change is in force when it is answered; one at a time (cp). In AP mode nobody
votes: nodes are added and removed, several at once if need be.

)"},
    {"backup",
     R"(capstan backup FILE [flags]    a backup of all that a node holds (cp)

    capstan backup monday.snapshot

Written while it serves, and as etcdctl snapshot save writes it. The file has
its name only once it is whole and on disk.

It is of one revision of the log, in which the keys of AP keyspaces have no
place: it says which it leaves out. To have such a keyspace in it, take it into
CP mode for that while (capstan switch-mode).

)"},
    {"restore-backup",
     R"(capstan restore-backup FILE [flags of serve]    a new cluster from an old (cp)

    capstan backup FILE                    takes one, of any node
    capstan restore-backup FILE --mode=cp --listen=HOST:PORT --data-dir=DIR
    capstan serve --mode=cp --listen=HOST:PORT --data-dir=DIR

A majority is lost for good: the same from what a member has left.

    capstan restore-backup --from-data-dir=OLD --mode=cp --listen=HOST:PORT \
        --data-dir=DIR

Either makes a data directory of a new cluster, with an id of its own, and says
what may be lost. Others join it on empty directories (serve --join), or, from a
file, are restored with the same flags and list. The flags are those serve takes
then.

)"},
    {"lab", R"(capstan lab VERB ... [flags]    break the network between nodes, or a node

    capstan lab cut n1 / n2,n3             two sides that do not hear each other
    capstan lab oneway n1 n2               n2 does not hear n1
    capstan lab delay 100ms n1 / n2,n3     frames between them come later
    capstan lab loss 20% n1 / n2           one frame in five does not come
    capstan lab loss 100% n1 / n2 --above=1400    no large one does
    capstan lab disk 200ms n1              its disk takes longer for each write
    capstan lab pause n2 --for=5s          n2 stands still, and answers nobody
    capstan lab kill n2                    n2 ends as by a crash
    capstan lab show
    capstan lab heal                       all links are as they should be

All this happens inside the nodes, which must have been started with --lab; no
root needed. Clients are not cut. Every fault ends by itself after --for. A new
cut takes the place of the last; a delay or loss of 0 ends it on these links. A
delay as long as the election timeout (250 ms) is refused: it would be a cut.

A pause is made by the node itself: its loop sleeps with open ports, and what
its disk is already writing is still written. Nothing wakes it sooner, not heal,
and no signal but SIGKILL. It lasts 10 s without --for, and 60 s at most.

Who was killed stays down until somebody starts it again.

)"},
    {"plan",
     R"(capstan plan cut|oneway ... [flags]    what a cut would do; nothing is done

    capstan plan cut n1 / n2,n3
    capstan plan oneway n1 n2

)"},
};

constexpr std::string_view kCompletionPage =
    R"(capstan completion bash|zsh|fish    let the shell complete commands, nodes and keys

    source <(capstan completion bash)      for this shell
    capstan completion bash > /etc/bash_completion.d/capstan
    capstan completion fish > ~/.config/fish/completions/capstan.fish
)";

constexpr std::string_view kHintClient =
    "\nThe node asked is the first of --endpoints (CAPSTAN_ENDPOINTS) that answers.\n";

}  // namespace

std::span<const std::string_view> command_names() { return kCommands; }

std::string first_page() {
  return R"(capstan - a key-value store that is consistent (--mode=cp) or available
(--mode=ap) when the network splits, with a lab to split it.

  capstan compare               both modes under one partition: table and report
  capstan demo                  nodes of both modes here, and a prompt
  capstan learn                 the CAP exercise in nine lessons
  capstan serve --mode=ap --join=HOST1,HOST2,HOST3
                                run a node (give every node the same --join)
  capstan put greeting hello && capstan get greeting
  capstan status                who is there, who reaches whom
  capstan lab cut n1 / n2,n3    split nodes that were started with --lab

All commands: capstan help     One command: capstan help put
)";
}

std::string all_commands() {
  return R"(capstan )" + std::string(kVersion) + R"(

see it      compare    both modes under the same partition: a table and a report
            demo       nodes of both modes here, and a prompt to play with them
            learn      the CAP exercise in nine lessons
run it      serve      run a node
            status     ask every node: sides, leader, what is equal
            top        the same every second, with what they are asked
            members    who belongs to it; add, remove, promote
            keyspace switch-mode    which keys are consistent, and which available
            auth user role    who may do what
            backup restore-backup    all that there is; a new cluster from it
use it      put        write a key
            get        read a key, or all with a prefix
            del        delete a key, or all with a prefix
            list watch    keys, and what becomes of them
            incr redis    numbers and collections
            txn        several operations at once, on a condition
            compact    forget old revisions (cp)
            outcome    what became of a write that was answered unknown (cp)
            conflicts restore    what lost to others, and bringing it back (ap)
            explain    why a key is as it is, on every node (ap)
            heal-report    what became of the writes during a cut (ap)
            lease      keys that live as long as their owner says so
break it    lab        cut, oneway, heal, show: split the network between nodes
            plan       what such a cut would do
prove it    check      was a recorded history what clients had been promised?
            replay     what would this outage have cost in the other mode?
            maelstrom  a node for Jepsen's workbench, which judges it
            bench      load on any etcd-v3 endpoint
help        help TOPIC (a command, exit, config)    completion    version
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
