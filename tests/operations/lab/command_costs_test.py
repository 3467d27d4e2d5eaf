"""bench/command_costs.py has a case for every data command, and each case does real work."""

import importlib
import json
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from cases import Skip, options
from cluster import MODES, assert_equal, case, cluster_case, main

BENCH = Path(__file__).resolve().parents[3] / "bench"
sys.path.append(str(BENCH))
command_cases, meter, servers = map(importlib.import_module,
                                    ["command_cases", "command_meter", "servers"])
NOTHING = ["0", "-1", "-2", "none", b"", []]
REPLACING = ["hset <hash> <old> <value>", "zadd <zset> 7.5 <old>"]  # these count new elements
CONDITIONAL = {"setnx", "msetnx", "renamenx", "hsetnx", "lpushx", "rpushx"}


@cluster_case(MODES, size=1, flags=["--durability=none"])
def every_data_command_has_an_effective_case(cluster, mode):
    port = cluster.nodes[0].port
    client = servers.Client(port)
    if mode == "ap":
        meter.allow_ap_scripts(options.program, port)
    commands = command_cases.data_commands(client)
    cases = command_cases.cases_of(commands, [command_cases.Size("small", 16, 32, 1, 2, 16)])
    assert {"get", "scan", "blpop", "eval", "xadd"} < {each.command for each in cases}
    existing = set()
    for each in cases:
        keys = set() if each.table == command_cases.GLOBAL else existing
        if not meter.prepare(client, mode, each, keys):
            assert each.command in CONDITIONAL or {"stream", "pending"} & {*each.types()}, each.form
            continue
        for reply in meter.call_all(client, each.requests()):
            assert not isinstance(reply, servers.Refused), (each.form, reply)
            assert (reply in NOTHING) == (each.form in REPLACING), (each.form, reply)


@case
def a_command_without_a_form_is_an_error():
    try:
        command_cases.cases_of({"get": False, "new.command": True})
    except ValueError as error:
        assert str(error).endswith("no form for new.command"), error
    else:
        raise AssertionError("the command was accepted")


@case(MODES, sample=lambda _: False)
def callgrind_counts_rows_and_background_work(mode):
    if not shutil.which("valgrind"):
        raise Skip("Valgrind is not installed")
    with tempfile.NamedTemporaryFile() as file:
        subprocess.run([sys.executable, "-B", BENCH / "command_costs.py", options.program,
                        "--commands", "strlen", "setex", "--sizes=small", f"--servers={mode}",
                        f"--json={file.name}"], check=True)
        write, read = (row[mode] for row in json.load(file))
    assert read["lookups"] >= 1 and read["instructions"] > 500, read
    assert_equal((read["writes"], read["wal_bytes"]), (0, 0))
    assert write["writes"] >= 2 and write["wal_bytes"] > 16, write  # the value and its expiry
    assert write["instructions"] > write["foreground"], write


main()
