#!/bin/sh
# Prints the copyright notices of the third-party code in a program.
#
#   tools/package_notices.sh PROGRAM [FILE...]
#
# PROGRAM must be in its build directory, beside the lists that cmake/Packaging.cmake describes. The
# notices cover each header that the compiler read, each static library and object that the linker
# read, each embedded file, and each FILE. The notice of a file is the copyright file of its Debian
# package, or else the file `copyright` beside it. The script fails if a file has neither.
#
# `cmake --install` runs this script, so it uses only the programs that the build needs.
set -eu
export LC_ALL=C
checkout=$(realpath "$(dirname "$0")/..")
program=$(realpath "$1")
build=$(dirname "$program")
shift
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

fail() { echo "$0: $*" >&2 && exit 1; }
with_lines() { xargs -r -d '\n' "$@"; }

headers() {
  with_lines realpath -e --relative-to="$build" <"$program.objects" >"$scratch/objects"
  if [ -f "$build/build.ninja" ]; then
    # Ninja may rewrite its log, which a running build appends to, so it gets a copy.
    cp "$build/.ninja_deps" "$scratch"
    : >"$scratch/build.ninja"
    with_lines ninja -C "$scratch" -n -t deps <"$scratch/objects" >"$scratch/rules"
    if grep 'deps not found$' "$scratch/rules" >&2; then fail "rebuild $program"; fi
    sed -n 's/^    //p' "$scratch/rules"
  else
    sed 's/$/.d/' "$scratch/objects" | (cd "$build" && with_lines cat) >"$scratch/rules"
    grep -oE '([^ \\]|\\.)+' "$scratch/rules" | sed '/:$/d; s/\\\(.\)/\1/g'
  fi
}

# Relative paths belong to the build. A shared library is not a part of the program.
{
  headers
  sed -En '/\.so(\.[0-9]+)*:$/d; s/:$//p' "$program.linked"
  cat "$program.embedded"
} >"$scratch/inputs"
awk '/^\// && !seen[$0]++' "$scratch/inputs" | with_lines realpath -e >"$scratch/resolved"
checkout=$checkout build=$build awk \
  'index($0, ENVIRON["checkout"] "/") != 1 && index($0, ENVIRON["build"] "/") != 1' \
  "$scratch/resolved" >"$scratch/files"
[ $# = 0 ] || realpath -e "$@" >>"$scratch/files"

# dpkg may know a file in /usr/lib by its path in /lib. It fails if any path is unknown.
sed 'p; s|^/usr/lib|/lib|' "$scratch/files" | sort -u |
  with_lines dpkg-query --search >"$scratch/owners" 2>/dev/null || :
: >"$scratch/packages"
: >"$scratch/unowned"
(cd "$scratch" && awk -F ': ' '
  FILENAME == "owners" { if (!/^(local )?diversion /) owner[$2] = owner["/usr" $2] = $1; next }
  $0 in owner { sub(/,.*/, "", owner[$0]); print owner[$0] >"packages"; next }
  { print >"unowned" }' owners files)

# Each line of `notices` has a path, a tab and a title.
# shellcheck disable=SC2016 # the format belongs to dpkg-query
title='${Package} (source: ${source:Package} ${source:Version})'
sort -u "$scratch/packages" |
  with_lines dpkg-query --show --showformat "/usr/share/doc/\${Package}/copyright\\t$title\\n" \
    >"$scratch/notices"
sort -u "$scratch/unowned" | while read -r file; do
  [ -s "${file%/*}/copyright" ] ||
    fail "$file has no notice: it belongs to no Debian package, and ${file%/*}/copyright is missing"
  printf '%s\t%s\n' "${file%/*}/copyright" "${file##*/}"
done >>"$scratch/notices"

heading() { printf '\n======== %s\n\n' "$1"; }

cat <<'END'
Capstan contains code of the following components. "source" names the Debian source package and
version from which a component was built. The licences that the notices refer to are at the end.
END
tab=$(printf '\t')
while IFS=$tab read -r notice title; do
  [ -s "$notice" ] || fail "the notice of $title is missing: $notice"
  heading "$title"
  first=$scratch/title-$(sha256sum <"$notice" | cut -c -64)
  if [ -e "$first" ]; then
    echo "The notice of $(cat "$first") applies."
  else
    echo "$title" >"$first"
    cat "$notice"
  fi
done <"$scratch/notices"

cut -f 1 "$scratch/notices" |
  with_lines grep -ahoE '/usr/share/common-licenses/[A-Za-z0-9.-]*[A-Za-z0-9]' | sort -u |
  while read -r licence; do
    # Some notices misspell the name of a licence.
    [ -f "$licence" ] || continue
    heading "$licence"
    cat "$licence"
  done
