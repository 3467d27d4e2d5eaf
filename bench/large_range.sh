#!/bin/sh
# What reading a gigabyte of keys costs a node: how much its resident memory grows while it is read,
# over gRPC and over HTTP, what 4 s of writing beside it feel, and how fast it goes. One CP node.
#
#   bench/large_range.sh [PROGRAM] [MIB]
#
# MIB (default 1024) of values of 1 KiB are put first. Wants etcdctl and curl.
# shellcheck source=bench/common.sh
. "$(dirname "$0")/common.sh"

mib=${2:-1024}
use_ports 25160
at=$join
export ETCDCTL_API=3

serve n1 --mode=cp --log-level=warn
node=$(pid_of n1)
retry 200 "$program" put warm up || die "the node did not come up"

resident() { awk '/^VmRSS/ { print int($2 / 1024) }' "/proc/$node/status"; }
# The most that was resident since it was last asked.
peak() {
  awk '/^VmHWM/ { print int($2 / 1024) }' "/proc/$node/status"
  echo 5 >"/proc/$node/clear_refs"
}

"$program" bench --endpoints="$at" --clients=8 --inflight=64 --keys=$((mib * 1024)) \
  --value-bytes=1024 --preload --op=get --duration=1s --json >"$dir/fill"
sleep 35 # until it has checkpointed what it holds
sync
read_all() { # name, command...: what it costs
  name=$1
  shift
  peak >/dev/null
  before=$(resident)
  "$program" bench --endpoints="$at" --clients=4 --rate=500 --keys=1000 --duration=4s --warmup=0s \
    --json >"$dir/beside" &
  beside=$!
  sleep 0.5 # until it is at it
  began=$(now)
  bytes=$("$@" | wc -c)
  took=$(($(now) - began))
  wait $beside
  echo "$name: $((bytes / 1048576)) MiB in $took ms; resident $before MiB before, $(peak) MiB at most;" \
    "99th percentile of 500 puts/s beside it $(figure "$dir/beside" p99_us) ms"
}
read_all 'nothing' true
read_all 'etcdctl' etcdctl --endpoints="$at" --command-timeout=300s get '' --from-key
read_all 'gateway' curl -s "http://$at/v3/kv/range" -d '{"key":"AA==","range_end":"AA=="}'
read_all 'count over the gateway' curl -s "http://$at/v3/kv/range" \
  -d '{"key":"AA==","range_end":"AA==","count_only":true}'
