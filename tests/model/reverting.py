"""What follows a restore or a rollback of the registry, once the cluster has healed.

The model does not revert, because steps are generated without the addresses that decide which objects conflict. Instead `verify`
checks the reverted cluster, and `repeat_lost_changes` then brings it back to the model, as an operator would.
`saved` is the registry to which the cluster returned, and `before` is the one that it had until then.
"""
import time
from collections import Counter

from .checks.dns import wrong_lookups
from .checks.routing import failed_attempts
from .errors import Violation
from .names import Lookup
from .operations import networks, services
from .registry import addresses, by_id, containers, service_ids
from .routes import Route
from .state import MANAGER, TARGET_PORTS

VERIFY_TIMEOUT = 30


def verify(cluster, model, saved, before):
    deadline = time.monotonic() + VERIFY_TIMEOUT
    while True:
        last, now = time.monotonic() > deadline, cluster.registry(MANAGER)
        differences = list(wrong_objects(saved, before, now)) or [*failed_attempts(cluster.traffic, _vip_routes(model, now)),
                                                                  *wrong_lookups(cluster.traffic, model, _lookups(model))]
        if not differences:
            return
        if last:
            raise Violation('reverted-state', differences)
        time.sleep(0.5)


def wrong_objects(saved, before, now):
    """The registry must have what was saved and what live containers use.

    It may also have what the containers that ended with the managers used, since other nodes report those too.
    """
    current = {_key(record): record for record in containers(now)}
    live = [record for record in containers(before) if _key(record) in current]
    for record in live:
        if lost := _used(before, [record]) - _used(now, [current[_key(record)]]):
            yield f'container {record["name"]} has left {sorted(lost)}'
    old, recent, found = _objects(saved), _objects(before), _objects(now)
    reported = {key: recent[key] for key in _used(before, containers(before)) if key not in old}
    yield from (f'{key} ({found[key]["name"]}) is neither saved nor in use' for key in found if key not in old | reported)
    # A saved network gives up its name to a newer one, and a service gives up a VIP that something else claims.
    names = {record['name'] for record in reported.values()}
    # A service that was created again passes its VIPs to the saved one, if a node reports one of its containers.
    successors = {key: recent[key] for key in _used(before, containers(before)) & old.keys() if recent[key]['id'] != old[key]['id']
                  and recent[key]['endpointMode'] == old[key]['endpointMode'] == 'vip' and recent[key]['vip4'] != old[key]['vip4']}
    holders = [*(old | reported).values(), *successors.values(), *saved['endpoints'], *before['endpoints']]
    claims = Counter(address for record in holders for field in ('vip', 'address') for address in addresses(record, field).values())
    for key, record in ({key: recent[key] for key in _used(before, live)} | old).items():
        if key in successors and (key in _used(before, live) or found.get(key, {}).get('vip4') == successors[key]['vip4']):
            record = successors[key]
        fields = ['subnet4', 'subnet6', 'internal', 'endpointMode']
        fields += [] if key in old and record['name'] in names else ['name']
        fields += [] if any(claims[vip] > 1 for vip in addresses(record, 'vip').values()) else ['vip4', 'vip6']
        wanted, got = ({name: one[name] for name in fields if name in one} for one in (record, found.get(key, {})))
        if key not in found or wanted != got:
            yield f'{key} ({"saved" if key in old else "in use"}): expected {wanted}, got {got or "nothing"}'


def _key(endpoint):
    return endpoint['name'], endpoint['address4']


def _services(registry):
    """By network and name: the containers of a service that was created again join the saved service of that name."""
    return {f'{record["networkId"]}/{record["name"]}': record for record in registry.get('services', [])}


def _objects(registry):
    return by_id(registry, 'networks') | _services(registry)


def _used(registry, endpoints):
    ids = {one for record in endpoints for one in (record['networkId'], *service_ids(record))}
    return {key for key, record in _objects(registry).items() if record['id'] in ids}


