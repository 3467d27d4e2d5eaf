"""Checks how bench/figures.py renders saved results into a copy of the documents."""

import importlib
import json
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "bench"))
figures = importlib.import_module("figures")
headline = importlib.import_module("headline")
tables = importlib.import_module("tables")
DOCUMENTS = [figures.PAGE, figures.README, figures.CHART]


def system(name, protocol, thousands, limited=False):
    return {"name": name, "protocol": protocol,
            "peak": {"generator_limited": limited,
                     "runs": [{"per_second": 1000 * x} for x in thousands]},
            "sweep": [{"runs": [{"p50_ms": 0.5, "p99_ms": 2}]}]}


RECORD = {"versions": ["Capstan 9.9", "etcd 8.8"], "machine": "7 cores", "results": {
    "chart": "<svg/>",
    "systems": [system("CP", "grpc", [40, 60, 50]), system("AP", "grpc", [55, 70, 80]),
                system("etcd", "grpc", [10, 10, 25]), system("AP (RESP)", "resp", [90, 100, 110]),
                system("Redis", "resp", [100, 200, 110], limited=True)]}}


class Formatting(unittest.TestCase):
    def test_overlap_depends_on_the_samples_and_not_on_their_ratios(self):
        self.assertEqual(tables.ratio([2, 4], [1, 2]), "2.00 (2.00-2.00)†")
        self.assertEqual(tables.ratio([3, 4], [1, 2]), "2.50 (2.00-3.00)")
        self.assertEqual(tables.ratio([1, 2], [4, 4]), "0.38 (0.25-0.50)")

    def test_missing_repeated_or_reversed_markers_are_errors(self):
        begin, end = "<!-- a -->\n", "<!-- /a -->\n"
        for text in "", begin, end, end + begin, 2 * (begin + end):
            self.assertRaises(ValueError, figures.replace_block, text, "a", "new")

    def test_every_table_of_the_page_belongs_to_a_section(self):
        text = (ROOT / figures.PAGE).read_text()
        names = figures.sections("", False)
        self.assertCountEqual(re.findall(r"<!-- /(\S+) -->", text), names)
        for name in names:
            text = figures.replace_block(text, name, "")
        self.assertNotIn("\n|", text)

    def test_the_readme_repeats_the_figures_of_the_page(self):
        page, readme = ((ROOT / path).read_text() for path in (figures.PAGE, figures.README))
        self.assertEqual(figures.replace_block(readme, "headline", headline.render(page)), readme)


class Command(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(ROOT / "bench", self.root / "bench")
        for directory in "docs", "build/figures/smoke":
            (self.root / directory).mkdir(parents=True)
        for path in DOCUMENTS:
            shutil.copy(ROOT / path, self.root / path)
        self.before = self.documents()

    def documents(self):
        return [(self.root / path).read_text() for path in DOCUMENTS]

    def save(self, name):
        (self.root / f"build/figures/{name}.json").write_text(json.dumps(RECORD))

    def render(self, *arguments):
        command = [sys.executable, self.root / "bench/figures.py", "--render", *arguments]
        return subprocess.run(command, capture_output=True).returncode

    def test_a_section_changes_only_its_blocks_and_the_chart(self):
        self.save("throughput")
        self.assertEqual(self.render(), 0)
        *pages, chart = self.documents()
        self.assertEqual(chart, "<svg/>")
        page, readme = pages
        self.assertIn("| etcd | 10.0 (10.0-25.0) | CP: 4.00 (2.00-6.00) | 0.50 |", page)
        self.assertIn("| Redis | 110 (100-200)‡ | AP: 0.90 (0.50-1.00)†‡ |", page)
        self.assertIn("ranges of CP and AP overlap", page)
        self.assertIn("Capstan 9.9, etcd 8.8; 7 cores", page)
        self.assertIn("| Peak writes, thousand/s | 50.0 | 70.0 |", readme)
        self.assertIn("| Peak writes / etcd | 4.00 | - |", readme)
        self.assertIn("| Peak writes / Redis | - | - |", readme)  # the generator limited it
        self.assertRegex(readme, r"Capstan 9\.9, .*etcd 8\.8.*7 cores")
        for name, old, new in zip(("throughput", "headline"), self.before, pages):
            self.assertEqual(*(re.split(f"<!-- /?{name} -->", x)[::2] for x in (old, new)))
        self.assertEqual(self.render(), 0)
        self.assertEqual(self.documents(), [*pages, chart])

    def test_smoke_results_never_reach_the_documents(self):
        self.save("smoke/throughput")
        self.assertEqual(self.render("--smoke"), 0)
        self.assertEqual(self.render(), 2)
        self.assertEqual(self.documents(), self.before)

    def test_a_failed_section_does_not_stop_the_next(self):
        self.save("throughput")
        self.assertEqual(self.render("levels", "throughput"), 1)
        self.assertEqual(self.documents()[-1], "<svg/>")


if __name__ == "__main__":
    unittest.main()
