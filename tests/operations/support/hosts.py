"""Separate hosts for process tests, in network namespaces that have no route to the outside.

    with Network("cp") as network:
        n1, n2, n3 = network.found()
        n3.power_off()
        assert "n3" in n1.status()

Host nK has the address 10.0.0.K, its own hosts file and the service of the Debian package, which
tests/pages/machine runs. As on Debian, a host's own name resolves to 127.0.1.1. The paths
/etc/capstan and /var/lib/capstan stand for directories of that host. All processes of a host end
with the test.
"""

import contextlib
import ctypes
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from cluster import DEADLINE, Refused, Skip, options, wait_until

ROOT = Path(__file__).resolve().parents[3]
PATH = os.environ["PATH"] + ":/usr/sbin:/sbin"
NUMBERS = range(1, 10)
CONFIG = "/etc/capstan/server.toml"
DATA = "/var/lib/capstan/data"
TLS = {"cert-file": "/etc/capstan/node.pem", "key-file": "/etc/capstan/node.key",
       "peer-cert-file": "/etc/capstan/node.pem", "peer-key-file": "/etc/capstan/node.key",
       "peer-trusted-ca-file": "/etc/capstan/ca.pem"}


class Namespaces:
    """Network, mount and PID namespaces, which last until close() or the end of the test."""

    def __init__(self, parent=None):
        needs_user = os.getuid() != 0
        self._holder = subprocess.Popen(
            [*(parent.enter_user if parent else []), "unshare", "--net", "--mount", "--pid",
             "--fork", *(["--map-root-user"] if needs_user and not parent else []),
             "sh", "-c", "echo ready; cat; exit"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        if (line := self._holder.stdout.readline().strip()) != "ready":
            self.close()
            raise Refused(line)
        self.path = f"/proc/{self._holder.pid}/ns"
        user = [f"--user={self.path}/user", "--preserve-credentials"] if needs_user else []
        self.enter_user = ["nsenter", *user] if user else []
        self._enter = ["nsenter", *user, f"--net={self.path}/net", f"--mount={self.path}/mnt",
                       f"--pid={self.path}/pid_for_children"]

    def sh(self, script, check=True, env=None):
        """Returns the standard output and error of a shell script."""
        done = subprocess.run([*self._enter, "sh", "-c", script], env=env or {"PATH": PATH},
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, check=False,
                              stderr=subprocess.STDOUT, errors="replace", timeout=DEADLINE,
                              start_new_session=True)  # the scheduler shares CPU time by session
        if check and done.returncode != 0:
            raise Refused(f"exit code {done.returncode}: {done.stdout}")
        return done.stdout.rstrip()

    def close(self):
        self._holder.communicate()


def hardware_address(number):
    return f"02:00:00:00:00:{number:02x}"


class Host:
    def __init__(self, network, number):
        self.network, self.name, self.ip = network, f"n{number}", f"10.0.0.{number}"
        self.number = number
        self.home = network.directory / self.name
        self.settings = {}
        self._namespaces = network.cleanup.enter_context(
            contextlib.closing(Namespaces(network.switch)))
        self._install()
        network.switch.sh(
            f"ip link add name {self} up master bridge0 type veth peer name eth0 "
            f"address {hardware_address(number)} netns {self._namespaces.path}/net")
        # With permanent neighbours, a dead host causes no "no route to host", as behind a router.
        # The reply to a running peer can create an entry first.
        commands = ["link set lo up", "link set eth0 up", f"address add {self.ip}/24 dev eth0",
                    *(f"neighbour replace 10.0.0.{other} lladdr {hardware_address(other)} dev eth0"
                      for other in NUMBERS)]
        self.write("links", "\n".join(commands) + "\n")
        self.sh("ip -batch links && for file in hosts resolv.conf nsswitch.conf; do "
                "mount --bind $file /etc/$file || exit; done")

    def __repr__(self):
        return self.name

    def _install(self):
        self.write("usr/lib/systemd/system/capstan.service",
                   (ROOT / "deploy/capstan.service").read_text().replace("/usr/bin/", ""))
        self.write("resolv.conf", "nameserver 127.0.0.1\n")
        self.write("nsswitch.conf", "hosts: files dns\n")
        for empty in ("exported", "journal", CONFIG):
            self.write(empty, "")
        self.resolve(self.network.names)
        (self.home / "bin").mkdir()
        self.install_program(options.program)
        for tool in ("chown", "journalctl", "scp", "sudo", "systemctl"):
            (self.home / "bin" / tool).symlink_to(ROOT / "tests/pages/machine")

    def install_program(self, program):
        """Replaces the executable. A running node keeps the old one."""
        (self.home / "bin/capstan").unlink(missing_ok=True)
        (self.home / "bin/capstan").symlink_to(program)

    def enter_network(self):
        """Moves this thread, and those that it starts, to the host's network. This needs root."""
        with open(f"{self._namespaces.path}/net") as namespace:
            if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), 0) != 0:
                raise OSError(ctypes.get_errno(), f"cannot enter the network of {self}")

    @staticmethod
    def _relative(text):
        return re.sub(r"(?<!\w)/(?=(etc|var/lib)/capstan)", "", text)

    def write(self, path, text):
        file = self.home / self._relative(path)
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(self._relative(text))

    def sh(self, script, check=True):
        """Runs a script in the home directory. Exported variables last, as in one session."""
        env = {"HOME": str(self.home), "PATH": f"{self.home}/bin:{PATH}",
               "CAPSTAN_FREE_BYTES_MIN": "1MiB", "CAPSTAN_WAL_SEGMENT_BYTES": "1MiB"}
        return self._namespaces.sh(
            f"cd; . ./exported; trap 'export -p >~/exported' EXIT\n{self._relative(script)}",
            check, env)

    def resolve(self, names):
        """Replaces the hosts file. `names` holds pairs of a name and an address."""
        lines = [f"{'127.0.1.1' if name == self.name and self.network.debian else address} {name}\n"
                 for name, address in names]
        self.write("hosts", "127.0.0.1 localhost\n" + "".join(lines))

    def configure(self, changes=None, **more):
        """Writes the earlier settings and these changes. None omits a setting."""
        self.settings = ({"mode": self.network.mode, "name": self.name, "data-dir": DATA}
                         | self.network.settings | self.settings | (changes or {}) | more)
        self.write(CONFIG, "".join(f"{key} = {json.dumps(value)}\n"
                                   for key, value in self.settings.items() if value is not None))

    def start(self, changes=None, **more):
        self.configure(changes, **more)
        self.sh("systemctl enable --now capstan")

    def running(self):
        return self.sh("kill -0 $(cat pid)", check=False) == ""

    def stop(self):
        self.sh("systemctl stop capstan", check=False)

    def signal(self, name):
        self.sh(f"kill -{name} $(cat pid)")

    def wipe(self):
        self.stop()
        self.sh(f"rm -rf {DATA}")

    def power_off(self):
        """Drops all packets from and to this host."""
        self.network.switch.sh(f"ip link set {self} nomaster")

    def power_on(self):
        self.network.switch.sh(f"ip link set {self} master bridge0")

    def drop_packets_to(self, *hosts):
        """Silently drops the packets to exactly these hosts, by giving them an unused address."""
        self.sh(" && ".join(f"ip neighbour replace {host.ip} dev eth0 lladdr "
                            f"{hardware_address(0 if host in hosts else host.number)}"
                            for host in self.network.hosts.values()))

    def delay(self, seconds):
        """Delays each packet from and to this host."""
        self.power_off()
        self.network.switch.sh(
            f"ip link add name {self}-in up master bridge0 type veth peer name {self}-out && "
            f"ip link set {self}-out up && {sys.executable} -B "
            f"{Path(__file__).resolve().with_name('slow_link.py')} {self} {self}-out {seconds}")

    @contextlib.contextmanager
    def limited_to(self, rate):
        """Limits the link in each direction to a rate of `tc`, such as 1mbit."""
        ends = (self, "eth0"), (self.network.switch, self.name)
        for side, device in ends:
            side.sh(f"tc qdisc replace dev {device} root tbf rate {rate} burst 32kb latency 50ms")
        try:
            yield
        finally:
            for side, device in ends:
                side.sh(f"tc qdisc delete dev {device} root")

    def log(self):
        return (self.home / "journal").read_text(errors="replace")

    def url(self):
        return f"{'https' if self.settings.get('cert-file') else 'http'}://{self.ip}:2379"

    def http(self, path, seconds=10):
        return self.sh(f"curl -sSk -m {seconds} '{self.url()}{path}'", check=False)

    def ready(self):
        return self.http("/readyz") == "ok"

    def wait_ready(self):
        wait_for_text(lambda: self.http("/readyz"), "^ok$")

    def capstan(self, arguments, *endpoints, check=True):
        """Runs a client command on this host, against the given hosts or its own node."""
        urls = ",".join(host.url() for host in endpoints or [self])
        trust = "--cacert=/etc/capstan/ca.pem" if "https" in urls else ""
        return self.sh(f"capstan {arguments} --endpoints={urls} {trust}", check)

    def status(self, *endpoints):
        return self.capstan("status", *endpoints, check=False)


