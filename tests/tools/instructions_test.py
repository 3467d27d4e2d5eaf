"""Checks how bench/instructions.py reads a profile and detects a regression."""

import importlib
import sys
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "bench"))
instructions = importlib.import_module("instructions")
Cost = instructions.Cost

PROFILE = """fn=serve
cfn=operator new(unsigned long)
calls=3 0
cfn=malloc'2
calls=2 0
cfn=memcpy
calls=9 0
fn=operator new(unsigned long)
cfn=malloc
calls=3 0
totals: 1234
"""


class Instructions(unittest.TestCase):
    def test_a_nested_allocator_call_counts_once(self):
        self.assertEqual(instructions.read_profile(PROFILE), Cost(1234, 5))

    def test_a_row_operation_counts_where_it_enters_the_table(self):
        events = instructions.callgrind.count_events("""fn=(anonymous namespace)::serve()
cfn=capstan::Table::get[abi:cxx11](capstan::Space) const
calls=3 0
cfn=capstan::Table::erase(capstan::Space)'2
calls=4 0
cfn=operator new[](unsigned long)
calls=5 0
fn=capstan::Table::get[abi:cxx11](capstan::Space) const
cfn=capstan::Table::find_cached(capstan::Space) const
calls=3 0
totals: 9
""")
        self.assertEqual(events, {"instructions": 9, "lookups": 3, "writes": 4, "allocations": 5})

    def test_a_truncated_profile_is_an_error(self):
        self.assertRaises(ValueError, instructions.read_profile, PROFILE.split("totals")[0])

    def test_either_count_may_rise_by_a_tenth(self):
        recorded = Cost(1000, 10)
        self.assertFalse(instructions.has_regressed(Cost(1100, 11), recorded))
        self.assertTrue(instructions.has_regressed(Cost(1101, 1), recorded))
        self.assertTrue(instructions.has_regressed(Cost(1, 11.1), recorded))


if __name__ == "__main__":
    unittest.main()
