// Golden pages: what a person sees first. A change here is read in review like prose.
#include <doctest/doctest.h>

#include <sstream>

#include "app/subcommands.h"
#include "cli/help.h"
#include "node/config/exit_codes.h"
#include "node/config/terminal.h"

namespace capstan::node {

TEST_CASE("help: the first page is short and names only commands that exist") {
  CHECK(first_page() ==
        R"(capstan - a replicated key-value store with a CP mode (Raft), an AP mode
(gossip, CRDTs) and built-in fault injection.

  capstan compare               compare both modes under a network partition
  capstan demo                  start local clusters with an interactive prompt
  capstan learn                 study the CAP theorem in 11 lessons
  capstan serve --mode=ap --name=n1 --join=HOST1,HOST2,HOST3
                                run a node (give every node the same --join)
  capstan put greeting hello && capstan get greeting
  capstan status                show reachability, leader and convergence
  capstan lab cut n1            isolate n1 (nodes must run with --lab)

All commands: capstan help     One command: capstan help put
)");
  std::istringstream lines(first_page());
  for (std::string line; std::getline(lines, line);) CHECK(line.size() <= 80);
}

TEST_CASE("help: the page of get, word for word") {
  CHECK(help_page(kGetCommand) == R"(capstan get KEY [flags]    read a key or a key prefix

    capstan get greeting
    capstan get user/ --prefix            print tab-separated keys and values

If the key does not exist, the command prints no value and exits with 3.

Flags
  --prefix                    select all keys that start with KEY
  --stale                     read the local replica, which may be stale, and
                              report its age
  --consistency=LEVELS        linearizable, all, quorum, session, bounded:TIME
                              or local; or read=LEVEL,write=LEVEL
  --after=TOKEN               wait for the writes that a session token covers;
                              --consistency=session prints one
  --keys-only                 omit the values
  --limit=N                   return at most N keys; 0 returns all (default: 0)
  --rev=REVISION              revision to read at or watch from in CP mode
                              (default: 0)
  --endpoints=HOST:PORT,...   node addresses, tried in order; use https:// for
                              TLS (default: 127.0.0.1:2379)
  --cacert=FILE               CA certificates in PEM (default: system CAs)
  --cert=FILE                 TLS client certificate
  --key=FILE                  private key for --cert
  --insecure-skip-tls-verify  do not verify server certificates (insecure)
  --user=NAME[:PASSWORD]      log in; prompts if no password is given
  --password=PASSWORD         password for --user
  --node=NAME                 send the request to this member
  --timeout=TIME              response timeout; keep it above the server's own
                              (default: 5s)
  --json                      print JSON with stable field names
  --plain                     print tab-separated fields without a header
  --quiet                     print only errors (-q)
  --verbose                   also print IDs, revisions and timings (-v)
  --no-color                  disable color, as NO_COLOR does
  --config=FILE               configuration file; see capstan help config

Requests go to the first reachable node in --endpoints (CAPSTAN_ENDPOINTS).
)");
}

TEST_CASE("exit codes: refused, unknown, wrong and unreachable are told apart") {
  CHECK(exit_code(Outcome::kOk, Reason::kNone) == 0);
  CHECK(exit_code(Outcome::kOkLocal, Reason::kNone) == 0);
  CHECK(exit_code(Outcome::kFailed, Reason::kNoQuorum) == 4);
  CHECK(exit_code(Outcome::kFailed, Reason::kNoSpace) == 4);
  CHECK(exit_code(Outcome::kFailed, Reason::kShuttingDown) == 4);
  CHECK(exit_code(Outcome::kUnknown, Reason::kLeaderLost) == 5);
  CHECK(exit_code(Outcome::kFailed, Reason::kNotInAp) == 2);
  CHECK(exit_code(Outcome::kFailed, Reason::kTooLarge) == 2);
  CHECK(exit_code(Outcome::kFailed, Reason::kUnreachable) == 7);
  CHECK(exit_code(Outcome::kFailed, Reason::kNotLab) == 8);
  CHECK(exit_code(Outcome::kFailed, Reason::kPermissionDenied) == 8);
  CHECK(exit_code(Outcome::kFailed, Reason::kAuthFailed) == 8);
  CHECK(exit_code(Outcome::kFailed, Reason::kUserNotFound) == 3);
}

TEST_CASE("terminal: times have a unit, signs a shape, and bytes cannot move the cursor") {
  CHECK(duration_text(400) == "0.4 ms");
  CHECK(duration_text(99'940) == "99.9 ms");
  CHECK(duration_text(100'000) == "0.1 s");
  CHECK(duration_text(4'100'000) == "4.1 s");
  CHECK(duration_text(125 * kSecond) == "2 min 5 s");
  CHECK(outcome_sign(Outcome::kFailed, Ink{}).empty());
  CHECK(outcome_sign(Outcome::kFailed, Ink{.colour = false, .utf8 = false, .terminal = true}) ==
        "x ");
  CHECK(outcome_sign(Outcome::kOk, Ink{.colour = true, .utf8 = true, .terminal = true}) ==
        "\x1b[34m●\x1b[0m ");
  CHECK(printable("a\x1b[2Jb\n") == "a\\x1b[2Jb\\x0a");
  CHECK(listed({"n2"}) == "n2");
  CHECK(listed({"n2", "n3"}) == "n2 and n3");
  CHECK(listed({"n2", "n3", "n4"}) == "n2, n3 and n4");
}

}  // namespace capstan::node
