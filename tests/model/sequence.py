"""Steps as plain data, and the file in which a failing run stores them."""
import json
from dataclasses import dataclass, field
from pathlib import Path


@dataclass(frozen=True)
class Step:
    operation: str
    arguments: dict = field(default_factory=dict)

    def __str__(self):
        shown = {key: value for key, value in self.arguments.items() if value is not None and value != []}
        words = (f'{key}={value if isinstance(value, str) else json.dumps(value, separators=(",", ":"))}' for key, value in shown.items())
        return ' '.join([self.operation, *words])


CHECK = Step('check')


@dataclass
class Recording:
    """Everything that a replay needs. `violated` names the check that failed."""
    violated: str
    checks: list[str]
    profiles: list[str]
    steps: list[Step]
    # The value of --lifecycle.
    lifecycle: int | None = None

    def save(self, path):
        """Writes JSON lines: the settings, then one step a line, so that steps can be deleted with an editor."""
        lines = [{'violated': self.violated, 'checks': self.checks, 'profiles': self.profiles, 'lifecycle': self.lifecycle}]
        lines += [[step.operation, step.arguments] for step in self.steps]
        Path(path).write_text(''.join(json.dumps(line) + '\n' for line in lines), encoding='utf-8')

    @classmethod
    def load(cls, path):
        """Raises OSError, or ValueError if the file is not a recording."""
        try:
            settings, *steps = (json.loads(line) for line in Path(path).read_text(encoding='utf-8').splitlines() if line.strip())
            return cls(settings['violated'], list(settings['checks']), list(settings['profiles']),
                       [Step(str(name), dict(arguments)) for name, arguments in steps], settings.get('lifecycle'))
        except (KeyError, TypeError, ValueError) as error:
            raise ValueError(f'not a sequence file ({error})') from error
