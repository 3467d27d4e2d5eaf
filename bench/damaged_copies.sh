#!/bin/sh
# Does a node whose copy is behind, old, gone or damaged become equal to the others, and what does it cost?
#
#   bench/damaged_copies.sh [PROGRAM] [KEYS] [VALUE_BYTES] [CHANGED]
#
# Three nodes hold KEYS keys. n3 is ended by kill -9, and while it is away CHANGED of them (all, if nothing
# is said) are written anew and some are deleted. Then it comes back four times:
#   behind    on its own disk
#   old       on a copy of its disk made before all that
#   wiped     on an empty disk
#   damaged   on its own disk, with bits flipped in a hundred places of base.lmdb
# Each time: seconds until all three hold the same (asked every 0.1 s), what n3 received, and whether a
# deleted key has come back. Ends with 1 where one has, or where the nodes do not become equal. Then a
# fourth node joins: seconds until it serves.
# shellcheck source=bench/common.sh
. "$(dirname "$0")/common.sh"

keys=${2:-1000000}
value_bytes=${3:-256}
changed=${4:-$keys}
use_ports 25300 25310 25320

start() { serve "$@" --mode=ap --free-bytes-min=64MiB --log-level=info; } # name, more flags
end() { # name
  kill -9 "$(pid_of "$1")"
  wait "$(pid_of "$1")" 2>/dev/null || true
  rm "$dir/$1.pid"
}
await() { # command...: until it succeeds, at most about a minute
  retry 600 "$@" && return
  echo "gave up waiting for: $*" >&2
  "$program" status >&2 || true
  tail -n 4 "$dir"/n?.out >&2
  exit 1
}
equal() { connected && [ "$(different vector)" = 1 ] && [ "$(different digest)" = 1 ]; }
fill() { # endpoint, keys
  "$program" bench --op=put --preload --endpoints="$1" --keys="$2" --key-bytes=16 \
    --value-bytes="$value_bytes" --clients=16 --inflight=4 --warmup=0s --duration=1ms >/dev/null
}
flip() { # file: one bit of a byte in each of a hundred places
  python3 -c '
import os, random, sys
random.seed(1)
with open(sys.argv[1], "r+b") as file:
    size = os.fstat(file.fileno()).st_size
    for _ in range(100):
        at = random.randrange(8192, size)  # behind the two meta pages, of which one may tear anyway
        file.seek(at)
        byte = file.read(1)[0]
        file.seek(at)
        file.write(bytes([byte ^ 1 << random.randrange(8)]))
' "$1"
}
filled() { grep -q ' filled ' "$dir/n3.out"; }
came_back() { # how, flags
  how=$1 && shift
  began=$(now)
  start n3 "$@"
  [ "$how" != damaged ] || await filled
  await equal
  took=$(($(now) - began))
  left=$("$program" get --prefix gone/ --endpoints=127.0.0.1:25320 --keys-only 2>/dev/null | grep -c gone/ || true)
  awk -v how="$how" -v t="$took" -v b="$(received 25320)" -v left="$left" 'BEGIN {
    printf "%-8s equal after %6.1f s   received %8.1f MB   deleted keys that came back %d\n", how, t / 1000, b / 1e6, left
    exit left > 0
  }'
}

for name in n1 n2 n3; do start $name; done
await connected
fill 127.0.0.1:25300 "$keys"
for i in 1 2 3 4 5 6 7 8 9; do "$program" put "gone/$i" x --endpoints=127.0.0.1:25300 >/dev/null; done
await equal
end n3
cp -r "$dir/n3" "$dir/backup"
fill 127.0.0.1:25310 "$changed"
"$program" del --prefix gone/ --endpoints=127.0.0.1:25310 >/dev/null
came_back behind

end n3
rm -rf "$dir/n3" && cp -r "$dir/backup" "$dir/n3"
came_back old

end n3
rm -rf "$dir/n3"
came_back wiped

sleep 20 # until a checkpoint has brought it all into the base
end n3
flip "$dir/n3/base.lmdb"
came_back damaged --scrub-interval=1s # it may lie where nobody reads

began=$(now)
start n4 --listen=127.0.0.1:25330
await curl -sf http://127.0.0.1:25330/readyz
awk -v t="$(($(now) - began))" 'BEGIN { printf "new      serves after %5.1f s\n", t / 1000 }'
