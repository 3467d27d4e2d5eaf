#!/bin/sh
# Anonymous resident memory of three nodes with many keys, and of three of etcd: after loading, after a
# burst of random puts, and at rest.
#
#   bench/memory.sh [PROGRAM] [KEYS] [ETCD]
#
# KEYS (default 1000000) of 16 bytes with values of 256. ETCD (default: etcd, where it is there) is
# asked the same afterwards.
# shellcheck source=bench/common.sh
. "$(dirname "$0")/common.sh"

keys=${2:-1000000}
etcd=${3-$(command -v etcd || true)}
endpoints=127.0.0.1:25180,127.0.0.1:25190,127.0.0.1:25200 # below what the kernel draws
peers=n1=http://127.0.0.1:25181,n2=http://127.0.0.1:25191,n3=http://127.0.0.1:25201

start() { # command...
  for i in 1 2 3; do
    port=$((25170 + 10 * i))
    spawn "n$i" "$@" --name="n$i" --data-dir="$dir/n$i" --listen-client-urls="http://127.0.0.1:$port" \
      --advertise-client-urls="http://127.0.0.1:$port" \
      --listen-peer-urls="http://127.0.0.1:$((port + 1))" \
      --initial-advertise-peer-urls="http://127.0.0.1:$((port + 1))" --initial-cluster="$peers" \
      --log-level=error
  done
}
load() { "$program" bench --endpoints="$endpoints" --leader --keys="$keys" --clients=16 --inflight=64 "$@"; }
resident() { # when
  printf '%-24s' "$1"
  for i in 1 2 3; do
    awk '/^RssAnon/ { printf "%6d", $2 / 1024 }' "/proc/$(cat "$dir/n$i.pid")/status"
  done
  echo ' MiB'
}
measure() { # store
  retry 200 load --op=put --duration=50ms --warmup=0s || die "$1 does not serve"
  echo "$1"
  load --op=get --preload --duration=100ms --warmup=0s >/dev/null
  resident 'loaded'
  load --op=put --duration=6s >/dev/null
  resident '6 s of random puts'
  sleep 60 # a checkpoint comes after 30 s at the latest
  resident 'a minute later'
  stop_all
  rm -rf "${dir:?}"/*
}

start "$program" serve --mode=cp
measure capstan
[ -n "$etcd" ] || exit 0
start "$etcd"
measure etcd
