"""The manual leads with tested examples, and describes only the current release."""

import re
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
MANUAL = {page.stem: page.read_text()
          for page in [ROOT / "README.md", ROOT / "SECURITY.md", *ROOT.glob("docs/*.md")]}

# Every other page is a guide or explains a concept.
REFERENCE_PAGES = {"SECURITY", "benchmarks", "combined-faults", "design-notes", "formats",
                   "glossary", "known-issues", "limits", "reference", "testing"}
LINES_BEFORE_EXAMPLE_MAX = 25

# The command reference is generated, and describes --max-cluster-version.
VERSION_PAGES = {"upgrade", "formats", "reference"}
VERSION = re.compile(r"cluster versions?(?: \d+)?|(?<![\w.])0\.\d+\.\d+(?!\.?\d)"
                     r"|(?:old|older|earlier|previous) releases?", re.IGNORECASE)


def version_mentions(text):
    """Ignores the caption of a measurement, which names the measured release."""
    text = re.sub(r"^\*Capstan \d.*\*$", "", text, flags=re.MULTILINE)
    return VERSION.findall(" ".join(text.split()))


class StructureTest(unittest.TestCase):
    maxDiff = None

    def test_only_upgrade_and_formats_name_versions(self):
        self.assertEqual([f"{name}: {mention}" for name, text in MANUAL.items()
                          if name not in VERSION_PAGES
                          for mention in version_mentions(text)], [])

    def test_versions_are_told_from_addresses_and_other_programs(self):
        self.assertEqual(version_mentions("Cluster\n  version 2 came with 0.2.0. An older release"),
                         ["Cluster version 2", "0.2.0", "older release"])
        self.assertEqual(version_mentions("0.0.0.0, 10.0.0.1, etcd 3.6.14\n*Capstan 0.3.0*"), [])

    def test_guides_start_with_an_example(self):
        self.assertEqual([name for name, text in MANUAL.items() if name not in REFERENCE_PAGES
                          and not any(line.startswith("```")
                                      for line in text.splitlines()[:LINES_BEFORE_EXAMPLE_MAX])],
                         [])

    def test_every_page_with_console_blocks_has_a_suite(self):
        suites = "".join(path.read_text() for path in ROOT.glob("tests/*.cmake"))
        tested = " ".join(re.findall(r"(?:foreach\(page |\(pages/)([a-z\s-]+)", suites)).split()
        tested += [earlier for name in tested  # check.mjs runs these first
                   for earlier in re.findall(r"(?m)^<!-- continues (\S+)\.md -->$",
                                             MANUAL.get(name, ""))]
        self.assertEqual([name for name, text in MANUAL.items()
                          if "```console" in text and name.lower() not in tested], [])

    def test_lua_operations_are_run_or_quoted_from_the_examples(self):
        examples = "".join(path.read_text() for path in ROOT.glob("examples/*.lua"))
        excerpts = [block for text in MANUAL.values()
                    for block in re.findall(r"```lua\n(?!-- \w+\.lua\n)(.*?)```", text, re.DOTALL)
                    if "operation(" in block]
        self.assertTrue(excerpts)
        self.assertEqual([block for block in excerpts if block not in examples], [])


if __name__ == "__main__":
    unittest.main()
