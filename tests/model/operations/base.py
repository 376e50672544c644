"""The interface of an operation."""


class Operation:
    """Each method but `draw` receives the step's arguments as keywords. Only `execute` may do I/O."""

    def draw(self, model, rng):
        """Returns random arguments as JSON data. They need not be allowed; the generator draws again."""
        raise NotImplementedError

    def adapt(self, model, **arguments):
        """Returns the arguments without optional references to objects that the reducer has removed."""
        return arguments

    def allowed(self, model, **arguments):
        """Whether the product must accept the operation in this state."""
        raise NotImplementedError

    def apply(self, model, **arguments):
        """Changes the model, and returns what `execute` receives as its subject."""
        raise NotImplementedError

    def execute(self, cluster, subject, **arguments):
        """Does the same to the cluster."""
        raise NotImplementedError


def pick(rng, items):
    """A random item, or None if there is none. Pass only collections with a defined order."""
    items = list(items)
    return rng.choice(items) if items else None


def sometimes(rng, probability, items):
    return pick(rng, items) if rng.random() < probability else None


def option(flag, value):
    return [] if value is None else [flag, value]


def fixed_address_options(network, host, flag):
    flags = {4: flag, 6: f'{flag}6'}
    return [] if host is None else [word for family in network.families for word in (flags[family], network.address(host, family))]
