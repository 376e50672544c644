"""The reducer, with a simulated bug in place of a cluster."""
import unittest

from ..generator import advance, runnable
from ..reducer import Reducer
from ..sequence import CHECK
from ..state import Model
from .test_generator import steps_of


def fails_with_a_drained_backend(steps):
    model = Model()
    for count, step in enumerate(steps, 1):
        advance(model, step)
        if step == CHECK and any(endpoint.drained and endpoint.services for endpoint in model.endpoints.values()):
            return steps[:count]
    return None


class ReducerTests(unittest.TestCase):
    def setUp(self):
        self.attempts = []

    def attempt(self, steps):
        self.attempts.append(steps)
        return fails_with_a_drained_backend(steps)

    def test_no_step_of_the_result_can_be_removed(self):
        for seed in range(10):
            reduced = Reducer(steps_of(seed, 600), self.attempt, lambda: False).reduce()
            self.assertEqual(reduced, fails_with_a_drained_backend(reduced))
            self.assertLess(len(reduced), 12)
            for index in range(len(reduced) - 1):
                self.assertIsNone(fails_with_a_drained_backend(runnable(reduced[:index] + reduced[index + 1:])))

    def test_only_allowed_steps_are_run_and_no_sequence_twice(self):
        Reducer(steps_of(1, 600), self.attempt, lambda: False).reduce()
        self.assertTrue(all(steps == runnable(steps) for steps in self.attempts))
        self.assertEqual(len(self.attempts), len(set(map(str, self.attempts))))

    def test_the_time_limit_leaves_a_failing_sequence(self):
        reduced = Reducer(steps_of(1, 600), self.attempt, lambda: len(self.attempts) >= 3).reduce()
        self.assertEqual(3, len(self.attempts))
        self.assertIsNotNone(fails_with_a_drained_backend(reduced))

    def test_steps_that_never_fail_again_are_kept(self):
        self.assertEqual(steps_of(1, 30), Reducer(steps_of(1, 30), lambda steps: None, lambda: False).reduce())
