"""The two ways in which a run can fail."""


class Violation(Exception):
    """The product differs from the model. `check` names the check, or is 'command' if a valid command failed."""

    def __init__(self, check, details):
        super().__init__(check, details)
        self.check = check
        self.details = list(details)


class HarnessError(Exception):
    """The test itself cannot go on, which says nothing about the product."""
