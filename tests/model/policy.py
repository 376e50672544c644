"""Derives from the model what a network's policy refuses. It does no I/O, and shares no code with the product."""
from .state import Endpoint

HOST, INTERNET, ANY = 'host', 'internet', 'any'


def groups(endpoint):
    labelled = endpoint.container.docker.services if endpoint.container.docker else set()
    return endpoint.services | labelled or {endpoint.container.name}


def _is_enforced(modes, names):
    return 'enforce' in ([modes[name] for name in names if name in modes] or [modes.get('')])


def _has_rule(network, sources, destinations, port, protocol):
    return any(rule.source in {*sources, ANY} and rule.destination in destinations and rule.ports in (None, f'{port}/{protocol}')
               for rule in network.rules)


def _names(client):
    return groups(client) if isinstance(client, Endpoint) else {HOST}


def allows(network, client, servers, port, protocol):
    """`client` is an endpoint or HOST. `servers` has the groups of each server that the connection might go to."""
    return (not any(_is_enforced(network.ingress, server) for server in servers)
            or _has_rule(network, _names(client), set.intersection(*servers) | {ANY}, port, protocol))


def allows_egress(client, destination, port, protocol):
    """`destination` is HOST or INTERNET."""
    network = client.network
    return not _is_enforced(network.egress, groups(client)) or _has_rule(network, groups(client), {destination}, port, protocol)


def vip_verdict(model, service, client, port, protocol):
    """None where it depends on the balancer or its choice, as the manual says for backends in different groups."""
    network = service.network
    servers = [groups(endpoint) for endpoint in model.members(service)] + [{service.name}] * bool(service.external) or [{service.name}]
    if service.external and any(other.is_enforced for other in model.networks.values()) and (
            any(other is not service and other.external for other in model.services.values())
            or (client != HOST and model.uplinks(client.container)[:1] != [client])):
        # The backend's address is also another service's, or is reached through another network.
        return None
    if service.external and client != HOST and (
            _is_enforced(network.egress, groups(client)) or _has_rule(network, groups(client), {INTERNET}, port, protocol)):
        return _external_verdict(model, service, client, port, protocol)
    if allows(network, client, servers, port, protocol):
        return True
    # A container's own balancer may choose the container itself, and then no packet leaves it.
    may_pass = client != HOST and (service.name in client.services or any(allows(network, client, [s], port, protocol) for s in servers))
    return None if may_pass else False


def _external_verdict(model, service, client, port, protocol):
    """External backends are on the internet: a rule for either name counts, and so does either mode."""
    network, names = service.network, groups(client)
    if list(model.members(service)) or 6 in network.families or not service.ports:
        return None
    return _has_rule(network, names, {service.name, ANY, INTERNET}, port, protocol)
