"""The Debian package behaves under systemd as docs/install.md and docs/upgrade.md describe.

One guest runs all steps, because a boot is slow. PROGRAM and the program of the previous release
must be in their build directories.
"""

import time
from pathlib import Path

from host import downloaded, make_package, run, scratch_directory
import old_release
from cluster import (DEFAULT_CP, NEWEST_VERSION, Cluster, Refused, Skip, assert_equal, case,
                     eventually_equal, main, options, wait_until)
from guest import ExternalCluster, boot
from model import Model

OLD = old_release.RELEASES[-1]
CONFIG = "/etc/capstan/server.toml"
STATE = "/var/lib/capstan"
BOOT_LINK = "/etc/systemd/system/multi-user.target.wants/capstan.service"


class Service:
    """capstan.service in a guest, and the model of its data."""

    def __init__(self, guest, cluster):
        self.guest, self.cluster = guest, cluster
        self.node, = cluster.nodes
        self.model = Model(OLD.cluster_version)

    def apt(self, arguments):
        """Accepts the default answer to each question."""
        return self.guest.run("apt-get --yes -o Dpkg::Use-Pty=false "
                              f"-o Dpkg::Options::=--force-confdef {arguments}")

    def systemctl(self, verb, check=True):
        return self.guest.run(f"systemctl {verb} capstan", check)

    def properties(self, *names):
        lines = self.systemctl(f"show --property={','.join(names)}").splitlines()
        return dict(line.split("=", 1) for line in lines)

    def expect(self, **properties):
        assert_equal(self.properties(*properties), properties)

    def process_id(self):
        process_id = self.properties("MainPID")["MainPID"]
        assert process_id != "0", "the service has no process"
        return process_id

    def journal(self):
        return self.guest.run("journalctl --unit=capstan --output=cat")

    def configure(self, name, value=None):
        """Replaces a setting with a TOML value, or deletes it."""
        self.guest.run(f"sed -i '/^{name} =/d' {CONFIG}")
        if value is not None:
            self.guest.run(f"echo '{name} = {value}' >>{CONFIG}")

    def exists(self, path):
        """A dangling link exists too."""
        return self.guest.run(f"ls -d {path}", check=False) == path

    def versions(self):
        status = self.node.status()
        return status["version"], status["cluster_version"]

    def verify(self):
        self.cluster.wait_ready()
        self.model.verify(self.cluster)


def wait_for_systemd(guest):
    wait_until(lambda: guest.run("test -S /run/dbus/system_bus_socket; "
                                 "systemctl is-system-running --wait || true; "
                                 "systemctl is-active multi-user.target"), "systemd to start")


def install_old_release(service):
    service.apt("install /mnt/old.deb")
    service.expect(ActiveState="inactive", UnitFileState="disabled")
    service.configure("listen", f'"0.0.0.0:{service.node.port}"')
    # An emulated node can miss the default election timeout.
    service.configure("heartbeat-interval", 500)
    service.configure("election-timeout", 5000)
    service.systemctl("enable --now")
    service.cluster.wait_ready()
    eventually_equal(service.versions, (OLD.name, OLD.cluster_version))
    service.model.populate(service.cluster)


def upgrade(service):
    process_id, config = service.process_id(), service.guest.run(f"cat {CONFIG}")
    assert "Capstan was not restarted" in service.apt("install /mnt/new.deb")
    service.expect(MainPID=process_id, UnitFileState="enabled", NeedDaemonReload="no")
    assert_equal(service.guest.run(f"cat {CONFIG}"), config)
    service.model.write(service.node)

    service.systemctl("restart")
    version = run(options.program, "--version").split()[1]
    eventually_equal(service.versions, (version, NEWEST_VERSION))
    service.verify()


def restrictions_apply(service):
    guest, process_id = service.guest, service.process_id()
    assert_equal(guest.run(f"ps -o user= {process_id}"), "capstan")
    assert_equal(guest.run(f"stat --format='%U %a' {STATE}/data"), "capstan 700")
    status = guest.run(f"cat /proc/{process_id}/status").splitlines()
    assert {"Seccomp:\t2", "NoNewPrivs:\t1", f"CapBnd:\t{0:016}"} <= set(status), status
    guest.run("touch /home/file /srv/file")
    assert_equal(guest.run(f"ls /proc/{process_id}/root/home"), "")
    assert "Read-only" in guest.run(f"touch /proc/{process_id}/root/srv/file", check=False)


