# shellcheck shell=sh
# Shared by the benchmark scripts, whose first argument is the program. `dir` is a temporary
# directory. It is removed on exit, and the spawned processes are killed.
set -eu

program=${1:-build/capstan}
dir=$(mktemp -d "${TMPDIR:-/tmp}/capstan-bench.XXXXXX")
trap 'stop_all; rm -rf "$dir"' EXIT
trap 'exit 130' INT TERM
export NO_COLOR=1

die() { echo "$1" >&2 && exit 1; }
now() { date +%s%3N; } # milliseconds

# Sets `join` to the client addresses. The ports must be below the kernel's ephemeral range.
use_ports() { # port...
  join=$(printf '127.0.0.1:%s\n' "$@" | paste -sd,)
  export CAPSTAN_ENDPOINTS="$join"
}

spawn() { # name, command...
  spawned=$dir/$1 && shift
  "$@" >>"$spawned.out" 2>&1 &
  echo $! >"$spawned.pid"
}
pid_of() { cat "$dir/$1.pid"; }
stop_all() { cat "$dir"/*.pid 2>/dev/null | xargs -r kill -9 2>/dev/null || true; }

serve() { # name, flags...
  served=$1 && shift
  spawn "$served" "$program" serve --name="$served" --join="$join" --data-dir="$dir/$served" "$@"
}

# Runs a command every 0.1 s until it succeeds.
retry() { # attempts, command...
  attempts=$1 && shift
  until "$@" >/dev/null 2>&1; do
    attempts=$((attempts - 1))
    [ "$attempts" -gt 0 ] || return 1
    sleep 0.1
  done
}

# Prints the first field of that name in a JSON result, which covers all operations, in ms.
figure() { # file, name
  tr ',{' '[\n*]' <"$1" | awk -F: -v name="\"$2\"" '$1 == name { print $2 / 1000; exit }'
}

# These describe a three-node AP cluster.
different() { "$program" status --json | grep -o "\"$1\":\"[^\"]*\"" | sort -u | wc -l; }
connected() { [ "$("$program" status --json | grep -o '"reachable":true' | wc -l)" = 9 ]; }
received() { # port: the bytes that this node has received from its peers
  curl -s "http://127.0.0.1:$1/metrics" |
    awk '/^capstan_peer_bytes_total/ && /direction="in"/ { n += $2 } END { printf "%.0f\n", n }'
}
