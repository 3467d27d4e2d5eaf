#!/bin/sh
# Configures a CMake preset if necessary and builds targets. Progress goes to standard error. The
# script prints nothing if the targets are up to date.
#
#   tools/build.sh PRESET DIRECTORY TARGET...
set -eu
cd "$(dirname "$0")/.."
preset=$1
directory=$2
shift 2
exec >&2

mkdir -p "$directory"
exec 9>"$directory/build.lock"
if ! flock -n 9; then
  echo "waiting for another build in $directory/"
  flock 9
fi

# ccache stays inside the checkout unless the user already has a cache or names one.
if [ -z "${CCACHE_DIR:-}" ] &&
  { [ -n "${CAPSTAN_CACHE:-}" ] || ! [ -d "$(ccache --get-config cache_dir 2>/dev/null)" ]; }; then
  export CCACHE_DIR="${CAPSTAN_CACHE:-$PWD/build}/ccache"
fi

# The configuration depends on the preset, on the test tools and on the length of a fuzzer run.
inputs="$preset $(cksum <CMakePresets.json) $(command -v python3 || :) $(command -v ip || :)"
inputs="$inputs $(id -u) ${CAPSTAN_FUZZ_RUNS:-}"
stamp=$directory/CMakeFiles/preset.stamp
if ! [ -f "$directory/build.ninja" ] || [ "$(cat "$stamp" 2>/dev/null)" != "$inputs" ]; then
  echo "configuring $directory/ with the preset $preset"
  # A plain `cmake -B build` uses another generator, which CMake cannot change in place.
  [ -f "$directory/build.ninja" ] || fresh=--fresh
  if ! cmake --preset "$preset" -B "$directory" ${fresh:+"$fresh"} >"$directory/configure.log" 2>&1
  then
    tail -n 30 "$directory/configure.log"
    echo "CMake failed; the full log is $PWD/$directory/configure.log"
    exit 2
  fi
  echo "$inputs" >"$stamp"
fi

# One compiler process needs up to 2.5 GB.
jobs=$(awk -v cores="$(nproc)" '/^MemAvailable/ {
  n = int($2 / 2500000); print (n < 1 ? 1 : n < cores ? n : cores) }' /proc/meminfo)

rm -f "$directory/build.failed"
{
  NINJA_STATUS='[%f/%t, %es] ' ninja -C "$directory" -j "${CMAKE_BUILD_PARALLEL_LEVEL:-$jobs}" "$@" ||
    : >"$directory/build.failed"
} | sed -u -E '/^ninja: (Entering|no work)|Re-checking globbed/d
    s/^(\[[0-9/]+, [0-9]+)\.[0-9]+s\]/      \1 s]/
    s|Building CXX object .*/([^/]+)\.o$|Compiled \1|'
if [ -e "$directory/build.failed" ]; then
  echo "the build in $directory/ failed"
  exit 2
fi
