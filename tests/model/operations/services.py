"""Creating, changing and removing services."""
from ..errors import Violation
from ..state import (
    EXTERNAL_BACKENDS, FIXED_HOSTS, MANAGER, PROTOCOLS, PUBLISHED_PORTS, SERVICE_ALIASES, SERVICES, TARGET_PORTS, Port, Service)
from .base import Operation, fixed_address_options, option, pick, sometimes

BALANCERS = ('auto', 'nft', 'ebpf')
# Longer than any run, so that whether a drained backend keeps its connections does not depend on timing.
DRAIN_SECONDS = 86400


def draw_ports(rng):
    targets = rng.sample([(target, protocol) for target in TARGET_PORTS for protocol in PROTOCOLS], rng.randint(1, 2))
    return [[sometimes(rng, 0.7, [number]), *target] for number, target in zip(rng.sample(PUBLISHED_PORTS, 2), targets)]


def ports_allowed(model, name, network, mode, ports):
    wanted = {number for number, _, _ in ports if number}
    taken = {port.published for other in model.services.values() if other.name != name for port in other.published}
    return not wanted or (mode == 'vip' and not network.internal and not wanted & taken)


def port_options(service):
    return [word for port in service.ports
            for word in ('--port', f'{port.name}={f"{port.published}:" if port.published else ""}{port.target}/{port.protocol}')]


def publish_options(service):
    return ['--publish-mode', 'host' if service.publish == 'host' else 'ingress',
            '--publish-policy', 'local' if service.publish == 'local' else 'cluster']


def alias_is_free(model, alias):
    return alias is None or all(service.alias != alias for service in model.services.values())


def write(cluster, service, verb, *words):
    """Runs `service create` or `service update`, and records the VIPs that it allocated."""
    output = cluster.cli(MANAGER, 'service', verb, *words, service.name)
    addresses = {family: output[f'vip{family}'] for family in (4, 6) if output.get(f'vip{family}')}
    families = service.network.families if service.mode == 'vip' else ()
    if tuple(addresses) != families or (addresses and service.addresses and addresses != service.addresses):
        raise Violation('command', [f'service {service.name} ({service.mode}) had the VIPs {service.addresses} and now has {addresses}'])
    service.addresses = addresses


class Create(Operation):
    def draw(self, model, rng):
        return {'service': pick(rng, SERVICES), 'network': pick(rng, model.networks), 'mode': pick(rng, ['vip'] * 4 + ['dnsrr']),
                'ports': draw_ports(rng) if rng.random() < 0.85 else [], 'alias': sometimes(rng, 0.4, SERVICE_ALIASES),
                'host': sometimes(rng, 0.2, FIXED_HOSTS), 'balancer': pick(rng, BALANCERS)}

    def allowed(self, model, service, network, mode, ports, alias, host, balancer):
        return (service not in model.services and network in model.networks and alias_is_free(model, alias)
                and ports_allowed(model, service, model.networks[network], mode, ports)
                and (host is None or mode == 'vip') and model.host_is_free(model.networks[network], host))

    def apply(self, model, service, network, mode, ports, alias, host, balancer):
        model.services[service] = Service(service, model.networks[network], mode, [Port(*port) for port in ports], alias, host, balancer)
        model.join_labelled_services()
        return model.services[service]

    def execute(self, cluster, subject, network, mode, alias, host, balancer, **_):
        write(cluster, subject, 'create', '--network', network, '--endpoint-mode', mode, '--balancer', balancer, '--drain', DRAIN_SECONDS,
              *port_options(subject), *option('--alias', alias), *fixed_address_options(subject.network, host, '--vip'))


class Remove(Operation):
    def draw(self, model, rng):
        return {'service': pick(rng, model.services)}

    def allowed(self, model, service):
        return service in model.services

    def apply(self, model, service):
        return model.remove_service(service)

    def execute(self, cluster, subject, service):
        cluster.cli(MANAGER, 'service', 'rm', '--force', service)


