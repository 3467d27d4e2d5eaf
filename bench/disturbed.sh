#!/bin/sh
# What clients feel of what goes on beside them: three CP nodes under a steady load of puts.
#
#   bench/disturbed.sh [PROGRAM] [RATE]
#
# RATE (default 2000) puts a second, 256-byte values, to the leader. Prints the 99th percentile of each
# half second: the median of those in which nothing else went on, and of those during a checkpoint of
# any node, a compaction, and the catching up of a member that missed 110 MB and more. That member has
# cores and a disk of its own as far as one machine can give them, since what is asked is what the leader
# pays: the idle scheduling class, and its files in memory. Then puts at four times the rate that the
# nodes can take: what is taken of it, and how the rest is answered.
# shellcheck source=bench/common.sh
. "$(dirname "$0")/common.sh"

rate=${2:-2000}
ports='25130 25140 25150'
# shellcheck disable=SC2086 # a list of ports
use_ports $ports
memory=$(mktemp -d /dev/shm/capstan-disturbed.XXXXXX)
trap 'stop_all; rm -rf "$dir" "$memory"' EXIT

start() { # name, port, command to start it with...
  name_=$1 port_=$2
  shift 2
  spawn "$name_" "$@" "$program" serve --mode=cp --name="$name_" --join="$join" --data-dir="$dir/$name_" \
    --listen="127.0.0.1:$port_" --log-level=warn
}
metric() { curl -s "127.0.0.1:$1/metrics" | awk -v name="$2" '$1 == name { print $2; exit }'; }
bench() { "$program" bench --endpoints="$join" --leader --warmup=1s "$@" || [ $? = 1 ]; } # 1: requests failed
fill() { bench --clients=16 --inflight=64 --duration="$1" >/dev/null; }

start n1 25130; start n2 25140; start n3 25150
retry 200 "$program" put warm up || die "the nodes did not come up"
for port in $ports; do
  if [ "$(metric "$port" capstan_is_leader)" = 1 ]; then leader=$port; else away=$port; fi
done
name=n$(((away - 25130) / 10 + 1))

fill 4s
kill -9 "$(pid_of "$name")"
while kill -0 "$(pid_of "$name")" 2>/dev/null; do sleep 0.1; done
mv "$dir/$name" "$memory"
ln -s "$memory/$name" "$dir/$name"
missed=$(metric "$leader" capstan_revision)
until [ $((($(metric "$leader" capstan_revision) - missed) * 290)) -ge 110000000 ]; do fill 1s; done

# Marks, in milliseconds: when which kind of disturbance began and ended.
: >"$dir/marks"
watch_checkpoints() { # by each node's count of them; to ask costs the node a millisecond, so not often
  for port in $ports; do eval "seen_$port=$(metric "$port" capstan_checkpoint_duration_seconds_count || true)"; done
  while [ -e "$dir/watching" ]; do
    sleep 2
    for port in $ports; do
      count=$(metric "$port" capstan_checkpoint_duration_seconds_count || true)
      eval "before=\$seen_$port"
      [ "${count:-0}" = "${before:-0}" ] || echo "checkpoint $(($(now) - 2500)) $(now)" >>"$dir/marks"
      eval "seen_$port=$count"
    done
  done
}
began=$(($(now) + 1000))
bench --clients=64 --inflight=16 --rate="$rate" --duration=75s --every=500ms >"$dir/load" &
load=$!
touch "$dir/watching"
watch_checkpoints &
sleep 35
from=$(now)
target=$(metric "$leader" capstan_revision)
start "$name" "$away" chrt --idle 0
until here=$(metric "$away" capstan_revision) && [ "${here:-0}" -ge "$target" ]; do sleep 2; done
echo "catching-up $from $(now)" >>"$dir/marks"
chrt --all-tasks --other --pid 0 "$(pid_of "$name")"
echo "caught up with $((target - missed)) puts in $((($(now) - from) / 1000)) s"
sleep 3
from=$(now)
"$program" compact "$target" --physical --timeout=600s >/dev/null
echo "compaction $from $(now)" >>"$dir/marks"
wait "$load"
rm "$dir/watching"

awk -v began="$began" '
  FNR == NR { kind[++marks] = $1; from[marks] = $2; to[marks] = $3; next }
  / s / && / p99 / {
    at = began + $1 * 1000
    what = "nothing else"
    for (i = 1; i <= marks; i++)
      if (at < to[i] && at + 500 > from[i] && (what == "nothing else" || kind[i] != "checkpoint")) what = kind[i]
    for (i = 1; i <= NF; i++) if ($i == "p99") p99[what, ++count[what]] = $(i + 1) + 0
  }
  END {
    for (what in count) {
      n = count[what]
      for (i = 1; i <= n; i++) v[i] = p99[what, i]
      for (i = 1; i <= n; i++) for (j = i + 1; j <= n; j++) if (v[j] < v[i]) { t = v[i]; v[i] = v[j]; v[j] = t }
      printf "%-13s %3d half seconds   p99 ms: median %.1f   three quarters %.1f   worst %.1f\n",
        what, n, v[int((n + 1) / 2)], v[int((n * 3 + 3) / 4)], v[n]
    }
  }' "$dir/marks" "$dir/load" | sort -r

most=$(bench --clients=64 --inflight=16 --duration=5s --json | sed 's/.*"per_second":\([0-9]*\).*/\1/')
echo "most: $most puts/s; now $((4 * most)) are offered"
bench --clients=64 --inflight=1024 --rate=$((4 * most)) --duration=5s
