"""Runs workloads on hosts made of network and mount namespaces, with no route to the outside."""
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

PATH = "/run/bin:/usr/sbin:/usr/bin:/sbin:/bin"
PROGRAM = "/run/bin/capstan"
MARKER = "DEPLOY_TEST_SANDBOX"
UNSHARE = ["unshare", "--map-root-user", "--net", "--mount-proc", "--pid", "--kill-child"]

# Gives the command its own /etc, a volume, a read-only root and a user without capabilities.
LAUNCH = """
home=$1 volume=$2 directory=$3 uid=$4
shift 4
mount --bind "$home/etc" /etc
mount -t tmpfs tmpfs /var/lib
mkdir -p "$volume" "$directory"
mount --bind "$home/volume" "$volume"
mount -o remount,bind,ro /var/lib
mount -o remount,bind,ro /
cd "$directory"
exec unshare --map-user="$uid" --map-group="$uid" "$@"
"""


def shell(script):
    subprocess.run(["sh", "-ec", script], check=True)


def enter(program):
    """Re-executes this script in private namespaces. Returns the reason if that is impossible."""
    os.environ["PATH"] = PATH
    if MARKER not in os.environ or os.getpid() != 1:
        for tool in ("unshare", "mount", "ip", "curl", "kill"):
            if not shutil.which(tool):
                return f"{tool} is not installed"
        trial = subprocess.run(UNSHARE + "ip link add type bridge".split(), capture_output=True)
        if trial.returncode != 0:
            return "network namespaces are unavailable: " + trial.stderr.decode().strip()
        os.environ[MARKER] = "1"
        os.execvp("unshare", UNSHARE + [sys.executable, "-B"] + sys.orig_argv[1:])
    shell(f"mount -n -t tmpfs -o size=4g tmpfs /run; mkdir /run/bin; touch {PROGRAM}")
    subprocess.run(["mount", "--bind", program, PROGRAM], check=True)
    shell("ip link add switch up type bridge")
    return None


class Host:
    """Runs one workload. Its volume survives restarts."""

    def __init__(self, workload):
        self.workload = workload
        self.home = Path(tempfile.mkdtemp(dir="/run"))
        self.namespace = self.home.name
        self.address = None
        self.process = None
        (self.home / "volume/lost+found").mkdir(parents=True)
        (self.home / "log").touch()
        for path, text in (workload.files | {"nsswitch.conf": "hosts: files\n"}).items():
            self.write(path, text)
        shutil.copy("/etc/ld.so.cache", self.home / "etc")
        self.resolve([])

    def write(self, path, text):
        file = self.home / "etc" / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)

    def resolve(self, hosts):
        """Makes the names of exactly these hosts resolvable."""
        self.write("hosts", "".join(f"{h.address} {h.workload.hostname}\n" for h in hosts))

    def start(self, address):
        name, work = self.namespace, self.workload
        self.address = address
        shell(f"""ip netns add {name}
                  ip link add {name} up master switch type veth peer name eth0 netns {name}
                  ip -n {name} address add {address}/24 dev eth0
                  ip -n {name} link set eth0 up
                  ip -n {name} link set lo up""")
        command = [PROGRAM if word == "/usr/bin/capstan" else word for word in work.command]
        with open(self.home / "log", "a") as log:
            self.process = self.spawn(
                ["sh", "-ec", LAUNCH, "sh", self.home, work.volume, work.directory, str(work.uid),
                 *command], log)

    def spawn(self, command, output):
        # `ip netns exec` also creates a mount namespace.
        return subprocess.Popen(
            ["ip", "netns", "exec", self.namespace, *command], text=True,
            env={"PATH": PATH} | self.workload.environment,
            stdin=subprocess.DEVNULL, stdout=output, stderr=output)

    def run(self, *command):
        """Returns the standard output of a command, or None if the command fails."""
        process = self.spawn(command, subprocess.PIPE)
        output, _ = process.communicate(timeout=30)
        return output if process.returncode == 0 else None

    def probe(self, kind):
        command = [word.format(address=self.address) for word in self.workload.probes[kind]]
        return self.run(*command) is not None

    def log(self):
        return (self.home / "log").read_text()

    def power_off(self):
        """Removes the link before the process, so that peers receive no FIN or RST."""
        shell(f"ip link delete {self.namespace}; ip netns delete {self.namespace}")
        self.process.kill()
        self.process.wait()
        self.process = None

    def close(self):
        if self.process:
            self.power_off()
        shutil.rmtree(self.home)
