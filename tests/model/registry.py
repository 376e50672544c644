"""Compares copies of the registry, as nodes store them in snapshot.json. It does no I/O."""


def by_id(registry, kind):
    return {record['id']: record for record in registry.get(kind, [])}


def containers(registry):
    return [record for record in registry.get('endpoints', []) if record['kind'] == 'container']


def service_ids(endpoint):
    return {member['serviceId'] for member in [endpoint, *endpoint['furtherServices']] if member.get('serviceId')}


def addresses(record, field):
    """By family. `field` is `address` for an endpoint and `vip` for a service."""
    return {family: record[f'{field}{family}'] for family in (4, 6) if record.get(f'{field}{family}')}


def _fields(registry):
    """Maps a path to each value, so that the order of the records does not count."""
    fields = {}
    for key, value in registry.items():
        if isinstance(value, list) and all(isinstance(record, dict) and 'id' in record for record in value):
            fields |= {f'{key}/{record["id"]}/{name}': item for record in value for name, item in record.items()}
        else:
            fields[key] = value
    return fields


def differing_copies(copies):
    """Yields a line for each node whose copy is missing, or differs from that of the first node."""
    first = min(copies)
    expected = _fields(copies[first])
    for node, copy in copies.items():
        found = _fields(copy)
        if not copy:
            yield f'node{node} has no copy of the registry'
        elif paths := [path for path in expected | found if expected.get(path) != found.get(path)]:
            examples = '; '.join(f'{path} is {expected.get(path)} and {found.get(path)}' for path in paths[:3])
            yield f'the registries of node{first} and node{node} differ in {len(paths)} fields: {examples}'
