#!/bin/sh
# How long until the next write is acknowledged after the leader of three CP nodes was killed with -9?
#
#   bench/failover.sh [PROGRAM] [TIMES]
#
# Each round kills the leader and at once puts through a survivor, which waits for the new leader;
# the time is from the kill to the answer, the start of the command included (about 10 ms). Then the
# killed node is started again. Prints every time and the median.
# shellcheck source=bench/common.sh
. "$(dirname "$0")/common.sh"

times=${2:-20}
use_ports 25100 25110 25120

start() { serve "$1" --mode=cp --wal-segment-bytes=4MiB --free-bytes-min=64MiB --log-level=warn; }
await() { retry 200 "$@" || die "gave up waiting for: $*"; }
all_answer() { # every node is reached, and one leads
  [ "$("$program" status --plain | awk -F'\t' '$4 ~ /n. n./ { n++ } END { print n + 0 }')" = 3 ]
}

for name in n1 n2 n3; do start $name; done
await "$program" put warm up
round=1
while [ "$round" -le "$times" ]; do
  await all_answer
  await "$program" put warm up
  leader=$("$program" status --plain | awk -F'\t' '$3 == "leader" { print $1; exit }')
  survivor=$("$program" status --plain | awk -F'\t' '$3 == "follower" { print $2; exit }')
  began=$(now)
  kill -9 "$(pid_of "$leader")"
  if "$program" put after "round $round" --endpoints="$survivor" >/dev/null 2>"$dir/why"; then
    echo "$(($(now) - began))" >>"$dir/times"
  else
    echo "round $round: $(cat "$dir/why")" >&2
  fi
  start "$leader"
  round=$((round + 1))
done
sort -n "$dir/times" | awk '{ t[NR] = $1; line = line " " $1 }
  END { print "ms:" line; print "median " t[int((NR + 1) / 2)] " ms of " NR }'