class Update(Operation):
    """Base of the operations that are one `service update`."""

    def draw_change(self, rng):
        raise NotImplementedError

    def accepts(self, model, service, **change):
        return service.mode == 'vip'

    def change(self, service, **change):
        """Changes the model's service, and returns the command's options."""
        raise NotImplementedError

    def draw(self, model, rng):
        return {'service': pick(rng, model.services), **self.draw_change(rng)}

    def allowed(self, model, service, **change):
        return service in model.services and self.accepts(model, model.services[service], **change)

    def apply(self, model, service, **change):
        return model.services[service], self.change(model.services[service], **change)

    def execute(self, cluster, subject, **_):
        service, options = subject
        write(cluster, service, 'update', *options)


class Setting(Update):
    """An option that has an attribute of the same name in the model."""

    def __init__(self, attribute, values):
        self.attribute = attribute
        self.values = values

    def draw_change(self, rng):
        return {'value': pick(rng, self.values)}

    def accepts(self, model, service, value):
        return service.mode == 'vip' and getattr(service, self.attribute) != value

    def change(self, service, value):
        setattr(service, self.attribute, value)
        return [f'--{self.attribute}', value]


class Alias(Setting):
    def __init__(self):
        super().__init__('alias', SERVICE_ALIASES)

    def accepts(self, model, service, value):
        return alias_is_free(model, value)


class Ports(Update):
    def draw_change(self, rng):
        return {'ports': draw_ports(rng)}

    def accepts(self, model, service, ports):
        return ports_allowed(model, service.name, service.network, service.mode, ports)

    def change(self, service, ports):
        service.ports = [Port(*port) for port in ports]
        return port_options(service)


class EndpointMode(Update):
    def draw_change(self, rng):
        return {'mode': pick(rng, ['vip', 'vip', 'dnsrr']), 'ports': draw_ports(rng)}

    def accepts(self, model, service, mode, ports):
        return mode != service.mode and ports_allowed(model, service.name, service.network, mode, ports)

    def change(self, service, mode, ports):
        service.mode, service.ports, service.fixed_host = mode, [Port(*port) for port in ports], None
        return ['--endpoint-mode', mode, *port_options(service)]


class PublishMode(Update):
    """`host` is --publish-mode host, and `local` is --publish-policy local."""

    def __init__(self, with_ports):
        self.with_ports = with_ports

    def draw_change(self, rng):
        return {'publish': pick(rng, ['ingress', 'host', 'local'])}

    def accepts(self, model, service, publish):
        return (service.mode == 'vip' and not service.external and publish != service.publish
                and bool(service.published if self.with_ports else not service.ports))

    def change(self, service, publish):
        service.publish = publish
        return publish_options(service)


class ClientAddress(Update):
    """Switches --keep-client-address. It is drawn to be on more often than off."""

    def draw_change(self, rng):
        return {'keep': rng.random() < 0.8}

    def accepts(self, model, service, keep):
        return service.mode == 'vip' and keep != service.keeps_client_address

    def change(self, service, keep):
        service.keeps_client_address = keep
        return [f'--keep-client-address={str(keep).lower()}']


class AddExternal(Update):
    """Adds a backend outside the cluster, or changes its weight."""

    def draw_change(self, rng):
        return {'address': pick(rng, EXTERNAL_BACKENDS), 'weight': pick(rng, [1, 1, 4])}

    def accepts(self, model, service, address, weight):
        return service.publish == 'ingress' and not service.network.internal and service.external.get(address) != weight

    def change(self, service, address, weight):
        service.external[address] = weight
        return ['--backend-add', f'{address},weight={weight}']


class RemoveExternal(Update):
    def draw_change(self, rng):
        return {'address': pick(rng, EXTERNAL_BACKENDS)}

    def accepts(self, model, service, address):
        return address in service.external

    def change(self, service, address):
        del service.external[address]
        return ['--backend-rm', address]
