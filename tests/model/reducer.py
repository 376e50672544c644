"""Shortens a failing sequence by delta debugging (Zeller and Hildebrandt, 2002)."""
from .generator import runnable


class Reducer:
    """`attempt(steps)` returns the steps up to the same violation, or None. `expired()` says when to give up."""

    def __init__(self, steps, attempt, expired, managers=1):
        self.shortest = list(steps)
        self._attempt = attempt
        self._expired = expired
        self._managers = managers
        self._tried = set()

    def reduce(self):
        """Returns the shortest failing sequence found. With enough time, no single step can be removed from it."""
        # A run is expensive, and most operations and objects have nothing to do with the failure: remove those as a whole first.
        self._remove_groups(lambda step: step.operation)
        for argument in ('network', 'service', 'container'):
            self._remove_groups(lambda step, argument=argument: step.arguments.get(argument))
        self._remove_chunks()
        return self.shortest

    def _remove_groups(self, group_of):
        groups = [group for group in map(group_of, self.shortest) if group is not None]
        for group in sorted(dict.fromkeys(groups), key=groups.count, reverse=True):
            self._try([step for step in self.shortest if group_of(step) != group])

    def _remove_chunks(self):
        size = max(len(self.shortest) // 2, 1)
        while not self._expired():
            length, start = len(self.shortest), 0
            while start < len(self.shortest):
                if not self._try(self.shortest[:start] + self.shortest[start + size:]):
                    start += size
            if size == 1 and len(self.shortest) == length:
                return
            size = max(size // 2, 1)

    def _try(self, steps):
        candidate = runnable(steps, self._managers)
        text = tuple(map(str, candidate))
        if not 0 < len(candidate) < len(self.shortest) or text in self._tried or self._expired():
            return False
        self._tried.add(text)
        failing = self._attempt(candidate)
        if failing is not None:
            self.shortest = failing
        return failing is not None
