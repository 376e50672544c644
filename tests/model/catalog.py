"""Every operation and check, and what each needs."""
from functools import partial
from typing import NamedTuple

from . import routes
from .checks import cleanliness, continuity, convergence, dns, isolation, ownership, readiness, routing, truthfulness, udp_flows
from .checks.floating_vips import Holders
from .checks.health_summary import HealthSummary
from .checks.multicast import Broadcasts
from .checks.policy import Verdicts
from .operations import containers, daemons, docker, egress, firewall, floating_vips, lifecycle, networks, partitions, policy, services
from .operations.base import Operation


class Entry(NamedTuple):
    # How often the generator tries it, relative to the others.
    frequency: int
    operation: Operation


# A change to this table changes the sequence of every seed.
OPERATIONS = {
    'check': Entry(55, daemons.EndFaults()),
    'network-create': Entry(6, networks.Create()),
    'network-create-ipv6': Entry(12, networks.Create(families=(4, 6))),
    'network-create-internal': Entry(4, networks.Create(internal=True)),
    'network-remove': Entry(2, networks.Remove()),
    'service-create': Entry(20, services.Create()),
    'service-remove': Entry(3, services.Remove()),
    'service-ports': Entry(6, services.Ports()),
    'service-alias': Entry(3, services.Alias()),
    'service-balancer': Entry(5, services.Setting('balancer', services.BALANCERS)),
    'service-scheduler': Entry(3, services.Setting('scheduler', ('rr', 'wrr', 'wrr', 'sh', 'mh'))),
    'service-affinity': Entry(3, services.Setting('affinity', (0, 3600))),
    'service-endpoint-mode': Entry(3, services.EndpointMode()),
    'service-publish-mode': Entry(4, services.PublishMode(with_ports=True)),
    'service-publish-mode-without-ports': Entry(3, services.PublishMode(with_ports=False)),
    'external-add': Entry(4, services.AddExternal()),
    'external-remove': Entry(4, services.RemoveExternal()),
    'attach': Entry(20, containers.Attach()),
    'attach-reused-address': Entry(10, containers.Attach(reuse=True)),
    'connect': Entry(8, containers.Connect()),
    'detach': Entry(7, containers.Detach()),
    'kill': Entry(8, containers.Kill()),
    'endpoint-remove': Entry(3, containers.RemoveEndpoint(offline=False)),
    'endpoint-remove-offline': Entry(6, containers.RemoveEndpoint(offline=True)),
    'drain': Entry(5, containers.SetDrained(True)),
    'activate': Entry(7, containers.SetDrained(False)),
    'set-weight': Entry(7, containers.SetWeight()),
    'daemon-restart': Entry(3, daemons.Restart()),
    'daemon-outage': Entry(3, daemons.Outage()),
    'firewall-reload': Entry(3, firewall.Reload()),
    'docker-run': Entry(30, docker.Run()),
    'docker-connect': Entry(12, docker.Connect()),
    'docker-restart': Entry(6, docker.Restart(without_manager=False)),
    'docker-restart-without-manager': Entry(6, docker.Restart(without_manager=True)),
    'docker-pause': Entry(5, docker.SetPaused(True)),
    'docker-unpause': Entry(12, docker.SetPaused(False)),
    'docker-stop-signal': Entry(4, docker.Signal('TERM')),
    'docker-reload-signal': Entry(4, docker.Signal('HUP')),
    'docker-network-prune': Entry(3, docker.Prune()),
    'service-balancer-ipvs': Entry(25, services.Setting('balancer', ('ipvs',))),
    'service-client-address': Entry(25, services.ClientAddress()),
    'floating-create': Entry(8, floating_vips.Create('fenced')),
    'floating-create-plain': Entry(16, floating_vips.Create('vrrp')),
    'floating-remove': Entry(4, floating_vips.Remove()),
    'floating-priorities': Entry(8, floating_vips.SetPriorities()),
    'floating-convert': Entry(15, floating_vips.Convert()),
    'floating-unicast': Entry(8, floating_vips.ToggleUnicast()),
    'floating-check-fails': Entry(5, floating_vips.SetCheck(passes=False)),
    'floating-check-passes': Entry(10, floating_vips.SetCheck(passes=True)),
    'partition': Entry(30, partitions.Partition(with_quorum=True)),
    'partition-without-quorum': Entry(30, partitions.Partition(with_quorum=False)),
    'policy-allow': Entry(30, policy.Allow()),
    'policy-remove': Entry(10, policy.Remove()),
    'policy-ingress': Entry(14, policy.SetMode('ingress')),
    'policy-egress': Entry(8, policy.SetMode('egress')),
    'egress-add': Entry(60, egress.Add()),
    'egress-remove': Entry(6, egress.Remove()),
    'network-multicast': Entry(10, networks.SetMulticast()),
}

