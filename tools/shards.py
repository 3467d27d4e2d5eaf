"""Divides the suites of a tier among several jobs by their declared durations."""

import argparse
import json
import subprocess
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Suite:
    name: str
    seconds: float
    labels: tuple[str, ...]


@dataclass(frozen=True)
class Shard:
    """Part `number` of `count`, counted from 1. Each suite is in exactly one part."""

    number: int
    count: int

    @staticmethod
    def parse(text: str) -> "Shard":
        number, _, count = text.partition("/")
        if not (number.isdecimal() and count.isdecimal() and 1 <= int(number) <= int(count)):
            raise argparse.ArgumentTypeError(f'"{text}" is not of the form 2/5')
        return Shard(int(number), int(count))

    def select(self, suites: list[Suite]) -> list[Suite]:
        parts: list[list[Suite]] = [[] for _ in range(self.count)]
        for suite in sorted(suites, key=lambda each: (-each.seconds, each.name)):
            min(parts, key=lambda part: sum(each.seconds for each in part)).append(suite)
        return parts[self.number - 1]


def list_suites(directory: Path, *ctest_arguments: str) -> list[Suite]:
    listing = subprocess.check_output(["ctest", *ctest_arguments, "--show-only=json-v1"],
                                      cwd=directory, text=True)
    suites = []
    for test in json.loads(listing[listing.index("{"):])["tests"]:
        values = {each["name"]: each["value"] for each in test["properties"]}
        if "FIXTURES_SETUP" not in values:  # CTest adds the build step by itself
            suites.append(Suite(test["name"], values["COST"], tuple(values["LABELS"])))
    return suites
