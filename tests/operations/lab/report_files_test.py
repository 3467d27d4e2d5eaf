"""`capstan compare` never overwrites the only copy of another experiment's report."""

import subprocess
import tempfile
from pathlib import Path

from cases import case, main, options


def compare(out, flags):
    """Returns the contents of all files in `out` after the run, by name."""
    subprocess.run([options.program, "compare", "--net=virtual", "--quick", "--keys=10",
                    f"--out={out}", *flags.split()], check=True, capture_output=True)
    return {path.name: path.read_bytes() for path in Path(out).iterdir()}


@case
def every_report_and_history_survives_later_experiments():
    with tempfile.TemporaryDirectory() as out:
        before = {}
        for flags in ("--rate=5 --history", "--rate=5 --type=counter",
                      "--rate=5 --type=counter --history", "--rate=6 --type=counter --history",
                      "--rate=7", "--rate=8", "--rate=5 --levels=cp --seeds=1",
                      "--rate=5 --levels=cp-local --seeds=1"):
            after = compare(out, flags)
            lost = [name for name, data in before.items() if data not in after.values()]
            assert not lost, (flags, lost)
            before = after


@case
def only_a_report_without_a_copy_is_copied():
    with tempfile.TemporaryDirectory() as out:
        first = compare(out, "--rate=5")
        for flags in ("", "--type=counter", "--type=set", "", "--type=set"):
            files = compare(out + "/", "--rate=5 " + flags)
        assert {Path(name).stem for name in files} == {
            "compare-7", "compare-7-earlier1", "compare-7-counter", "compare-7-set"}, list(files)
        assert files["compare-7-earlier1.html"] == first["compare-7.html"]


main()
