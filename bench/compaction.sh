#!/bin/sh
# What a compaction gives back, how fast, and what clients feel of it: three CP nodes under a steady
# load of puts, one compaction in the middle.
#
#   bench/compaction.sh [PROGRAM] [FILL] [RATE]
#
# FILL (default 30s) is how long puts go in as fast as they can, to 20,000 keys; RATE (default 4000)
# puts a second go on while it is measured. Prints the 99th percentile before, during and after, and
# each node's disk.
# shellcheck source=bench/common.sh
. "$(dirname "$0")/common.sh"

fill=${2:-30s}
rate=${3:-4000}
use_ports 25130 25140 25150

for name in n1 n2 n3; do serve $name --mode=cp --free-bytes-min=64MiB --log-level=warn; done
retry 200 "$program" put warm up || die "the nodes did not come up"

mib() { echo "$(($1 / 1024 / 1024)) MiB"; }
disk() { # of each node's base, allocated
  for name in n1 n2 n3; do
    mib $(($(stat -c %b "$dir/$name/base.lmdb") * 512))
  done | paste -sd' '
}
load() { # duration, output
  "$program" bench --endpoints="$join" --leader --clients=32 --keys=20000 --rate="$rate" \
    --duration="$1" --warmup=1s --json >"$2"
}

"$program" bench --endpoints="$join" --leader --clients=16 --inflight=64 --keys=20000 \
  --duration="$fill" --json >"$dir/fill"
sleep 35  # until every node has checkpointed what it holds
echo "filled: $(disk)"
load 60s "$dir/before"
revision=$("$program" put warm up | sed 's/.*revision \([0-9]*\).*/\1/')
load 60s "$dir/during" &
sleep 2
began=$(now)
"$program" compact "$revision" --physical --timeout=600s
echo "gone from the disk of one node: $(($(now) - began)) ms, $revision revisions"
wait $!
load 60s "$dir/after"
sleep 35
echo "after: $(disk)"
for when in before during after; do
  echo "$when: p50 $(figure "$dir/$when" p50_us), p99 $(figure "$dir/$when" p99_us), longest" \
    "$(figure "$dir/$when" max_us) ms"
done
