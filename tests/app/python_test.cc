// Debian's python3-etcd3, unmodified, against nodes of Capstan and a real etcd: what it sees is the
// same.
#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "tests/app/as_etcd.h"
#include "tests/app/processes.h"
#include "tests/support/checkout/source_dir.h"

namespace capstan::node {

namespace {

void walk_with_etcd3(const std::string& part, const std::string& says, const Ground& ground = {},
                     std::vector<Line> before = {}) {
  if (!installed("/usr/lib/python3/dist-packages/etcd3/__init__.py")) return;
  before.push_back({"/usr/bin/python3 " + capstan::test::source_dir() +
                        "/tests/app/python/etcd3_walk.py @ " + part,
                    says});
  walk_all(before, ground);
}

}  // namespace

TEST_CASE("python3-etcd3: keys, ranges, the order of what is found") {
  walk_with_etcd3("kv", R"(missing [null, null]
put 1
get 2 2 3 2 0
serializable 2
prefix ["z", "y", "\u0000\u00ff"] ["", "", ""]
range ["a", "p/1", "p/2"]
by key ["p/1", "p/2", "p/3"] ["p/3", "p/2", "p/1"]
by version ["p/1", "p/2", "p/3"] ["p/3", "p/2", "p/1"]
by create ["p/2", "p/1", "p/3"] ["p/3", "p/1", "p/2"]
by mod ["p/1", "p/2", "p/3"] ["p/3", "p/2", "p/1"]
by value ["p/3", "p/2", "p/1"] ["p/1", "p/2", "p/3"]
all ["q", "p/3", "p/2", "p/1", "a"]
once false true
replaced false true 3
deleted false true 3
deleted 3
no key INVALID_ARGUMENT: etcdserver: key is not provided
big 1500000 INVALID_ARGUMENT: etcdserver: request is too large
)");
}

TEST_CASE("python3-etcd3: transactions, one in another") {
  walk_with_etcd3("txn", R"(first true 2 ["v"]
second false ["v"] v
no value [false, []]
range true ["1", "2"]
nested true true ["in", "r/1", "r/2"]
twice INVALID_ARGUMENT: etcdserver: duplicate key given in txn request
many INVALID_ARGUMENT: etcdserver: too many operations in txn request
)");
}

TEST_CASE("python3-etcd3: leases and locks") {
  walk_with_etcd3("lease", R"(granted 60 60 true 7
held ["a", "b"] true
refreshed [60]
revoked [] 0 -1
lost [0] NOT_FOUND: etcdserver: requested lease not found
lost NOT_FOUND: etcdserver: requested lease not found
taken FAILED_PRECONDITION: etcdserver: lease already exists
brief 2
PutEvent brief x  5
DeleteEvent brief   6
locked true true false [10] ["/locks/one"]
released true false false
within true
after false
)");
}

TEST_CASE("python3-etcd3: watches by iterator, by callback, once, from a revision on") {
  walk_with_etcd3("watch", R"(heard ["PutEvent", "a", "1", "", 2]
heard ["PutEvent", "p/1", "x", "", 3]
heard ["PutEvent", "p/2", "y", "", 4] ["DeleteEvent", "p/1", "", "", 4]
PutEvent a 1  2
DeleteEvent a   5
PutEvent p/1 x  3
PutEvent p/2 y  4
DeleteEvent p/1  x 4
PutEvent p/2 z y 6
stopped [] true
PutEvent p/1 x  3
PutEvent p/2 y  4
DeleteEvent p/1  x 4
PutEvent p/2 z y 6
response 6 [["DeleteEvent", "p/1", "", "", 4]]
PutEvent late 8  8
once ["PutEvent", "a", "1", "", 2]
once ["PutEvent", "p/2", "y", "", 4]
silence Empty
)");
}

TEST_CASE("python3-etcd3: compaction, and a watch of what it took") {
  walk_with_etcd3("compaction",
                  R"(future OUT_OF_RANGE: etcdserver: mvcc: required revision is a future revision
compacted accepted accepted
again OUT_OF_RANGE: etcdserver: mvcc: required revision has been compacted
watch 4
PutEvent k 4  4
PutEvent k 5  5
)");
}

TEST_CASE("python3-etcd3: status, hash, backups, alarms") {
  walk_with_etcd3("maintenance", R"(status 3 true true true true
hash true
snapshot true 32
raised [[1, 0]] [[1, 0]]
full RESOURCE_EXHAUSTED: etcdserver: mvcc: database space exceeded
full RESOURCE_EXHAUSTED: etcdserver: mvcc: database space exceeded 1
disarmed [[1, 0]] [] []
of one 1 1 1
)");
}

TEST_CASE("python3-etcd3: members") {
  walk_with_etcd3("members", R"(members 3 true
known FAILED_PRECONDITION: etcdserver: Peer URLs already exists
no url INVALID_ARGUMENT: etcdserver: given member URLs are invalid
added  ["http://127.0.0.1:1"] [] 4
updated [["http://127.0.0.1:2"]]
removed 3 NOT_FOUND: etcdserver: member not found
)",
                  {.cluster = true});
}

TEST_CASE("python3-etcd3: logins, over TLS") {
  const TlsGround tls;
  const std::string begin =
      "for words in 'user add root:rpw' 'user grant-role root root' 'user add alice:apw' "
      "'role add r' 'role grant-permission r readwrite a b' "
      "'role grant-permission r read c' 'user grant-role alice r' 'auth enable'; do " +
      kEtcdctl + tls.etcdctl + " $words; done | tail -1";
  walk_with_etcd3("auth " + tls.path("ca.pem"),
                  R"(nobody INVALID_ARGUMENT: etcdserver: user name is empty
wrong INVALID_ARGUMENT: etcdserver: authentication failed, invalid user ID or password
alice 1 1 true
denied PERMISSION_DENIED: etcdserver: permission denied
denied PERMISSION_DENIED: etcdserver: permission denied
denied PERMISSION_DENIED: etcdserver: permission denied
denied PERMISSION_DENIED: etcdserver: permission denied
denied PERMISSION_DENIED: etcdserver: permission denied
PutEvent a 1  3
PutEvent a 2  4
lease ["ab"] [60]
root 32 3
)",
                  tls, {{begin, "Authentication Enabled\n"}});
}

}  // namespace capstan::node
