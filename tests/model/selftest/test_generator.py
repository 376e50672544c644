"""The generator depends on the seed alone, and generates only what the model allows."""
import itertools
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from ..catalog import CHECKS, LIFECYCLE, OPERATIONS
from ..generator import advance, generate, runnable, with_cleanup
from ..sequence import CHECK, Recording
from ..state import Model


def steps_of(seed, count=300, operations=tuple(OPERATIONS)):
    return list(with_cleanup(itertools.islice(generate(seed, operations), count)))


class GeneratorTests(unittest.TestCase):
    def test_a_seed_gives_the_same_steps_whatever_the_order_of_sets(self):
        script = 'from model.selftest.test_generator import steps_of; print(steps_of(7))'
        for hash_seed in ('1', '2'):
            output = subprocess.check_output([sys.executable, '-Bc', script], cwd=Path(__file__).parents[2], text=True,
                                             env=os.environ | {'PYTHONHASHSEED': hash_seed})
            self.assertEqual(str(steps_of(7)), output.strip())

    def test_seeds_differ(self):
        self.assertNotEqual(steps_of(1), steps_of(2))

    def test_every_operation_occurs(self):
        self.assertEqual(set(OPERATIONS) - set(LIFECYCLE), {step.operation for step in steps_of(1, 3000)})

    def test_a_disabled_operation_does_not_occur(self):
        self.assertNotIn('kill', {step.operation for step in steps_of(1, operations=set(OPERATIONS) - {'kill'})})

    def test_generation_ends_when_no_operation_is_possible(self):
        self.assertEqual([], steps_of(1, operations=['kill']))

    def test_every_generated_step_is_allowed(self):
        for seed in range(10):
            self.assertEqual(steps_of(seed), runnable(steps_of(seed)))

    def test_the_cleanup_removes_everything_and_ends_with_a_check(self):
        model, steps = Model(), steps_of(3)
        for step in steps:
            advance(model, step)
        self.assertEqual(({}, {}, {}, CHECK), (model.networks, model.services, model.endpoints, steps[-1]))

    def test_a_recording_is_read_back_unchanged(self):
        recording = Recording('vips', ['vips'], ['docker'], steps_of(4))
        with tempfile.NamedTemporaryFile() as file:
            recording.save(file.name)
            self.assertEqual(recording, Recording.load(file.name))

    def test_names_in_the_catalog_are_unambiguous(self):
        self.assertFalse(set(OPERATIONS) & set(CHECKS))