def _records(model, now):
    """Pairs each endpoint of the model with its record."""
    records = {_key(record): record for record in containers(now)}
    for endpoint in model.endpoints.values():
        key = endpoint.container.name, endpoint.addresses[4]
        if key not in records:
            raise Violation('live-containers', [f'the registry has lost {" ".join(key)} after the cluster had healed'])
        yield endpoint, records[key]


def _vip_routes(model, now):
    """From each container to the services of its network, with the settings that the registry has now."""
    pairs = list(_records(model, now))
    for service in (service for service in now['services'] if not service['backends']):
        backends = {endpoint.container.namespace: record['weight'] for endpoint, record in pairs
                    if service['id'] in service_ids(record) and record['weight'] and record['state'] in ('healthy', 'recovering')}
        ports = [(port['target'], port['protocol']) for port in service['ports']] or [(TARGET_PORTS[0], 'tcp')]
        yield from (Route(f'VIP {service["name"]}', client.container.namespace, vip, port, protocol, port, backends)
                    for client, record in pairs if record['networkId'] == service['networkId']
                    for vip in addresses(service, 'vip').values() for port, protocol in ports)


def _lookups(model):
    return [Lookup(client.container, f'{server.container.name}.{server.network.name}', 'A', [server.addresses[4]])
            for client in model.endpoints.values() for server in model.endpoints_on(client.network)]


def repeat_lost_changes(cluster, model, before):
    """Leaves alone every object that is as it was before."""
    now = cluster.registry(MANAGER)
    wanted, found = _services(before), _services(now)
    changed = {key: model.services[record['name']] for key, record in wanted.items() if found.get(key) != record}
    # Names, addresses and ports are freed first, since they may have moved between objects.
    for key in found:
        if key in changed and model.members(changed[key]):
            other_vip = addresses(found[key], 'vip') != changed[key].addresses
            cluster.cli(MANAGER, 'service', 'update', '--port', '', '--alias', '', '--backend', '',
                        *(['--endpoint-mode', 'dnsrr'] if other_vip else []), found[key]['id'])
            if other_vip:
                changed[key].addresses, changed[key].fixed_host = {}, None
            # Members of an earlier service of this name are members again, and no command ends a membership.
            for endpoint, record in _records(model, now):
                if found[key]['id'] in service_ids(record):
                    endpoint.services.add(changed[key].name)
        elif key in changed or key not in wanted:
            cluster.cli(MANAGER, 'service', 'rm', '--force', found[key]['id'])
    _repeat_networks(cluster, model, by_id(before, 'networks'), by_id(now, 'networks'))
    for service in changed.values():
        _repeat_service(cluster, model, service)
    for endpoint, record in _records(model, now):
        if record['weight'] != endpoint.weight:
            cluster.cli(MANAGER, 'endpoint', 'set-weight', record['id'], endpoint.weight)
        if (record['state'] in ('draining', 'drained')) != endpoint.drained:
            cluster.cli(MANAGER, 'endpoint', *(['drain', '--detach'] if endpoint.drained else ['activate']), record['id'])


def _repeat_networks(cluster, model, wanted, found):
    for key in sorted(found.keys() - wanted.keys()):
        cluster.cli(MANAGER, 'network', 'rm', key)
    for key in sorted(wanted.keys() - found.keys()):
        networks.Create().execute(cluster, model.networks[wanted[key]['name']])


def _repeat_service(cluster, model, service):
    if not model.members(service):
        service.addresses = {}
        services.Create().execute(cluster, service, service.network.name, service.mode, service.alias, service.fixed_host, service.balancer)
    backends = [word for address, weight in service.external.items() for word in ('--backend', f'{address},weight={weight}')]
    services.write(cluster, service, 'update', '--endpoint-mode', service.mode, '--alias', service.alias or '',
                   '--balancer', service.balancer, '--scheduler', service.scheduler, '--affinity', service.affinity,
                   '--drain', services.DRAIN_SECONDS, *services.port_options(service), *services.publish_options(service), *backends)
