"""Runs commands in the minimal roots that `tools/packages.sh roots` writes."""

import contextlib
import shlex

from host import downloaded, run, scratch_directory

PATH = "/usr/sbin:/usr/bin:/sbin:/bin"

# The mounts exist only in the namespace of the command, so deleting the root cannot reach them.
# After a plain chroot, the kernel would refuse user namespaces. Moving the mount to / avoids that.
ENTER = """
root=$1 user=$2 shared=$3
shift 3
mount --bind "$root" "$root"
mount --rbind /dev "$root/dev"
mount --rbind /sys "$root/sys"
mount -t proc proc "$root/proc"
[ -z "$shared" ] || mount --bind -o X-mount.mkdir "$shared" "$root$shared"
cd "$root"
mount --no-mtab --move . /
exec chroot --userspec="$user:$user" --groups="$user" . "$@"
"""


class Root:
    def __init__(self, path):
        self.path = path

    def command(self, *words, user=0, shared="", unshare=()):
        """Returns the host's command line for a command that starts in / of the root.

        The host directory `shared` has the same path in the root. `unshare` has further flags for
        that program.
        """
        return ["unshare", "--mount", *unshare, "sh", "-ec", ENTER, "sh",
                *map(str, (self.path, user, shared, *words))]

    def write_launcher(self, path, program, **keywords):
        """Writes a script for the host that passes its arguments to a program of the root."""
        command = shlex.join(self.command(program, **keywords))
        path.write_text(f'#!/bin/sh\nPATH={PATH}\nexec {command} "$@"\n')
        path.chmod(0o755)
        return path


@contextlib.contextmanager
def unpacked(name):
    """Yields a new copy of a root, or skips the case."""
    archive = downloaded(f"{name}/root.tar", packages="roots")
    with scratch_directory() as directory:
        path = directory / "root"
        for mount_point in "dev", "proc", "sys", "tmp":
            (path / mount_point).mkdir(parents=True)
        run("tar", "--extract", "--file", archive, "--directory", path, "--exclude=./dev/*")
        for readable in path, *path.glob("lib64/"):
            readable.chmod(0o755)
        (path / "tmp").chmod(0o1777)
        yield Root(path)
