#!/bin/sh
# Installs the missing Debian packages of the lists in tools/packages/. Some lists also download
# tools into build/. The script uses the network only if something is missing.
#
#   tools/packages.sh LIST...
set -eu
cd "$(dirname "$0")/.."
exec >&2 </dev/null
mkdir -p build
exec 9>build/run.lock
flock 9
log=$PWD/build/run.log
: >"$log"

# The tier machines includes the cross build, the archive and the roots in which it runs.
case "$(uname -m) $* " in x86_64*' machines '*) set -- "$@" arm64 archive roots ;; esac

missing() { # LIST...
  # shellcheck disable=SC2016 # the format belongs to dpkg-query
  installed=$(dpkg-query -W -f '${db:Status-Status} ${Package} \n' | grep '^installed ')
  for list; do cat "tools/packages/$list.txt"; done | sort -u | while read -r package; do
    case $installed in *" $package "*) continue ;; esac
    # These programs often come from another source than Debian's package.
    case $package in
      cmake | npm | chromium) command -v "$package" >/dev/null && continue ;;
      nodejs) command -v node >/dev/null && continue ;;
    esac
    printf '%s ' "$package"
  done
}

apt_get() {
  # A new machine may still be installing its own updates.
  $as_root env DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300 -y "$@" \
    >>"$log" 2>&1 9>&-
}

