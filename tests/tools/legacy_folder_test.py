"""The server reaches the rules of cluster versions 1 to 4 through one header."""

import re
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SERVER = ("ap", "cli", "core", "cp", "crdt", "datatypes", "engine", "lab", "net", "node")
INCLUDE = re.compile(r'^#include "(ap/legacy/[^"]+)"', re.MULTILINE)


def included_from(folders):
    return {header for folder in folders for path in (ROOT / folder).rglob("*.[ch]*")
            if ROOT / "ap/legacy" not in path.parents
            for header in INCLUDE.findall(path.read_text())}


class LegacyFolderTest(unittest.TestCase):
    def test_the_server_includes_only_the_interface(self):
        self.assertEqual(included_from(SERVER), {"ap/legacy/legacy.h"})

    def test_the_rules_of_a_key_include_nothing_of_it(self):
        self.assertEqual(included_from(("crdt", "ap/key")), set())


if __name__ == "__main__":
    unittest.main()