def reload(service):
    process_id = service.process_id()
    service.configure("log-level", '"debug"')
    service.systemctl("reload")
    wait_until(lambda: "applied: log-level" in service.journal(), "the reload")
    service.expect(MainPID=process_id)
    service.configure("log-level")


def script(service):
    source = "return redis.call('SET', KEYS[1], cjson.encode({6 * ARGV[1]}))"
    service.node.redis("EVAL", source, 1, "answer", 7)
    service.model.strings["answer"] = "[42]"
    service.model.verify_now(service.node)


def password(service):
    node = service.node
    service.cluster.enable_auth()
    assert "WRONGPASS" in str(node.redis("AUTH", "root", "wrong", login=False, check=False))
    node.api("auth_disable")  # password hashing is slow under emulation
    service.cluster.login = None
    node.api("user_delete", user="root")


def backup(service):
    file = service.cluster.directory / "backup"
    service.node.cli("backup", file)
    with Cluster.of(DEFAULT_CP, size=1, start=False) as restored:
        restored.run("restore-backup", file, *restored.nodes[0].serve_flags())
        restored.start()
        service.model.verify(restored)


def restart_after_kill(service):
    service.model.write(service.node)
    service.guest.run(f"kill -9 {service.process_id()}")
    eventually_equal(lambda: service.properties("NRestarts", "ActiveState"),
                     {"NRestarts": "1", "ActiveState": "active"})
    service.verify()


def stop(service):
    service.systemctl("stop")
    service.expect(ActiveState="inactive", Result="success", ExecMainStatus="0")


def no_restart_with_invalid_configuration(service):
    service.configure("no-such-setting", 1)
    service.systemctl("start", check=False)
    # A unit that awaits a restart is `activating`.
    service.expect(ActiveState="failed", ExecMainStatus="2", NRestarts="0")
    assert "no-such-setting" in service.journal()
    service.configure("no-such-setting")


def start_at_boot(service):
    service.guest.reboot()
    wait_for_systemd(service.guest)
    service.verify()


def remove_and_purge(service):
    def remaining():
        return [path for path in paths if service.exists(path)]

    def checksums():
        return service.guest.run(f"find {STATE} -type f -exec cksum {{}} + | sort")

    backend = f"{STATE}/data/base.lmdb"
    paths = [backend, CONFIG, BOOT_LINK, "/usr/bin/capstan", f"/proc/{service.process_id()}"]
    assert_equal(remaining(), paths)
    service.apt("remove capstan")
    assert_equal(remaining(), [backend, CONFIG, BOOT_LINK])
    before = checksums()
    service.apt("purge capstan")
    assert_equal(remaining(), [backend])
    assert_equal(checksums(), before)
    assert_equal(service.guest.run(f"stat --format=%U {backend}"), "capstan")


STEPS = [install_old_release, upgrade, restrictions_apply, reload, script, password, backup,
         restart_after_kill, stop, no_restart_with_invalid_configuration, start_at_boot,
         remove_and_purge]


def uncompressed_package(program, directory):
    """Decompression is slow under emulation."""
    if not Path(program).with_name("CPackConfig.cmake").exists():
        raise Skip(f"{program} is not in its build directory")
    return make_package(program, directory, "-D", "CPACK_DEBIAN_COMPRESSION_TYPE=none")


@case
def installation_to_purge():
    downloaded("root.ext4")
    with scratch_directory() as directory, ExternalCluster.of(DEFAULT_CP, size=1) as cluster:
        files = {"old.deb": uncompressed_package(old_release.program(OLD), directory / "old"),
                 "new.deb": uncompressed_package(options.program, directory / "new")}
        with boot(files, [cluster.nodes[0].port], init="/sbin/init") as guest:
            wait_for_systemd(guest)
            service = Service(guest, cluster)
            for step in STEPS:
                start = time.monotonic()
                try:
                    step(service)
                except (AssertionError, Refused) as error:
                    lines = service.journal().splitlines()[-40:]
                    error.add_note("\n".join(["---- journal of the service", *lines]))
                    raise
                print(f"     {step.__name__} ({time.monotonic() - start:.1f} s)", flush=True)


if __name__ == "__main__":
    main()