install_packages() { # PACKAGE...
  [ $# -gt 0 ] || return 0
  if [ "$(id -u)" = 0 ]; then
    as_root=''
  elif sudo -n true 2>/dev/null; then
    as_root='sudo -n'
  else
    echo "Packages are missing. Run this command as root, then try again:"
    echo "  apt-get update && apt-get install -y --no-install-recommends $*"
    exit 2
  fi
  echo "installing $*"
  apt_get install --no-install-recommends "$@" && return
  apt_get update && apt_get install --no-install-recommends "$@" && return
  tail -n 20 "$log"
  echo "apt-get failed; the full log is $log"
  exit 2
}

install_npm_modules() { # SOURCE DESTINATION
  cmp -s "$1/package-lock.json" "$2/node_modules/installed-lock.json" && return
  echo "installing the npm modules of $1"
  mkdir -p "$2" && cp "$1"/package*.json "$2" &&
    (cd "$2" && npm ci --no-audit --no-fund --cache cache) >>"$log" 2>&1 &&
    cp "$1/package-lock.json" "$2/node_modules/installed-lock.json"
}

# Installing a server's package would start it as a service, so the package is only unpacked.
unpack() ( # DIRECTORY PACKAGE PROGRAM
  { [ -e "$1/usr/bin/$3" ] || [ -e "$1/usr/sbin/$3" ]; } && return
  echo "unpacking $2 into $1"
  exec >>"$log" 2>&1
  package=$2 program=$3
  mkdir -p "$1/lists/partial" "$1/cache/archives/partial" && cd "$1" || return
  # Private package lists work without root where the system has none.
  set -- -o "Dir::State::Lists=$PWD/lists" -o "Dir::Cache=$PWD/cache"
  { apt-get download "$package" || { apt-get "$@" update && apt-get "$@" download "$package"; }; } &&
    dpkg -x "$package"_*.deb . && rm -rf lists cache "$package"_*.deb && ls usr/*bin/"$program"
)

# Runs FETCH in an empty directory, which becomes DIRECTORY only if FETCH succeeds.
download() ( # DIRECTORY FETCH [ARGUMENT...]
  [ -e "$1" ] && return
  echo "downloading $1"
  exec >>"$log" 2>&1 9>&-
  rm -rf "$1.partial" && mkdir -p "$1.partial/scratch" && (cd "$1.partial" && shift && "$@") &&
    rm -rf "$1.partial/scratch" && mv "$1.partial" "$1"
)

# Runs apt-get or apt-cache with its state in scratch/, which needs no root.
private() { # PROGRAM ARGUMENT...
  mkdir -p scratch/lists/partial scratch/archives/partial &&
    "$@" -o "Dir::State::Lists=$PWD/scratch/lists" -o "Dir::Cache=$PWD/scratch" \
      -o "Dir::State::extended_states=$PWD/scratch/states" -o Debug::NoLocking=true
}

unpack_archives() {
  for archive in scratch/archives/*.deb; do dpkg -x "$archive" . || return; done
}

# Sets `release` and `mirror` to those of the installed system.
find_mirror() {
  release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
  # shellcheck disable=SC2016 # the format belongs to apt-get
  mirror=$(apt-get indextargets --no-release-info --format '$(RELEASE) $(REPO_URI)' |
    sed -En "s/^($release|stable|oldstable) //p" | head -n 1)
}

# Unpacks packages of another Debian release, from the mirror of the installed release.
fetch_from() { # SUITE PACKAGE...
  find_mirror
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $1 main" \
    >scratch/sources.list
  shift
  sources="Dir::Etc::SourceList=$PWD/scratch/sources.list" parts=Dir::Etc::SourceParts=/dev/null
  private apt-get -o "$sources" -o "$parts" update &&
    private apt-get -o "$sources" -o "$parts" download "$@" &&
    mv ./*.deb scratch/archives && unpack_archives
}

fetch_etcd() { # SUITE
  fetch_from "$1" etcd-server etcd-client && usr/bin/etcdutl version
}

# These packages contain only Ruby code, so they also run on the installed interpreter.
fetch_sidekiq() {
  fetch_from trixie ruby-sidekiq ruby-redis-client ruby-connection-pool
}

# Unpacks Patroni, PostgreSQL and those of their dependencies that the system lacks.
fetch_patroni() {
  private apt-get update || return
  major=$(private apt-cache depends postgresql | sed -n 's/.*Depends: postgresql-//p' | head -n 1)
  private apt-get install -y --download-only --reinstall --no-install-recommends \
    patroni python3-etcd "postgresql-$major" "postgresql-client-$major" && unpack_archives
}

# Unpacks the packages and those of their dependencies that the system lacks.
fetch_with_dependencies() { # PACKAGE...
  private apt-get update &&
    private apt-get install -y --download-only --reinstall --no-install-recommends "$@" &&
    unpack_archives
}

# MediaWiki depends on a web server, which the suite replaces with the one built into PHP.
fetch_mediawiki() {
  private apt-get update && private apt-get download mediawiki mediawiki-classes &&
    mv ./*.deb scratch/archives && unpack_archives
}

# Copies one program out of a conda-forge package. micromamba registers each environment under
# HOME, so it gets a temporary one.
fetch_conda_program() { # PACKAGE PROGRAM
  HOME=$PWD/scratch micromamba create -y --root-prefix "$PWD/scratch/root" \
    --prefix "$PWD/scratch/env" --override-channels -c conda-forge --no-deps "$1" &&
    cp "scratch/env/bin/$2" . && "./$2" --version
}

# The programs find their libraries by a relative path, so the environment can move.
fetch_conda() { # PACKAGE
  HOME=$PWD/scratch micromamba create -y --root-prefix "$PWD/scratch/root" --prefix "$PWD/usr" \
    --override-channels -c conda-forge "$1" && "usr/bin/$1" --version
}

# Installs conda-forge packages into scratch/env, without their dependencies.
fetch_conda_packages() { # PACKAGE...
  HOME=$PWD/scratch micromamba create -y --root-prefix "$PWD/scratch/root" \
    --prefix "$PWD/scratch/env" --override-channels -c conda-forge --no-deps "$@"
}

# The archive carries these builds of libstdc++ and libgcc, because Debian 12's need glibc 2.36.
# tools/package_notices.sh reads the file `copyright` beside them.
fetch_cxx_runtime() { # VERSION
  fetch_conda_packages "libstdcxx=$1" "libgcc=$1" &&
    cp -L scratch/env/lib/libstdc++.so.6 scratch/env/lib/libgcc_s.so.1 . || return
  {
    echo "libstdc++ and libgcc of GCC $1, from the conda-forge packages libstdcxx and libgcc."
    echo "Copyright (C) Free Software Foundation, Inc. The licence is the GNU General Public"
    echo "License, version 3 (/usr/share/common-licenses/GPL-3), with the following exception."
    echo
    cat scratch/env/share/licenses/libstdc++/RUNTIME.LIBRARY.EXCEPTION
  } >copyright
}

# Writes a root that has only the shared libraries of glibc (root.tar).
fetch_glibc_root() { # VERSION
  fetch_conda_packages "sysroot_linux-64=$1" && (
    cd scratch/env/x86_64-conda-linux-gnu/sysroot &&
      tar -chf - lib64/ld-linux-x86-64.so.2 lib64/libc.so.6 lib64/libdl.so.2 lib64/libm.so.6 \
        lib64/libpthread.so.0 lib64/librt.so.1
  ) >root.tar
}

# Writes a minimal root of a Debian release (root.tar), from the mirror of the installed release.
fetch_debian_root() { # SUITE
  find_mirror
  apt-config dump | sed -n '/^Acquire::\(http\|Check\)/p' >scratch/apt.conf
  unshare --mount mmdebstrap --variant=minbase --aptopt="$PWD/scratch/apt.conf" \
    --keyring=/usr/share/keyrings/debian-archive-keyring.gpg "$1" root.tar "$mirror"
}

# Writes a minimal root of the installed release (base.tar), and the kernel and the disk of a guest.
# The disk adds systemd and the shared libraries that belong to the packages of build.txt.
fetch_machines() { # CHECKOUT
  find_mirror
  private apt-get update || return
  kernel=$(private apt-cache depends linux-image-cloud-amd64 | sed -n 's/.*Depends: //p')
  libraries=$(grep -e '-dev$' "$1/tools/packages/build.txt" | private xargs apt-cache depends |
    sed -n '/-dev$/d; s/^ *Depends: lib/lib/p' | sort -u | xargs)
  apt-config dump | sed -n '/^Acquire::\(http\|Check\)/p' >scratch/apt.conf
  # shellcheck disable=SC2016 # mmdebstrap passes the root to each hook
  private apt-get download "$kernel" && dpkg -x "$kernel"_*.deb scratch/kernel && rm ./*.deb &&
    cp scratch/kernel/boot/vmlinuz-* vmlinuz &&
    unshare --mount mmdebstrap --variant=minbase --aptopt="$PWD/scratch/apt.conf" \
      --customize-hook='tar -cf base.tar -C "$1" --one-file-system --exclude="*.deb" .' \
      --customize-hook="chroot \"\$1\" apt-get install -y --no-install-recommends \
        adduser dbus iproute2 kmod procps systemd-sysv $libraries" \
      --customize-hook='cp -a $(find scratch/kernel -path "*/lib/modules") "$1/usr/lib"' \
      --customize-hook='chroot "$1" depmod "$(ls "$1/usr/lib/modules")"' \
      "$release" scratch/root "$mirror" &&
    mkfs.ext4 -q -d scratch/root root.ext4 2G
}

# Unpacks the arm64 libraries of build.txt with all their dependencies. Installing them could
# upgrade the native libraries. CMake's description of Cap'n Proto also requires its programs.
fetch_arm64() { # CHECKOUT
  libraries=$(grep -e '-dev$' -e '^libjs-' -e '^capnproto$' "$1/tools/packages/build.txt")
  set -- -o APT::Architecture=arm64 -o APT::Architectures=arm64 -o Dir::State::status=/dev/null
  # shellcheck disable=SC2086 # one argument for each package
  private apt-get "$@" update &&
    private apt-get "$@" install -y --download-only --no-install-recommends $libraries &&
    unpack_archives || return
  [ -e lib ] || ln -s usr/lib lib
  # An absolute link would name a file of the host.
  find . -lname '/*' | while read -r link; do ln -sfnr ".$(readlink "$link")" "$link" || exit; done
}

unavailable() { echo "cannot download $1, so the tests that need it will be skipped; see $log"; }

if command -v dpkg-query >/dev/null && command -v apt-get >/dev/null; then
  # shellcheck disable=SC2046 # one argument for each package
  install_packages $(missing "$@")
elif ! [ -x build/capstan ]; then
  echo "This system has no apt-get. Install the equivalents of the packages in tools/packages/."
fi

for list; do
  case $list in
    test)
      install_npm_modules tests/app/npm build/npm || unavailable 'an npm module'
      [ -e /usr/bin/etcd ] || unpack build/etcd etcd-server etcd || unavailable etcd
      [ -e /usr/sbin/nginx ] || unpack build/nginx nginx nginx || unavailable nginx
      # Debian 13 ships promtool in a package of its own.
      unpack build/prometheus prometheus promtool || unpack build/prometheus promtool promtool ||
        unavailable promtool
      unpack build/redis-exporter prometheus-redis-exporter prometheus-redis-exporter ||
        unavailable prometheus-redis-exporter
      ;;
    apps)
      install_npm_modules tests/apps/redis build/redis-apps || unavailable 'the Redis libraries'
      download build/etcd35 fetch_etcd trixie || unavailable 'etcd 3.5 from Debian 13'
      download build/patroni fetch_patroni || unavailable 'Patroni and PostgreSQL'
      download build/proxies fetch_with_dependencies nutcracker haproxy ||
        unavailable 'twemproxy and HAProxy'
      download build/rspamd fetch_with_dependencies rspamd || unavailable Rspamd
      download build/mediawiki fetch_mediawiki || unavailable MediaWiki
      download build/sidekiq fetch_sidekiq || unavailable 'Sidekiq 7 from Debian 13'
      if command -v micromamba >/dev/null; then
        download build/kubernetes fetch_conda_program kubernetes-server=1.34 kube-apiserver ||
          unavailable kube-apiserver
        download build/gitea fetch_conda_program gitea=1.25 gitea || unavailable Gitea
      elif ! [ -e build/kubernetes ] || ! [ -e build/gitea ]; then
        echo "The Kubernetes and Gitea tests need micromamba, which is not on PATH."
        echo "micromamba is a single program. Follow \"Micromamba Installation\" in the Mamba"
        echo "manual, or unpack bin/micromamba from conda-forge's package of that name."
      fi
      ;;
    machines)
      # The suites give the reason for their skip.
      [ "$(id -u) $(uname -m)" = '0 x86_64' ] || continue
      download build/machines fetch_machines "$PWD" || unavailable 'a Debian guest'
      ;;
    archive)
      download build/cxx-runtime fetch_cxx_runtime 15.3.0 ||
        echo "cannot download the archive's C++ runtime, which needs micromamba on PATH; see $log"
      ;;
    roots)
      [ "$(id -u) $(uname -m)" = '0 x86_64' ] || continue
      download build/roots/debian12 fetch_debian_root bookworm || unavailable 'Debian 12'
      download build/roots/debian13 fetch_debian_root trixie || unavailable 'Debian 13'
      download build/roots/glibc2.34 fetch_glibc_root 2.34 || unavailable 'glibc 2.34'
      ;;
    arm64)
      download build/arm64-root fetch_arm64 "$PWD" || unavailable 'the arm64 libraries'
      ;;
    bench)
      download build/peers/etcd fetch_etcd sid || download build/peers/etcd fetch_etcd trixie ||
        echo "cannot download etcd, so the benchmarks will look on PATH; see $log"
      for server in redis-server valkey-server; do
        download "build/peers/$server" fetch_conda "$server" ||
          echo "cannot download $server with micromamba, so the benchmarks will look on PATH"
      done
      ;;
    lint)
      install_npm_modules tools/lint build/lint || { echo "npm ci failed; see $log" && exit 2; }
      ;;
  esac
done
