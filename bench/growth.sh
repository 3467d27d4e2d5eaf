#!/bin/sh
# The put rate and memory of three nodes while random new keys are inserted, in both modes.
#
#   bench/growth.sh [PROGRAM] [SECONDS]
#
# Prints the rate for each complete fifth of the run, and the highest anonymous memory of any node.
set -eu

program=${1:-build/capstan}
seconds=${2:-45}
endpoints=127.0.0.1:25700,127.0.0.1:25710,127.0.0.1:25720
directory=$(mktemp -d)
pids=''
load=''

stop() {
  for pid in $pids $load; do kill -9 "$pid" 2>/dev/null || :; done
  wait
  pids='' load=''
  rm -rf "$directory"
}
trap stop EXIT
trap 'exit 130' INT TERM

for mode in cp ap; do
  echo "mode $mode"
  mkdir -p "$directory"
  for name in n1 n2 n3; do
    "$program" serve --mode=$mode --name=$name --join=$endpoints --data-dir="$directory/$name" \
      --log-level=error >/dev/null &
    pids="$pids $!"
  done
  curl -fs --retry 20 --retry-delay 1 --retry-all-errors "${endpoints%%,*}/readyz" >/dev/null
  "$program" bench --endpoints=$endpoints --leader --clients=16 --inflight=64 --keys=1000000000 \
    --warmup=0s --duration="${seconds}s" --every="$((seconds * 200))ms" &
  load=$!
  while kill -0 "$load" 2>/dev/null; do
    for pid in $pids; do grep ^RssAnon "/proc/$pid/status"; done >>"$directory/memory"
    sleep 0.5
  done
  wait "$load"
  awk '$2 > peak { peak = $2 } END { printf "peak memory: %d MiB\n", peak / 1024 }' \
    "$directory/memory"
  stop
done
