#!/usr/bin/python3 -B
"""Runs a script of a subject directory, with the modules of support/ on its path.

    tests/operations/run.py tests/operations/redis/lists_test.py build/capstan --list
"""

import runpy
import sys
from pathlib import Path

if len(sys.argv) < 2 or not Path(sys.argv[1]).is_file():
    sys.exit(__doc__)
del sys.argv[0]
sys.path[:1] = [str(Path(sys.argv[0]).resolve().parent),
                str(Path(__file__).resolve().with_name("support"))]
runpy.run_path(sys.argv[0], run_name="__main__")
