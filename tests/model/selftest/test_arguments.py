"""Bad arguments are named, and exit with code 2."""
import contextlib
import io
import tempfile
import unittest

from ..arguments import parse

SETTINGS = '{"violated": "vips", "checks": ["vips"], "profiles": []}\n'


class ArgumentTests(unittest.TestCase):
    def assert_refused(self, message, *words):
        with contextlib.redirect_stderr(io.StringIO()) as error, self.assertRaises(SystemExit) as stopped:
            parse(words)
        self.assertEqual(2, stopped.exception.code)
        self.assertIn(message, error.getvalue())

    def test_bad_options(self):
        self.assert_refused('whole number of at least 1', '--steps', '0')
        self.assert_refused('number of at least 1', '--duration', 'nan')
        self.assert_refused('not allowed with', '--seed', '1', '--replay', 'steps.jsonl')
        self.assert_refused('cannot be used with', '--steps', '1', '--replay', 'steps.jsonl')
        self.assert_refused('unknown operation or check "typo"', '--enable', 'typo')
        self.assert_refused('both enabled and disabled', '--enable', 'kill', '--disable', 'kill')
        self.assert_refused('--prefix must be', '--prefix', 'Two words')
        self.assert_refused('invalid choice', '--lifecycle', '2')
        self.assert_refused('"restore" needs --lifecycle', '--enable', 'restore')
        self.assert_refused('needs --lifecycle 3', '--lifecycle', '1', '--enable', 'rollback-one-manager')
        self.assert_refused('cannot be used with host profiles', '--lifecycle', '1', '--profile', 'docker')

    def test_missing_files(self):
        with tempfile.TemporaryDirectory() as empty:
            self.assert_refused('has no overlaynet', '--programs', empty)
            self.assert_refused('No such file', '--replay', f'{empty}/steps.jsonl')

    def test_bad_recordings(self):
        for content, message in [('', 'not a sequence file'), ('[1]', 'not a sequence file'),
                                 (SETTINGS + '["typo", {}]', 'unknown operation'), (SETTINGS + '["kill", {}]', 'wrong arguments')]:
            with self.subTest(content), tempfile.NamedTemporaryFile('w') as file:
                print(content, file=file, flush=True)
                self.assert_refused(message, '--reduce', file.name)
