#!/bin/sh
# Runs every test; ./run test calls it once the packages are there.
#
# One line a suite, failures in full, and as the last line "N passed, N failed, N skipped". A suite is
# a doctest program or anything whose own last such line can be added up; one that ends without it,
# or with an exit code its counts do not explain, counts as one failure.
set -u

jobs=$1
tests=$(cd "$(dirname "$0")" && pwd)
here=$(dirname "$tests")
logs=$here/build/test-logs
mkdir -p "$logs"
counts=$logs/counts # a line a suite: passed, failed, skipped
: >"$counts"

say() { printf '%s\n' "$*"; }
count() { echo "$@" >>"$counts"; }

# Half a folder compiled as one file, which takes less than half of the time.
unity='-DCMAKE_UNITY_BUILD=ON'
# `address` and `fuzz` share a build.
asan="-DCMAKE_CXX_COMPILER=clang++-19 -DCMAKE_C_COMPILER=clang-19 -DCMAKE_BUILD_TYPE=Debug
  -DCAPSTAN_SANITIZE=address -DCAPSTAN_FUZZ=ON $unity"

configure_and_build() { # directory, cmake arguments..., "--", targets...
  dir=$here/$1
  shift
  arguments=''
  while [ "$1" != -- ]; do
    arguments="$arguments $1"
    shift
  done
  shift
  targets=$*
  started=$(date +%s)
  log=$logs/$(basename "$dir").log
  : >"$log"
  # shellcheck disable=SC2086 # lists of words
  build() {
    { cmake -S "$here" -B "$dir" -G Ninja $arguments "$@" && ninja -C "$dir" -j "$jobs" $targets; } >>"$log" 2>&1
  }
  # Files that are new may share a name and not compile as one. Where only tests want them so, that
  # makes a build slow, not red; `release` is what ./run builds for everybody.
  if build || { [ "$dir" != "$here/build" ] && build -DCMAKE_UNITY_BUILD=OFF &&
    say "$(basename "$dir"): names collide, see $log; each file was compiled alone"; }; then
    printf '%-28s built %38s s\n' "$(basename "$dir")" $(($(date +%s) - started))
  else
    tail -n 40 "$log"
    say "$(basename "$dir") does not build; the full log is $log"
    count 0 1 0
    return 1
  fi
}

# The clients that come from npm; where it cannot be reached their tests say so.
export NODE_PATH="$here/build/npm/node_modules"
npm_clients() {
  [ -e "$NODE_PATH/playwright-core" ] && return
  mkdir -p "$here/build/npm" && cp "$tests/node/npm"/package*.json "$here/build/npm" &&
    (cd "$here/build/npm" && npm ci --no-audit --no-fund --cache "$here/build/npm/cache") >"$logs/npm.log" 2>&1 && return
  say "npm ci did not work, see $logs/npm.log: the tests with npm's etcd3 and ioredis, and in a browser, are skipped"
  count 0 0 1
}

# Programs to compare with, or to be judged by, without their packages, which would start them as
# services: a real etcd, and Prometheus's promtool. Where apt has no lists of packages yet, lists of its
# own are fetched for it.
unpacked() { # directory of build/, package, program in it
  [ -e "$here/build/$1/usr/bin/$3" ] && return
  mkdir -p "$here/build/$1/lists/partial" "$here/build/$1/cache/archives/partial" && (
    cd "$here/build/$1" &&
      { apt-get download "$2" || {
        lists="-o Dir::State::Lists=$PWD/lists -o Dir::Cache=$PWD/cache"
        # shellcheck disable=SC2086 # a list of words
        apt-get $lists update && apt-get $lists download "$2"
      }; } && dpkg -x "$2"_*.deb . && rm -rf lists cache "$2"_*.deb
  ) >"$logs/$1.log" 2>&1 && return
  say "$2 could not be had, see $logs/$1.log: what needs its $3 is skipped"
  count 0 0 1
}

# Adds up what a suite printed: doctest's summary, or the last "N passed, N failed[, N skipped]".
counts_of() {
  awk '
    /^\[doctest\] test cases:/ {
      n = split($0, part, "|")
      for (i = 2; i <= n; i++) {
        split(part[i], word, " ")
        if (word[2] == "passed") p = word[1]
        if (word[2] == "failed") f = word[1]
      }
      seen = 1
    }
    /^[0-9]+ passed, [0-9]+ failed(, [0-9]+ skipped)?$/ { p = $1; f = $3; s = $5 + 0; seen = 1 }
    END { if (seen) print p + 0, f + 0, s + 0 }' "$1"
}

