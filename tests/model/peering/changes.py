"""Operations that change containers, exports, imports, encryption and the peering."""
from ..operations.base import Operation, pick
from .state import EXPORTABLE, FAILING_OVER, NETWORKS, SERVICES, SWITCHED, Container, Vip

MAX_CONTAINERS = 5


class SiteOperation(Operation):
    """An operation on one cluster, whose manager must be running. `accepts`, `change` and `execute` receive that Site."""

    # Whether it may only follow a check.
    needs_settled = False

    def draw(self, model, rng):
        site = pick(rng, model.sites.values())
        return {'site': site.name, **self.draw_for(site, rng)}

    def draw_for(self, site, rng):
        return {}

    def allowed(self, model, site, **arguments):
        return (model.sites[site].manager not in model.stopped and (model.settled or not self.needs_settled)
                and self.accepts(model, model.sites[site], **arguments))

    def accepts(self, model, site, **arguments):
        return True

    def apply(self, model, site, **arguments):
        return model.sites[site], self.change(model, model.sites[site], **arguments)

    def change(self, model, site, **arguments):
        """Changes the model. What it returns is the `result` of `run`."""

    def execute(self, cluster, subject, site, **arguments):
        self.run(cluster, *subject, **arguments)

    def run(self, clusters, site, result, **arguments):
        raise NotImplementedError


def _can_attach(model, site, node, networks):
    return node not in model.stopped and not (node in model.without_wireguard and site.encrypted.intersection(networks))


def _attach(clusters, container, network):
    service = ['--service', container.service] if SERVICES.get(container.service) == network else []
    attached = clusters.cli(container.node, 'attach', '--network', network, '--netns', clusters.prefix + container.name,
                            '--name', container.name, *service)
    endpoint = attached.get('endpoint', attached)
    container.addresses[network] = {family: endpoint[f'address{family}'] for family in (4, 6)}


class Attach(SiteOperation):
    def draw_for(self, site, rng):
        service = pick(rng, [*EXPORTABLE, *SERVICES, None])
        networks = list(dict.fromkeys([SERVICES.get(service, 'app'), *rng.sample(NETWORKS, rng.randint(0, 2))]))
        return {'node': pick(rng, site.hosts), 'service': service, 'networks': rng.sample(networks, len(networks))}

    def accepts(self, model, site, node, service, networks):
        return len(site.containers) < MAX_CONTAINERS and _can_attach(model, site, node, networks)

    def change(self, model, site, node, service, networks):
        name = f'{site.name}-{service or "client"}-{model.next_number()}'
        site.containers[name] = Container(name, node, service, list(networks))
        return site.containers[name]

    def run(self, clusters, site, result, networks, **_):
        clusters.start_container(result.name)
        for network in networks:
            _attach(clusters, result, network)


class Connect(SiteOperation):
    """Connects a container to a further network, or disconnects it from one that its service is not in."""

    def __init__(self, connects):
        self.connects = connects

    def draw_for(self, site, rng):
        return {'container': pick(rng, site.containers), 'network': pick(rng, NETWORKS)}

    def accepts(self, model, site, container, network):
        found = site.containers.get(container)
        if found is None or (network in found.networks) == self.connects or not _can_attach(model, site, found.node, [network]):
            return False
        return self.connects or (len(found.networks) > 1 and SERVICES.get(found.service) != network)

    def change(self, model, site, container, network):
        found = site.containers[container]
        (found.networks.append if self.connects else found.networks.remove)(network)
        found.addresses.pop(network, None)
        return found

    def run(self, clusters, site, result, container, network):
        if self.connects:
            _attach(clusters, result, network)
        else:
            clusters.cli(result.node, 'detach', '--network', network, '--netns', clusters.prefix + container)


class Kill(SiteOperation):
    def draw_for(self, site, rng):
        return {'container': pick(rng, site.containers)}

    def accepts(self, model, site, container):
        return container in site.containers

    def change(self, model, site, container):
        del site.containers[container]

    def run(self, clusters, site, result, container):
        clusters.kill_container(container)


class ServiceOperation(SiteOperation):
    """Adds a service to one of the site's sets, or removes it."""

    services = EXPORTABLE
    field = ''

    def __init__(self, adds):
        self.adds = adds

    def draw_for(self, site, rng):
        return {'service': pick(rng, self.services)}

    def accepts(self, model, site, service):
        return site.secret and (service in getattr(site, self.field)) != self.adds

    def change(self, model, site, service):
        getattr(site, self.field).symmetric_difference_update({service})


class Export(ServiceOperation):
    field = 'exports'

    def run(self, clusters, site, result, service):
        clusters.cli(site.manager, 'service', 'export', '--to', clusters.model.other(site).name if self.adds else '', service)


class Import(ServiceOperation):
    field = 'imports'

    def accepts(self, model, site, service):
        is_offered = model.is_peered and service in model.other(site).known_exports
        return super().accepts(model, site, service) and (is_offered or not self.adds)

    def run(self, clusters, site, result, service):
        if self.adds:
            clusters.create_import(site, service)
        else:
            clusters.cli(site.manager, 'service', 'rm', Vip(service, True).name)


class Failover(Import):
    services = FAILING_OVER
    field = 'failovers'

    def run(self, clusters, site, result, service):
        clusters.cli(site.manager, 'service', 'update', '--failover', clusters.model.other(site).name if self.adds else '', service)


class Encrypt(SiteOperation):
    needs_settled = True

    def __init__(self, encrypts):
        self.encrypts = encrypts

    def accepts(self, model, site):
        return (SWITCHED in site.encrypted) != self.encrypts

    def change(self, model, site):
        site.encrypted ^= {SWITCHED}

    def run(self, clusters, site, result):
        clusters.cli(site.manager, 'network', 'update', f'--encrypted={str(self.encrypts).lower()}', SWITCHED)


class RemovePeer(SiteOperation):
    """Only this cluster removes its peer. The other one keeps trying."""

    def accepts(self, model, site):
        return model.is_peered

    def change(self, model, site):
        _forget_peer(site)

    def run(self, clusters, site, result):
        clusters.cli(site.manager, 'peer', 'rm', clusters.model.other(site).name)


class AddPeer(SiteOperation):
    """The cluster that still has its peer removes it, and the two are peered again."""

    needs_settled = True

    def accepts(self, model, site):
        return not model.is_peered

    def change(self, model, site):
        remaining, secret = [one for one in model.sites.values() if one.secret], model.next_number()
        for one in model.sites.values():
            _forget_peer(one)
            one.secret = secret
        return remaining

    def run(self, clusters, site, result):
        for one in result:
            clusters.cli(one.manager, 'peer', 'rm', clusters.model.other(one).name)
        clusters.peer(site, clusters.model.other(site))


class RenewSecret(SiteOperation):
    needs_settled = True

    def accepts(self, model, site):
        return model.is_peered

    def change(self, model, site):
        site.secret = model.other(site).secret = model.next_number()

    def run(self, clusters, site, result):
        other = clusters.model.other(site)
        token = clusters.cli(site.manager, 'peer', 'token', 'create', '--renew', '--name', other.name)['token']
        clusters.cli(other.manager, 'peer', 'update', '--token', token, site.name)


def _forget_peer(site):
    site.secret, site.exports, site.imports, site.failovers = None, set(), set(), set()
