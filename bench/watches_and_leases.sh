#!/bin/sh
# What many watches and leases cost one node, in memory, in time and to others, and the same of etcd.
#
#   bench/watches_and_leases.sh [PROGRAM] [COUNT] [ETCD]
#
# COUNT (default 100000) watches, and then as many leases. ETCD (default: etcd, where it is there) is
# asked the same afterwards. Wants node, and the modules that ./run test puts into build/npm.
# shellcheck source=bench/common.sh
. "$(dirname "$0")/common.sh"

here=$(cd "$(dirname "$0")" && pwd)
count=${2:-100000}
etcd=${3-$(command -v etcd || true)}
port=25170
use_ports $port
export NODE_PATH="${NODE_PATH:-$here/../build/npm/node_modules}"
at=$join

measure() { # name, pid
  retry 200 curl -sf "http://$at/v3/maintenance/status" -d '{}' || die "$1 did not come up"
  echo "$1"
  node "$here/watches_and_leases.js" "$at" "$2" "$count"
  kill -9 "$2"
  wait "$2" 2>/dev/null || true
}

serve n1 --mode=cp --log-level=warn
measure capstan "$(pid_of n1)"
[ -n "$etcd" ] || exit 0
spawn e1 "$etcd" --name=e1 --data-dir="$dir/e1" --listen-client-urls="http://$at" \
  --advertise-client-urls="http://$at" --listen-peer-urls="http://127.0.0.1:$((port + 1))" \
  --initial-advertise-peer-urls="http://127.0.0.1:$((port + 1))" \
  --initial-cluster="e1=http://127.0.0.1:$((port + 1))" --log-level=error
measure etcd "$(pid_of e1)"
