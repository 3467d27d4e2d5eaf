#!/bin/sh
# Runs every planted bug until the simulator is red: first in the schedule that found it last, then, since
# whoever changes the code changes what happens there, in others, within a budget. A bug that is not
# caught fails: then an oracle or a fault is missing. Needs the simulator that has them.
#
#   mutants.sh PATH/TO/sim_planted [JOBS]
set -u

if [ $# -ge 5 ]; then # one of them: simulator, mode, planted bug, where to begin, schedules, options
  simulator=$1 mode=$2 bug=$3 first=$4 most=$5
  shift 5
  options=$*
  log=$simulator.$mode.$bug.log
  hunt() { # seed, schedules
    "$simulator" --mode="$mode" --mutant="$bug" --seed="$1" --count="$2" --jobs=1 $options >"$log" 2>&1
    grep -q '^RED' "$log"
  }
  if ! hunt "$first" 1 && ! hunt 1 "$most"; then
    echo "MISSED $mode $bug in $most schedules: $(tail -n 1 "$log")"
    exit
  fi
  # The same schedule is green without it: what was seen is this bug.
  seed=$(sed -n 's/^RED.* --seed=\([0-9]*\).*/\1/p' "$log" | head -n 1)
  if "$simulator" --mode="$mode" --seed="$seed" --count=1 $options >"$log.without" 2>&1; then
    echo "caught $mode $bug: $(grep -m 1 RED "$log") $(grep -m 1 oracle "$log")"
  else
    echo "MISSED $mode $bug: red without it, too: $(grep -m 1 RED "$log.without")"
  fi
  exit
fi

# A core a bug: two cores for one would each look for a red schedule of their own.
found=$(grep '^[a-z]' "$(dirname "$0")/mutants.txt" | xargs -P "${2:-2}" -L 1 sh "$0" "$1")
missed=$(echo "$found" | grep -c '^MISSED')
echo "$found"
echo "$(echo "$found" | grep -c '^caught') passed, $missed failed"
[ "$missed" -eq 0 ]