def wait_for_text(read, pattern, seconds=DEADLINE):
    """Returns the first result of read() in which the regular expression occurs."""
    def found():
        text = read()
        assert re.search(pattern, text), text
        return text
    return wait_until(found, repr(pattern), seconds)


class Network:
    """A context manager. `network[K]` is the host nK, which exists from its first use."""

    def __init__(self, mode, settings=None, debian=True):
        self.mode, self.debian = mode, debian
        # On a busy machine, the default timeout causes elections in the middle of a procedure.
        self.settings = {"election-timeout": 1000} | (settings or {})
        self.names = [(f"n{number}", f"10.0.0.{number}") for number in NUMBERS]
        self.hosts = {}

    def __enter__(self):
        with contextlib.ExitStack() as cleanup:
            self.directory = Path(tempfile.mkdtemp(prefix="capstan-hosts-"))
            if not options.keep:
                cleanup.callback(shutil.rmtree, self.directory, ignore_errors=True)
            try:
                self.switch = cleanup.enter_context(contextlib.closing(Namespaces()))
                self.switch.sh("ip link add name bridge0 up type bridge && ip link add type veth")
            except (OSError, Refused) as error:
                raise Skip(f"separate hosts need namespaces, bridges and veth: {error}") from error
            self.cleanup = cleanup.pop_all()
        return self

    def __exit__(self, _type, error, _traceback):
        for host in self.hosts.values() if error else []:
            lines = host.log().splitlines()[-15:]
            error.add_note("\n".join([f"---- server log of {host}", *lines]))
        self.cleanup.close()

    def __getitem__(self, number):
        if number not in self.hosts:
            self.hosts[number] = Host(self, number)
            for file in ("ca.pem", "node.pem", "node.key"):
                if (self.directory / file).exists():
                    shutil.copy(self.directory / file, self.hosts[number].home / "etc/capstan")
        return self.hosts[number]

    def issue(self, days=365, authority_days=3650, hosts=None):
        """Gives all hosts a new CA and certificate, or only `hosts`."""
        names = ",".join(f"DNS:{name},IP:{address}" for name, address in self.names)
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
        self.switch.sh(
            f"cd {self.directory} && "
            f"{request} -days {authority_days} -subj /CN=ca -keyout ca.key -out ca.pem && "
            f"{request} -days {days} -subj /CN=node -keyout node.key -out node.pem -CA ca.pem "
            f"-CAkey ca.key -addext subjectAltName={names}")
        for host in hosts or self.hosts.values():
            for file in ("ca.pem", "node.pem", "node.key"):
                shutil.copy(self.directory / file, host.home / "etc/capstan")

    def enable_tls(self, **keywords):
        self.issue(**keywords)
        self.settings |= TLS

    def enable_auth(self, *hosts):
        """Commands on these hosts log in as root:sesame from now on."""
        for command in ("user add root:sesame", "user grant root root", "auth enable"):
            wait_for_text(lambda: hosts[0].capstan(f"{command} --timeout=50s", check=False),
                          "added|already exists|has the role|enabled")
        for host in hosts:
            host.sh("export CAPSTAN_USER=root:sesame")
        self.wait_healthy(*hosts)

    def found(self, size=3, by_name=False, wait=True):
        """Starts a cluster on the first hosts, and returns them."""
        hosts = [self[number] for number in NUMBERS[:size]]
        for host in hosts:
            host.start(join=[f"{peer}={peer if by_name else peer.ip}" for peer in hosts])
        if wait:
            self.wait_healthy(*hosts)
        return hosts

    @staticmethod
    def wait_healthy(*hosts):
        """Waits until exactly these hosts form one cluster, and its status reports no problem."""
        for host in hosts:
            host.wait_ready()
        wait_for_text(lambda: hosts[0].status(*hosts),
                      rf"p  {len(hosts)} of {len(hosts)} [a-z0-9, ]+   converged"
                      r"(\ndefault .*|\n.* was removed.*)*$")
