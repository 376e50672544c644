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
from ..sequence import CHECK, Recording, Step
from ..state import Model, Network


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

    def test_an_address_that_may_be_reserved_for_a_stopped_node_is_not_requested(self):
        model = Model(networks={'na': Network('na', 1, (4,), internal=False)})
        network = model.networks['na']
        advance(model, Step('attach-reused-address', {
            'container': 'c1', 'node': 3, 'network': 'na', 'services': [], 'weight': 1, 'alias': None, 'host': 201, 'own_mac': False}))
        advance(model, Step('detach', {'container': 'c1', 'network': 'na'}))
        advance(model, Step('daemon-outage', {'node': 2, 'how': 'kill'}))
        self.assertTrue(model.host_is_free(network, 201))
        advance(model, Step('daemon-outage', {'node': 3, 'how': 'kill'}))
        self.assertEqual((True, False), (model.host_is_free(network, 200), model.host_is_free(network, 201)))

    def test_a_recording_is_read_back_unchanged(self):
        recording = Recording('vips', ['vips'], ['docker'], steps_of(4))
        with tempfile.NamedTemporaryFile() as file:
            recording.save(file.name)
            self.assertEqual(recording, Recording.load(file.name))

    def test_names_in_the_catalog_are_unambiguous(self):
        self.assertFalse(set(OPERATIONS) & set(CHECKS))