suite() { # name, command...
  name=$1
  shift
  log=$logs/$(printf %s "$name" | tr ' /,' '---').log
  # Where the sanitizers report, each process into a file of its own: what they find in a node that
  # its test kills, and never asks how it ended, is seen there.
  findings=$log.findings
  rm -rf "$findings" && mkdir "$findings"
  started=$(date +%s)
  export ASAN_OPTIONS="log_path=$findings/asan" UBSAN_OPTIONS="print_stacktrace=1:log_path=$findings/ubsan" \
    TSAN_OPTIONS="halt_on_error=1:log_path=$findings/tsan:suppressions=$tests/tsan.supp"
  "$@" >"$log" 2>&1 </dev/null 3<&- 4<&-
  code=$?
  [ $code -ne 77 ] || code=0 # skipped, which its counts say
  found=$(head -n 60 "$findings"/* 2>/dev/null)
  rmdir "$findings" 2>/dev/null
  # shellcheck disable=SC2046 # three numbers
  set -- $(counts_of "$log")
  if [ $# -lt 3 ] || { [ "$code$found" != 0 ] && [ "$2" -eq 0 ]; }; then
    set -- "${1:-0}" 1 "${3:-0}"
  fi
  count "$@"
  printf '%-28s %6d passed %4d failed %3d skipped %6d s\n' "$name" "$1" "$2" "$3" \
    $(($(date +%s) - started))
  if [ "$2" -gt 0 ]; then
    tail -n 60 "$log"
    [ -z "$found" ] || say "$found"
    say "-- $name ended with code $code; the full log is $log"
  fi
}

# Two lanes. What starts nodes mostly waits, and measures time: one suite after the other, or two under
# a sanitizer. Builds and what only computes go on beside it, at a priority that takes nothing from it,
# one suite a core; `joined` waits for the last of these.
mkfifo "$logs/cores.$$" && exec 3<>"$logs/cores.$$" && rm "$logs/cores.$$"
for _ in $(seq "$jobs"); do echo >&3; done
mkfifo "$logs/built.$$" && exec 4<>"$logs/built.$$" && rm "$logs/built.$$" # yes or no, tier by tier
beside() {
  read -r _ <&3
  { suite "$@"; echo >&3; } &
}
joined() { wait; }

computing() { # build directory, label, NAME=VALUE...: every ROOM_tests in it that starts no nodes
  directory=$1
  label=$2
  shift 2
  beside "${label}sim" env "$@" "$here/$directory/tests/sim_tests" # takes longest, so it begins
  for program in "$here/$directory"/tests/*_tests; do
    room=$(basename "$program" _tests)
    case $room in
      clients | lab | net | node | sim) ;;
      *) beside "$label$room" env "$@" "$program" ;;
    esac
  done
  joined
}

# A program without counts of its own: its exit code is one verdict, and 77 means "skipped".
verdict() {
  "$@"
  case $? in
    0) say '1 passed, 0 failed' ;;
    77) say '0 passed, 0 failed, 1 skipped' ;;
    *) say '0 passed, 1 failed' && return 1 ;;
  esac
}

# A tier is a build, what it computes and, of some, what it does with nodes.
#
# Sanitizers look for what is wrong in a node whoever its clients are, so they get the tests that speak
# with whole nodes: those of `release`, with the program of another build.
with_program_of() { # build directory, label, room, doctest's flags...
  program=$here/$1/capstan
  label=$2
  room=$3
  shift 3
  suite "$label$room" env CAPSTAN_SHARE=20 CAPSTAN_PROGRAM="$program" "$here/build/tests/${room}_tests" "$@"
}

# Optimised, as shipped: every room, the simulator's schedules, stock clients, the firewall.
release_build="-DCMAKE_BUILD_TYPE=Release -DCAPSTAN_TESTS=ON $unity"
# shellcheck disable=SC2086 # a list of words
build_release() { configure_and_build build $release_build -- all; }
compute_release() {
  computing build ''
  beside '50,000 AP' verdict "$here/build/tests/ap_schedules" 1 50000
  joined
  suite 'sim 1,000 CP' verdict "$here/build/tests/sim" --mode=cp --seed=20001 --count=1000 --jobs="$jobs"
  suite 'sim 10,000 AP' verdict "$here/build/tests/sim" --mode=ap --seed=1 --count=10000 --jobs="$jobs"
}
nodes_release() {
  for room in clients lab net node; do suite "$room" "$here/build/tests/${room}_tests" --duration=true; done
  suite 'kernel firewall' verdict sh "$here/lab/netns.sh" "$here/build/capstan"
  suite 'dashboard' node "$tests/web/dashboard.mjs" "$here/build/capstan" "$logs"
  suite 'answers as JSON' /usr/bin/python3 "$tests/node/answers.py" "$here/build/capstan" "$here/docs/answers.schema.json"
  suite 'monitoring' sh "$tests/monitoring/check.sh" "$here/build/capstan" "$here/build/prometheus/usr/bin/promtool"
  suite 'grey failures' verdict sh "$here/lab/grey.sh" "$here/build/capstan"
  suite 'soak, CP, 40 s' verdict "$here/build/tests/soak" --seconds=40
  suite 'soak, AP, 20 s' verdict "$here/build/tests/soak" --mode=ap --seconds=20
  suite 'tutorial and how-tos' node "$tests/pages/check.mjs" "$here/build/capstan" "$here/docs/tutorial.md" \
    "$here/docs/how-to.md" "$here/docs/shop.md"
  suite 'the exercise' sh "$here/lab/exercise.sh" "$here/build/capstan" check "$here/docs/exercise.md"
}

# Under AddressSanitizer and UndefinedBehaviorSanitizer. Five times as slow, so what walks walks
# shorter here; `release` and `fuzz` walk in full.
# shellcheck disable=SC2086 # a list of words
build_address() {
  build_release && configure_and_build build-asan $asan -- \
    capstan core_tests crdt_tests cp_tests ap_tests net_tests sim_tests
}
compute_address() { computing build-asan 'asan ' CAPSTAN_SHARE=10; }
nodes_address() {
  with_program_of build-asan 'asan ' node --source-file='*process*' &
  longest=$!
  suite 'asan net' env CAPSTAN_SHARE=20 "$here/build-asan/tests/net_tests"
  wait $longest
  with_program_of build-asan 'asan ' lab --source-file='*process*' # alone: up to ten nodes under load
}

# Each planted bug is seen by the simulator; in the build of `release`, whose seeds are the same schedules.
# shellcheck disable=SC2086 # a list of words
build_bugs() { configure_and_build build $release_build -- sim_planted; }
compute_bugs() { suite 'planted bugs' sh "$tests/sim/mutants.sh" "$here/build/tests/sim_planted" "$jobs"; }
nodes_bugs() { :; }

# What has threads, under ThreadSanitizer: the trace, the disk thread, the loop, whole nodes. The
# log's tests have none and cut it after every byte, which takes minutes here.
# shellcheck disable=SC2086 # a list of words
build_thread() {
  build_release && configure_and_build build-tsan -DCMAKE_BUILD_TYPE=Debug -DCAPSTAN_SANITIZE=thread $unity \
    -- capstan core_tests net_tests
}
compute_thread() { :; }
nodes_thread() {
  with_program_of build-tsan 'tsan ' node \
    --source-file='*/process_test.cc,*keyspaces_process*,*members_process*,*restore_process*,*tls_process*' &
  longest=$!
  suite 'tsan core' env CAPSTAN_SHARE=20 "$here/build-tsan/tests/core_tests" --test-case-exclude='wal:*'
  suite 'tsan net' env CAPSTAN_SHARE=20 "$here/build-tsan/tests/net_tests"
  wait $longest
}

# Decoders against mutated input, guided by coverage. CAPSTAN_FUZZ_RUNS is for the long walk. Each
# input has 5 s and no allocation of its may pass 64 MiB; the process, which keeps up to 256 MiB of
# freed memory aside to catch uses of it, 512 MiB.
# shellcheck disable=SC2086 # a list of words
build_fuzz() { configure_and_build build-asan $asan -- fuzzers; }
compute_fuzz() {
  # It looks for a symbolizer and would warn of none where the sanitizer reports: its exit code counts.
  # libFuzzer ends with 77 by itself when it has found something; here that would mean "skipped".
  for program in "$here"/build-asan/tests/fuzz/*_fuzz; do
    beside "fuzz $(basename "$program" _fuzz)" verdict env -u ASAN_OPTIONS -u UBSAN_OPTIONS "$program" \
      -runs="${CAPSTAN_FUZZ_RUNS:-100000}" -seed=1 -timeout=5 -malloc_limit_mb=64 \
      -rss_limit_mb=512 -error_exitcode=1 -artifact_prefix="$logs/" -print_final_stats=1
  done
  joined
}
nodes_fuzz() { :; }

# ./run test [TIER...]
shift
[ $# -eq 0 ] && set -- release address thread fuzz bugs
for tier in "$@"; do
  case $tier in
    release | address | thread | fuzz | bugs) ;;
    *) say "no tier \"$tier\"; there are: release address thread fuzz bugs" && exit 2 ;;
  esac
done
npm_clients
[ -e /usr/bin/etcd ] || unpacked etcd etcd-server etcd
unpacked prometheus prometheus promtool
{
  read -r lane _ </proc/self/stat && chrt --idle --pid 0 "$lane"
  # All builds first, so that the other lane need not wait for them.
  built=''
  for tier in "$@"; do
    if "build_$tier"; then
      echo yes >&4
      built="$built $tier"
    else
      echo no >&4
    fi
  done
  for tier in $built; do "compute_$tier"; done
} &
for tier in "$@"; do
  read -r built <&4
  [ "$built" = no ] || "nodes_$tier"
done
joined

awk '{ passed += $1; failed += $2; skipped += $3 }
  END { print passed + 0 " passed, " failed + 0 " failed, " skipped + 0 " skipped"; exit failed > 0 }' "$counts"
