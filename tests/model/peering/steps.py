"""The table of operations, and sequences of them that depend only on a seed."""
import random
from collections import Counter

from ..catalog import Entry
from ..generator import first_allowed
from ..sequence import CHECK
from . import changes, faults
from .state import Model

# A change to this table changes the sequence of every seed. Operations that must follow a check get fewer chances, so they weigh more.
OPERATIONS = {
    'check': Entry(45, faults.Check()),
    'attach': Entry(24, changes.Attach()),
    'connect': Entry(4, changes.Connect(True)),
    'disconnect': Entry(3, changes.Connect(False)),
    'kill': Entry(5, changes.Kill()),
    'export': Entry(30, changes.Export(True)),
    'unexport': Entry(6, changes.Export(False)),
    'import': Entry(30, changes.Import(True)),
    'import-remove': Entry(3, changes.Import(False)),
    'failover': Entry(8, changes.Failover(True)),
    'failover-remove': Entry(4, changes.Failover(False)),
    'encrypt': Entry(12, changes.Encrypt(True)),
    'decrypt': Entry(8, changes.Encrypt(False)),
    'peer-remove': Entry(1, changes.RemovePeer()),
    'peer-add': Entry(40, changes.AddPeer()),
    'peer-renew': Entry(5, changes.RenewSecret()),
    'daemon-restart': Entry(4, faults.Restart()),
    'daemon-outage': Entry(8, faults.Outage()),
    'no-wireguard': Entry(4, faults.LoseWireGuard()),
    'direct-blocked': Entry(3, faults.ToggleWan('blocked')),
    'small-mtu': Entry(3, faults.ToggleWan('narrow')),
    'gateway-lost': Entry(12, faults.LoseGateway()),
    'key-rotate': Entry(4, faults.RotateKeys()),
    'ca-rotate': Entry(2, faults.RotateCa()),
    'save': Entry(14, faults.Save()),
    'restore': Entry(14, faults.Restore()),
    'rollback': Entry(20, faults.RollBack()),
    'remove-guard': Entry(60, faults.RemoveGuard()),
}
# An operation is overdue, and tried first, unless it has run once for every so many steps.
STEPS_PER_RUN = 50
# Every sequence begins with these, so that its faults hit some traffic.
OPENING = [*['attach'] * 8, *['export'] * 4, 'check', *['import'] * 3, 'check']


def advance(model, step):
    """Applies an allowed step to the model, and returns the subject for the operation's `execute`."""
    subject = OPERATIONS[step.operation].operation.apply(model, **step.arguments)
    model.settled = step == CHECK
    for site in model.sites.values():
        site.known_private = {vip for vip in site.vips() if site.is_private(vip) and vip in site.known_private}
        site.known_exports &= site.exports
    return subject


def settle(model):
    """After a check has passed, every node knows the model's state."""
    model.rolled_back.clear()
    for site in model.sites.values():
        site.known_private, site.known_exports = set(filter(site.is_private, site.vips())), set(site.exports)
        site.is_rotating_ca = False


def generate(seed, names):
    """Yields steps with the named operations. The first is a check."""
    rng, model, counts, step = random.Random(seed), Model(), Counter(), CHECK
    while step:
        advance(model, step)
        if step == CHECK:
            settle(model)
        counts[step.operation] += 1
        yield step
        overdue = [name for name in names if counts[name] < counts.total() // STEPS_PER_RUN and rng.random() < 0.3]
        tried = OPENING[counts.total() - 1:][:1] + overdue + rng.choices(names, [OPERATIONS[name].frequency for name in names], k=100)
        step = first_allowed(rng, model, ((name, OPERATIONS[name].operation) for name in tried))