# They are on only with --lifecycle. They take too long to be left to chance, so the generator takes them in turns.
LIFECYCLE = {
    'node-off': lifecycle.NodeOff(),
    'power-loss': lifecycle.PowerLoss(),
    'disk-snapshot': lifecycle.SnapshotDisks(),
    'rollback-worker': lifecycle.RollBackNode('worker'),
    'rollback-one-manager': lifecycle.RollBackNode('manager'),
    'rollback-all-managers': lifecycle.RollBackManagers(),
    'replace-worker': lifecycle.Replace('worker'),
    'replace-manager': lifecycle.Replace('manager'),
    'backup': lifecycle.Backup(),
    'restore': lifecycle.Restore(),
    'restore-on-new-host': lifecycle.RestoreOnNewHost(),
    'ca-rotate': lifecycle.RotateCa(),
}
OPERATIONS |= {name: Entry(1, operation) for name, operation in LIFECYCLE.items()}

NEED_THREE_MANAGERS = {'rollback-one-manager'}

# Operations whose precondition rarely holds, and the operation that can bring it about.
PREPARED_BY = {
    'network-create': 'network-remove',
    'network-create-ipv6': 'network-remove',
    'network-create-internal': 'network-remove',
    'service-publish-mode-without-ports': 'service-remove',
    'external-remove': 'external-add',
    'endpoint-remove-offline': 'daemon-outage',
    'activate': 'drain',
    'docker-unpause': 'docker-pause',
    'floating-create': 'floating-remove',
    'floating-convert': 'floating-remove',
    'rollback-worker': 'disk-snapshot',
    'rollback-one-manager': 'disk-snapshot',
    'rollback-all-managers': 'disk-snapshot',
    'restore': 'backup',
    'restore-on-new-host': 'backup',
}

# They are on only with the host profile `docker`.
NEED_DOCKER = {name for name in OPERATIONS if name.startswith('docker-')}

# They are on only with --floating-vips.
FLOATING = {name for name in OPERATIONS if name.startswith('floating-')}

# They are on only with --policy.
POLICY = {name for name in OPERATIONS if name.startswith('policy-')}

# They are on only with --enable, because each takes 20 s.
PARTITIONS = {'partition', 'partition-without-quorum'}

# They are on only with --enable, because earlier releases lack them.
NEW_OPTIONS = {'service-client-address', 'egress-add', 'egress-remove', 'network-multicast'}

# They are on only with --enable, on a kernel that has IPVS.
NEED_IPVS = {'service-balancer-ipvs'}

# They run in this order. Those that get one attempt come last, when the cluster has settled.
CHECKS = {
    'addresses': ownership.Addresses,
    'readiness': readiness.FirstPacket,
    'without-daemon': continuity.WithoutDaemon,
    'recovery': convergence.Recovery,
    'convergence': convergence.Convergence,
    'registries': convergence.Registries,
    'reports': truthfulness.Reports,
    'names': dns.ClusterNames,
    'outside-names': dns.OutsideNames,
    'fixed-resolver-address': dns.FixedResolverAddress,
    'libc-resolver': dns.LibcResolver,
    'containers': partial(routing.Reachability, routes_of=routes.container_routes),
    'egress': partial(routing.Reachability, routes_of=routes.egress_routes),
    'vips': partial(routing.Reachability, routes_of=routes.vip_routes),
    'removed-vips': routing.RemovedVips,
    'published-ports': partial(routing.Reachability, routes_of=routes.published_routes),
    'floating-vips': Holders,
    'floating-ports': partial(routing.Reachability, routes_of=routes.floating_routes),
    'fixed-egress': partial(routing.Reachability, routes_of=routes.fixed_egress_routes),
    'broadcasts': Broadcasts,
    'one-client-port': routing.OneClientPort,
    'verdicts': Verdicts,
    'health-summary': HealthSummary,
    'weights': partial(routing.Weights, scheduler='wrr'),
    'weights-rr': partial(routing.Weights, scheduler='rr'),
    'udp-failover': udp_flows.Failover,
    'udp-senders': udp_flows.Senders,
    'leftovers': cleanliness.Leftovers,
    'hosts-restored': cleanliness.HostsRestored,
    'isolation': isolation.Isolation,
    'not-a-router': isolation.NotARouter,
    'continuity': continuity.HeldConnections,
}

# The host profiles of tools/lib/cluster.sh, and what cannot work on each.
OFF_BY_PROFILE = {
    'public-nic': set(),
    'default-drop': {'firewall-reload'},
    'docker': {'firewall-reload'},
    'no-ipv6': {'network-create-ipv6'},
}
