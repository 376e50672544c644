"""The parts of a --lifecycle run that need no cluster: its steps, the comparison of registries, and the choice of repairs."""
import itertools
import unittest
from collections import Counter

from ..catalog import FLOATING, LIFECYCLE, NEED_DOCKER, NEED_THREE_MANAGERS, OPERATIONS
from ..generator import generate_lifecycle, runnable, until_enough, with_cleanup
from ..healing import Repair, printed_repairs
from ..registry import differing_copies
from ..reverting import wrong_objects


def registry_of(*networks, used=()):
    endpoints = [{'id': f'on-{name}', 'kind': 'container', 'name': f'on-{name}', 'address4': '10.77.1.3', 'networkId': name,
                  'furtherServices': []} for name in used]
    return {'revision': 7, 'networks': [{'id': name, 'name': name} for name in networks], 'endpoints': endpoints}


def repairs_of(error, gone=()):
    return list(printed_repairs(2, {'parts': [{'ok': False, 'lastError': error}]}, gone))


class LifecycleTests(unittest.TestCase):
    def test_every_operation_has_its_turn_and_is_allowed(self):
        for managers, off in ((1, NEED_THREE_MANAGERS), (3, set())):
            operations = set(OPERATIONS) - FLOATING - NEED_DOCKER - off
            steps = list(with_cleanup(itertools.islice(generate_lifecycle(1, operations, managers), 800), managers))
            counts = Counter(step.operation for step in steps)
            self.assertGreaterEqual(min(counts[name] for name in set(LIFECYCLE) - off), 5)
            self.assertEqual(steps, runnable(steps, managers))

    def test_a_join_is_the_same_repair_through_any_manager(self):
        first, second = (repairs_of(f'run: overlaynet join --token TOKEN 192.0.2.{node}')[0] for node in (1, 3))
        self.assertEqual(first.identity, second.identity)

    def test_a_soak_goes_on_until_it_has_its_counts(self):
        steps = until_enough(generate_lifecycle(1, ['backup'], 1), lambda: True, Counter(backup=5), lambda: False)
        self.assertEqual(5, sum(step.operation == 'backup' for step in steps))

    def test_generation_ends_when_no_operation_is_possible(self):
        self.assertEqual([], list(generate_lifecycle(1, ['restore'], 1)))

    def test_copies_are_compared_by_content_in_any_order(self):
        copies = {1: registry_of('na', 'nb'), 2: registry_of('nb', 'na'), 3: registry_of('na'), 4: {}}
        differing, missing = differing_copies(copies)
        self.assertIn('node1 and node3 differ', differing)
        self.assertIn('node4 has no copy', missing)

    def test_a_reverted_registry_has_what_was_saved_and_what_is_in_use(self):
        saved, before = registry_of('na'), registry_of('nb', 'nc', used=['nb'])
        for networks, errors in ((['na', 'nb'], 0), (['na'], 2), (['nb'], 1), (['na', 'nb', 'nc'], 1)):
            self.assertEqual(errors, len(list(wrong_objects(saved, before, registry_of(*networks, used=['nb'])))), networks)

    def test_a_join_takes_the_token_that_the_text_names(self):
        self.assertEqual([Repair(2, ('join', '--token', 'TOKEN', '192.0.2.1'), 'worker')],
                         repairs_of("get a token with 'overlaynet token show worker', then run: overlaynet join --token TOKEN 192.0.2.1"))

    def test_only_destroyed_nodes_are_given_up(self):
        for command in ('node rm --force', 'recover --destroyed'):
            error = f'if they are lost, run: overlaynet {command} node1 node3'
            self.assertFalse(repairs_of(error, gone=[3]))
            self.assertTrue(repairs_of(error, gone=[1, 3]))
