"""The test of proportions accepts a random balancer and rejects one that ignores weights."""
import random
import unittest
from collections import Counter

from ..checks.routing import WEIGHT_SAMPLES, proportional

POOLS = ({'a': 1, 'b': 4}, {'a': 1, 'b': 4, 'c': 4}, {'a': 4, 'b': 1, 'c': 1, 'd': 1, 'e': 1})


class WeightTests(unittest.TestCase):
    def test_a_random_choice_by_weight_rarely_fails(self):
        rng = random.Random(1)
        for weights in POOLS:
            samples = (Counter(rng.choices(list(weights), list(weights.values()), k=WEIGHT_SAMPLES)) for _ in range(1000))
            self.assertLess(sum(not proportional(counts, weights) for counts in samples), 10)

    def test_equal_shares_for_unequal_weights_fail(self):
        for weights in POOLS:
            self.assertFalse(proportional(dict.fromkeys(weights, WEIGHT_SAMPLES // len(weights)), weights))
