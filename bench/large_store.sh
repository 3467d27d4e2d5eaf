#!/bin/sh
# One CP node with more data than the machine has memory: how fast it fills, what memory it takes, how
# soon it serves again after kill -9, and how it reads and writes then.
#
#   bench/large_store.sh [PROGRAM] [KEYS] [BYTES]
#
# KEYS (default 12500000) of 16 bytes with values of BYTES (default 4000; LMDB keeps each in whole pages
# of 4 KiB, the key and 16 bytes more included): 50 GB. Needs as much disk and 2 GiB.
# shellcheck source=bench/common.sh
. "$(dirname "$0")/common.sh"

keys=${2:-12500000}
bytes=${3:-4000}
at=127.0.0.1:25500 # below what the kernel draws for outgoing connections

start() {
  spawn n1 "$program" serve --mode=cp --name=n1 --data-dir="$dir/n1" --listen="$at" --log-level=error
  began=$(now)
  until curl -sf "$at/readyz" >/dev/null; do
    [ $(($(now) - began)) -lt 60000 ] || die "the node did not come up"
    sleep 0.01
  done
  echo "ready after $(($(now) - began)) ms"
}
bench() { "$program" bench --endpoints="$at" --keys="$keys" --value-bytes="$bytes" --clients=16 "$@"; }
resident() { awk -v when="$1" '/^RssAnon/ { printf "%s: %d MiB of its own in memory\n", when, $2 / 1024 }' "/proc/$(pid_of n1)/status"; }

start
began=$(now)
bench --inflight=64 --preload --op=get --duration=50ms --warmup=0s >/dev/null &
load=$!
most=0
while kill -0 "$load" 2>/dev/null; do
  anon=$(awk '/^RssAnon/ { print int($2 / 1024) }' "/proc/$(pid_of n1)/status")
  [ "$anon" -le "$most" ] || most=$anon
  sleep 1
done
wait "$load"
took=$(($(now) - began))
echo "$keys puts in $((took / 1000)) s; at most $most MiB of its own in memory"
sleep 40 # a checkpoint comes after 30 s at the latest
du -sh "$dir/n1" | awk '{ print "on disk: " $1 }'
resident 'at rest'
kill -9 "$(pid_of n1)"
start
resident 'started again'
bench --inflight=4 --op=get --duration=20s
bench --inflight=4 --op=put --duration=20s
bench --inflight=4 --op=mixed --duration=20s
resident 'afterwards'
