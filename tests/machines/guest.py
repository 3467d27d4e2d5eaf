"""A Debian guest under qemu's software emulation, and clusters whose nodes run in it."""

import contextlib
import select
import shlex
import shutil
import socket
import subprocess
import time
from pathlib import Path

from host import SLOW_DEADLINE, downloaded, make_file_system, scratch_directory
from cluster import HOST, Cluster, Exited, Node, Refused, wait_until


class Guest:
    """The shell on the second serial line of a guest."""

    def __init__(self, line, console):
        self._console = console
        line.settimeout(SLOW_DEADLINE)
        self._line, self._replies = line, line.makefile(errors="replace")

    def run(self, script, check=True):
        """Returns the output of a shell script, or raises Refused."""
        self._line.sendall(f"(set -e; {script}\n) </dev/null; echo \"#exit $?\"\n".encode())
        output, code = self._read_reply()
        if check and code != 0:
            raise Refused(f"`{script}` exited with code {code}: {output}")
        return output

    def console(self):
        return self._console.read_text(errors="replace")

    def wait_for_boot(self):
        def has_booted():
            if "Kernel panic" in self.console():
                raise Exited("the kernel of the guest has panicked")
            return select.select([self._line], [], [], 0)[0]

        wait_until(has_booted, "the guest to boot", SLOW_DEADLINE)
        self._read_reply()
        # The hardware clock has only whole seconds. The quickest reply gives the best estimate.
        lead = max(float(self.run("date +%s.%N")) - time.time() for _ in range(3))
        self.run(f"date --set='{-lead:+.3f} seconds'")

    def reboot(self):
        self._line.sendall(b"systemctl reboot\n")
        self.wait_for_boot()

    def _read_reply(self):
        output = ""
        for line in self._replies:
            text, is_last, code = line.partition("#exit ")
            output += text
            if is_last:
                return output.strip(), int(code)
        raise Exited(f"qemu has exited: {output}")


@contextlib.contextmanager
def boot(files, ports, init="sleep infinity", devices=()):
    """Yields a Guest, and kills it afterwards. The changes to its root disk are then discarded.

    `files` maps names in the guest's /mnt to files of the host. `ports` are forwarded from the
    host's loopback address. The guest cannot open connections to the outside.
    """
    kernel, root = downloaded("vmlinuz"), downloaded("root.ext4")
    ours, theirs = socket.socketpair()
    with scratch_directory() as directory, ours, theirs:
        (directory / "files").mkdir()
        for name, source in {"init.sh": Path(__file__).with_name("init.sh"), **files}.items():
            shutil.copy(source, directory / "files" / name)
        make_file_system(directory / "files.ext4", directory / "files", "1G")
        console = directory / "console"
        console.touch()
        forwards = "".join(f",hostfwd=tcp:{HOST}:{port}-:{port}" for port in ports)
        qemu = subprocess.Popen([
            "setpriv", "--pdeathsig=KILL", "qemu-system-x86_64", "-nodefaults", "-display", "none",
            "-machine", "q35",  # the interrupt routing of the default machine fails on a busy host
            "-accel", "tcg", "-cpu", "Nehalem", "-m", "2G", "-kernel", kernel, "-append",
            "root=/dev/nvme0n1 rootwait rw console=ttyS0 quiet no_timer_check "
            "mitigations=off cryptomgr.notests init=/bin/sh -- "
            '-c "mount -t devtmpfs dev /dev; until [ -e /dev/nvme0n2 ]; do sleep 1; done; '
            f'mount -t ext4 -r /dev/nvme0n2 /mnt && exec /mnt/init.sh {init}"',
            "-serial", f"file:{console}",
            "-chardev", f"socket,id=shell,fd={theirs.fileno()}", "-serial", "chardev:shell",
            # The kernel has a built-in NVMe driver, so it needs no initrd.
            "-drive", f"if=none,id=root,format=raw,snapshot=on,file={root}",
            "-drive", f"if=none,id=files,format=raw,file={directory}/files.ext4",
            "-device", "nvme,serial=1", "-device", "nvme-ns,drive=root,shared=off",
            "-device", "nvme-ns,drive=files,shared=off",
            "-netdev", f"user,id=net,restrict=on{forwards}",
            "-device", "virtio-net-pci,netdev=net,romfile=", *devices,
        ], stdin=subprocess.DEVNULL, pass_fds=[theirs.fileno()])
        theirs.close()
        guest = Guest(ours, console)
        try:
            guest.wait_for_boot()
            yield guest
        except Exception as error:
            lines = guest.console().splitlines()[-40:]
            error.add_note("\n".join(["---- console of the guest", *lines]))
            raise
        finally:
            qemu.kill()
            qemu.wait()


class ExternalNode(Node):
    """A server that is not a child process. The test starts it, and it ends with its machine."""

    running = True

    def kill(self):
        pass


class ExternalCluster(Cluster):
    def __init__(self, mode, placements, **keywords):
        super().__init__(mode, placements, start=False, **keywords)

    def make_node(self, index):
        return ExternalNode(self, f"n{index + 1}")

    def serve_in(self, guest):
        """Starts /mnt/capstan for each node, with its data under /srv."""
        for node in self.nodes:
            node.flags += [f"--listen=0.0.0.0:{node.port}", f"--data-dir=/srv/{node}"]
            guest.run(f"/mnt/capstan serve {shlex.join(node.serve_flags())} >/dev/console 2>&1 &")
