"""What the soak takes for growth."""
import unittest

from growth import Growth


def growing(values, resource="memory, MiB"):
    growth = Growth()
    for value in values:
        growth.add("node 1", resource, value)
    return growth.growing()


class GrowthTest(unittest.TestCase):
    def test_a_leak_grows(self):
        self.assertEqual(growing(range(100, 190)), ["node 1: memory, MiB grew from 144 to 174"])

    def test_one_descriptor_for_each_fault_grows(self):
        self.assertTrue(growing(range(40, 70), "descriptors"))

    def test_a_cache_that_fills_during_the_warm_up_does_not(self):
        self.assertEqual(growing(min(10 * minute, 300) for minute in range(90)), [])

    def test_a_sawtooth_and_a_spike_do_not(self):
        self.assertEqual(growing([*(100 + 20 * (minute % 5) for minute in range(89)), 1000]), [])


if __name__ == "__main__":
    unittest.main()
