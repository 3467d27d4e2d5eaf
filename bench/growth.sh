#!/bin/sh
# The put rate and memory of three nodes while random new keys are inserted, in both modes.
#
#   bench/growth.sh [PROGRAM] [SECONDS]
#
# Prints the rate for each complete fifth of the run, and the highest anonymous memory of any node.
# shellcheck source=bench/common.sh
. "$(dirname "$0")/common.sh"

seconds=${2:-45}
use_ports 25700 25710 25720

for mode in cp ap; do
  echo "mode $mode"
  for name in n1 n2 n3; do
    "$program" serve --mode=$mode --name=$name --join="$join" --data-dir="$dir/$name" \
      --log-level=error >/dev/null &
    echo $! >"$dir/$name.pid"
  done
  curl -fs --retry 20 --retry-delay 1 --retry-all-errors "${join%%,*}/readyz" >/dev/null
  "$program" bench --endpoints="$join" --leader --clients=16 --inflight=64 --keys=1000000000 \
    --warmup=0s --duration="${seconds}s" --every="$((seconds * 200))ms" &
  load=$!
  echo "$load" >"$dir/load.pid"
  while kill -0 "$load" 2>/dev/null; do
    for name in n1 n2 n3; do grep ^RssAnon "/proc/$(pid_of $name)/status"; done >>"$dir/memory"
    sleep 0.5
  done
  wait "$load"
  awk '$2 > peak { peak = $2 } END { printf "peak memory: %d MiB\n", peak / 1024 }' "$dir/memory"
  stop_all
  wait
  rm -rf "${dir:?}"/*
done
