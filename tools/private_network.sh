#!/bin/sh
# Runs a command with a loopback interface of its own, so that parallel tests cannot take each
# other's ports. The command keeps the caller's user ID and privileges.
#
#   tools/private_network.sh COMMAND [ARGUMENT...]
set -eu
PATH=$PATH:/usr/sbin:/sbin

if [ "$(id -u)" = 0 ]; then
  exec unshare --net sh -c 'ip link set lo up && exec "$@"' sh "$@"
fi
exec unshare --net --map-current-user --keep-caps \
  sh -c 'ip link set lo up && exec setpriv --inh-caps=-all --ambient-caps=-all "$@"' sh "$@"
