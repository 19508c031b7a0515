"""The checker accepts what is possible and nothing else."""
import math
import unittest

from linearizable import Call, is_linearizable


class CheckerTest(unittest.TestCase):
    def test_a_read_during_a_write_sees_either_value(self):
        self.assertTrue(is_linearizable([Call(0, 9, wrote=1), Call(1, 2, found=None), Call(3, 4, found=1)]))

    def test_reads_do_not_go_back(self):
        self.assertFalse(is_linearizable([Call(0, 9, wrote=1), Call(1, 2, found=1), Call(3, 4, found=None)]))

    def test_an_acknowledged_write_is_seen(self):
        self.assertFalse(is_linearizable([Call(0, 1, wrote=1), Call(2, 3, found=None)]))
        self.assertFalse(is_linearizable([Call(0, 1, wrote=1), Call(2, 3, not_found=1)]))

    def test_of_two_swaps_of_one_value_only_one_succeeds(self):
        self.assertFalse(is_linearizable([Call(0, 5, found=None, wrote=1), Call(0, 5, found=None, wrote=2)]))

    def test_a_write_without_an_answer_happens_late_or_never_but_not_twice(self):
        history = [Call(0, math.inf, wrote=1), Call(1, 2, wrote=2), Call(3, 4, found=2)]
        self.assertTrue(is_linearizable(history))
        history.append(Call(5, 6, found=1))
        self.assertTrue(is_linearizable(history))
        self.assertFalse(is_linearizable([*history, Call(7, 8, wrote=3), Call(9, 10, found=1)]))


if __name__ == "__main__":
    unittest.main()
