#!/bin/sh
# The rules and the dashboard of docs/monitoring by Prometheus's own tool, and what nodes of both modes say
# at /metrics.
#
#   tests/monitoring/check.sh PROGRAM PROMTOOL
set -u
program=$1
promtool=$2
here=$(cd "$(dirname "$0")/../.." && pwd)
[ -x "$promtool" ] || { echo "skipped: $promtool is not installed"; exit 77; }
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
passed=0 failed=0
check() { # name, command...
  name=$1
  shift
  if "$@" >"$dir/said" 2>&1; then
    passed=$((passed + 1))
  else
    failed=$((failed + 1))
    echo "FAILED: $name"
    cat "$dir/said"
  fi
}

check 'the rules are rules' "$promtool" check rules "$here/docs/monitoring/alerts.yml"
check 'the scrape configuration is valid' "$promtool" check config "$here/docs/monitoring/prometheus.yml"
sed "s#ALERTS#$here/docs/monitoring/alerts.yml#" "$here/tests/monitoring/alerts_test.yml" >"$dir/test.yml"
check 'they fire when they should' "$promtool" test rules "$dir/test.yml"

# Names of etcd's are gauges there, too, though they end like counters.
valid() { # mode
  "$promtool" check metrics <"$dir/$1" 2>&1 | grep -v '^etcd_.*should not have "_total" suffix$' >"$dir/lint"
  cat "$dir/lint"
  [ -s "$dir/$1" ] && ! [ -s "$dir/lint" ]
}
# Once the demo stands, and has said all that a dashboard shows, it leaves both here, and goes.
cat >"$dir/asks" <<END
while ! grep -q '#token=' "$dir/demo"; do sleep 0.05; done
echo 'lab cut n1 / n2,n3'
for said in 'cp refused: no quorum' 'ap ok (local)'; do
  echo "use \${said%% *}"
  echo 'get k --rev=1000000 --node n1' # refused in either
  while ! grep -q "^\${said#* }" "$dir/demo"; do echo 'put k v --node n1' && sleep 0.05; done
done
for mode in cp ap; do
  port=\$(awk -v mode=\$mode '\$1 == mode { split(\$4, at, ":"); print at[2] }' "$dir/demo")
  curl -s "http://127.0.0.1:\$port/metrics" >"$dir/\$mode"
done
echo quit
END
: >"$dir/demo"
sh "$dir/asks" | "$program" demo --keep-going >"$dir/demo" 2>&1
shows() { # mode
  node "$here/tests/monitoring/panels.mjs" "$here/docs/monitoring/grafana.json" "$1" "$dir/$1" >"$dir/$1.json" &&
    "$promtool" test rules "$dir/$1.json"
}
for mode in cp ap; do
  check "/metrics of $mode" valid $mode
  check "the dashboard shows a node of $mode" shows $mode
done
echo "$passed passed, $failed failed"
[ $failed -eq 0 ]
