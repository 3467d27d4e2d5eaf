"""The manual's links and references resolve, and its prose wraps at 100 columns."""

import re
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PAGES = sorted([*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md"), *ROOT.glob("tests/ap/**/*.md")])


def prose(page):
    return re.sub(r"^ *```.*?^ *```", "", page.read_text(), flags=re.MULTILINE | re.DOTALL)


def anchors(page):
    headings = re.findall(r"^#+ (.*)", prose(page), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


class ManualTest(unittest.TestCase):
    maxDiff = None

    def test_links_resolve(self):
        links = [(page, link) for page in PAGES
                 for link in re.findall(r"\]\((?!https?:)([^) ]+)\)", prose(page))]
        self.assertGreater(len(links), 50)
        broken = []
        for page, link in links:
            path, _, anchor = link.partition("#")
            target = page.parent / path if path else page
            if not target.exists() or (anchor and anchor not in anchors(target)):
                broken.append(f"{page.name}: {link}")
        self.assertEqual(broken, [])

    def test_readme_lists_every_page(self):
        readme = (ROOT / "README.md").read_text()
        self.assertEqual([page.name for page in ROOT.glob("docs/*.md")
                          if f"(docs/{page.name})" not in readme], [])

    def test_source_files_name_existing_pages(self):
        sources = [path for folder in ROOT.iterdir() if not folder.name.startswith(("build", "."))
                   for path in folder.glob("**/*")
                   if path.suffix in (".h", ".cc", ".sh", ".js")]
        self.assertEqual([f"{source.name}: {name}" for source in sources
                          for name in re.findall(r"\bdocs/[\w.-]*\w", source.read_text())
                          if not (ROOT / name).exists()], [])

    def test_prose_is_wrapped(self):
        self.assertEqual([f"{page.name}: {line}" for page in PAGES
                          for line in prose(page).splitlines()
                          if len(line) > 100 and not line.startswith(("|", "    "))], [])


if __name__ == "__main__":
    unittest.main()
