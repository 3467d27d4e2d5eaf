"""Registers, selects and runs test cases, and prints the counts for tools/suite_result.py."""

import argparse
import functools
import itertools
import os
import signal
import sys
import time
import traceback
from concurrent.futures import ThreadPoolExecutor

options = argparse.Namespace(keep=False)  # main() adds the command line
_cases = []


class Skip(Exception):
    """Skips the current case. The text gives the reason."""


def case(*axes, sample=lambda *_: True):
    """Registers a function once per combination of `axes`, under the name FUNCTION/VALUE/VALUE.

    A combination that `sample` rejects runs only with --all or when it is selected by name.
    """
    def register(function):
        for values in itertools.product(*axes):
            name = "/".join(getattr(part, "__name__", str(part)) for part in (function, *values))
            _cases.append((name, functools.partial(function, *values), sample(*values)))
        return function

    if len(axes) == 1 and callable(axes[0]):  # @case without parentheses
        return case()(axes[0])
    return register


def _run(name, function):
    start = time.monotonic()
    try:
        function()
        result, detail = "ok", ""
    except Skip as reason:
        result, detail = "skip", f"SKIPPED: {reason}\n"
    except Exception:
        result, detail = "FAIL", traceback.format_exc()
    print(f"{result:4} {name} ({time.monotonic() - start:.1f} s)\n{detail}", end="", flush=True)
    return result


def main(jobs=1):
    """Runs the selected cases, `jobs` at a time, and exits."""
    parser = argparse.ArgumentParser(description=sys.modules["__main__"].__doc__)
    parser.add_argument("program", type=os.path.abspath, help="the capstan executable")
    parser.add_argument("names", nargs="*", help="run the cases whose name contains one of these")
    parser.add_argument("--all", action="store_true", help="run all cases instead of the sample")
    parser.add_argument("--list", action="store_true", help="print the selected cases")
    parser.add_argument("--keep", action="store_true", help="keep the files of failed cases")
    parser.add_argument("--jobs", type=int, default=jobs, help="cases to run at the same time")
    parser.parse_intermixed_args(namespace=options)

    selected = {name: function for name, function, in_sample in _cases
                if any(part in name for part in options.names)
                or (not options.names and (in_sample or options.all))}
    if not selected:
        parser.error(f"no case matches {options.names}; see --all --list")
    if options.list:
        print("\n".join(selected))
        sys.exit(0)

    signal.signal(signal.SIGTERM, signal.default_int_handler)  # lets the clusters clean up
    with ThreadPoolExecutor(options.jobs) as pool:
        results = list((pool.map if options.jobs > 1 else map)(_run, selected, selected.values()))
    passed, failed, skipped = map(results.count, ("ok", "FAIL", "skip"))
    print(f"{passed} passed, {failed} failed, {skipped} skipped")
    sys.exit(1 if failed else 0)
