// Each view is a function from what is known to elements.
import { backendActions, moveAction, nodeAction } from './actions.js';
import { cluster, watch } from './cluster.js';
import { h } from './dom.js';
import { diagnostics, findings } from './findings.js';
import { faults, healthColumn, healthLine, healthOf, isStale } from './health.js';
import { badge, clock, labels, labelText, link, list, long, onDemand, quiet, sparkline, toneOf } from './parts.js';
import { sortedBy, table } from './table.js';
import { tiles } from './tiles.js';
import { trace } from './trace.js';

const VNI_MASK = 0xffffff;
const find = id => cluster.byId.get(id);
const containers = where => cluster.snapshot.endpoints.filter(endpoint => endpoint.kind === 'container' && where(endpoint));
const addresses = object =>
  list(object.address, object.address4, object.address6, object.vip4, object.vip6, object.subnet4, object.subnet6, object.addresses);
const ports = service => list(service.ports.map(port => `${port.published ? `${port.published}:` : ''}${port.target}/${port.protocol}`));
const faultsFirst = (rows, isFaulty) => [...rows.filter(isFaulty), ...rows.filter(row => !isFaulty(row))];
// Without a check, "healthy" would only mean that the backend exists.
const backendState = (state, isChecked) => badge(state === 'healthy' && !isChecked ? 'unchecked' : state);
const isRemote = ({ origin }) => ['import', 'failover'].includes(origin);
const memberships = endpoint => [endpoint, ...endpoint.furtherServices ?? []];
const isChecked = endpoint => memberships(endpoint).some(({ health, serviceId }) => health ?? find(serviceId)?.health);

// By the ID of a service: how many of its containers have a check of their own.
function ownChecks() {
  const counts = new Map();
  for (const { serviceId } of cluster.snapshot.endpoints.flatMap(memberships).filter(({ health }) => health)) {
    counts.set(serviceId, (counts.get(serviceId) ?? 0) + 1);
  }
  return counts;
}

const backendsInService = checks => ({ id, status, health, peering }) => {
  const unchecked = health || peering?.imported ? 0 : status.total - (checks.get(id) ?? 0);
  return list(`${status.inService} of ${status.total}`,
    unchecked > 0 && `${unchecked < status.total ? `${unchecked} ` : ''}unchecked`);
};

function checkResult(backend) {
  const [own] = backend.probers;
  if (own) return own.passing === false ? long(own.reason) : `${own.latencyMs.toFixed(1)} ms`;
  return isRemote(backend) ? 'left to the peer' : backend.check ?? 'none';
}

function servicesWithStatus() {
  const status = new Map(cluster.status.services.map(service => [`${service.network}/${service.name}`, service]));
  return cluster.snapshot.services.map(service =>
    ({ ...service, status: status.get(`${find(service.networkId).name}/${service.name}`) ?? { inService: 0, total: 0 } }));
}

export function overview() {
  const { status, snapshot } = cluster;
  const failed = status.parts.filter(part => !part.ok && !part.remoteFault)
    .map(part => ({ severity: 'error', object: `${part.name} on ${status.nodeName}`, message: part.lastError ?? part.detail }));
  return [
    h('h1', {}, 'Overview'),
    tiles(),
    h('div', { 'aria-live': 'polite' }, findings(failed), faults()),
    quiet(`As seen from ${status.nodeName}. Networks: ${snapshot.networks.length}, containers: ${containers(() => true).length}.`),
    h('h2', {}, 'Diagnostics (overlaynet doctor)'),
    diagnostics(),
    h('h2', {}, 'Nodes'),
    table('Nodes', faultsFirst(snapshot.nodes, node => healthOf('node', node).state !== 'ok'), {
      Name: node => link('nodes', node), Health: healthColumn(node => healthOf('node', node)),
      State: node => node.state, Availability: node => node.availability,
      Role: node => node.witness ? 'witness' : node.role, Address: addresses, Version: node => node.version, Labels: labels,
      Actions: node => !node.witness && nodeAction(node),
    }),
  ];
}

// A node or a network, with what is on it.
export const place = object => [
  h('h1', {}, object.name),
  quiet(list(addresses(object), `ID ${object.id}`, labelText(object))),
  table('Containers', containers(({ nodeId, networkId }) => [nodeId, networkId].includes(object.id)), {
    Container: one => one.name,
    State: one =>
      backendState(one.state === 'healthy' && find(one.nodeId)?.availability === 'drain' ? 'draining' : one.state, isChecked(one)),
    Addresses: addresses, Node: one => link('nodes', find(one.nodeId)),
    Network: one => link('networks', find(one.networkId)), Service: one => link('services', find(one.serviceId)), Labels: labels,
  }, 'No containers.'),
];

export const networks = () => [
  h('h1', {}, 'Networks'),
  table('Networks', cluster.snapshot.networks, {
    Name: network => link('networks', network), Subnets: addresses, VNI: network => network.vni & VNI_MASK,
    Containers: network => containers(({ networkId }) => networkId === network.id).length,
    Options: network => list(network.encrypted ? 'encrypted' : 'not encrypted', network.internal && 'internal'), Labels: labels,
  }, 'No networks. Create one with: overlaynet network create app'),
];

export const services = () => [
  h('h1', {}, 'Services'),
  table('Services', faultsFirst(servicesWithStatus(), one => healthOf('service', one).state !== 'ok'), {
    Name: one => link('services', one), Health: healthColumn(one => healthOf('service', one)),
    'Backends in service': backendsInService(ownChecks()),
    Network: one => link('networks', find(one.networkId)), 'Service VIP': addresses, Ports: ports, Labels: labels,
  }, 'No services. Create one with: overlaynet service create --network app --port 80 web'),
];

export function service(one) {
  watch(one.id);
  const backends = [...cluster.backends.get(one.id).values()];
  const top = backends.reduce((most, { rates }) => Math.max(most, ...rates), 0);
  return [
    h('h1', {}, one.name),
    healthLine(healthOf('service', one)),
    quiet('Network ', link('networks', find(one.networkId)), ': ', list(addresses(one), ports(one), labelText(one),
      one.peering?.remotes.map(remote => `${one.peering.imported ? 'imported from' : 'fails over to'} ${remote.peer}`),
      one.peering?.exportedTo.map(peer => `exported to ${peer}`))),
    table('Backends', faultsFirst(backends, ({ state }) => toneOf(state) === 'bad'), {
      Backend: backend => backend.endpoint,
      // A peer does not say whether it checks its backends.
      State: one => isRemote(one) && one.state === 'healthy' ? badge('offered', 'quiet') : backendState(one.state, one.check),
      Origin: backend => backend.origin, Node: backend => backend.node, Address: backend => backend.address4 ?? backend.address6,
      Share: ({ share }) => [h('meter', { value: share, 'aria-hidden': 'true' }), ` ${Math.round(100 * share)} %`],
      'Open connections': backend => backend.liveFlows,
      'Connections/s': sortedBy(({ rates }) => rates.at(-1),
        ({ rates }) => rates.length > 0 ? [sparkline(rates, top), ` ${rates.at(-1).toFixed(1)}`] : null),
      'Health check': checkResult,
      Actions: backend => backendActions(backend, one),
    }, 'No backends.'),
    cluster.uncounted.length > 0
      && quiet(`Connection counts include the clients on all nodes except ${list(cluster.uncounted)}, which did not answer.`),
    h('div', { class: 'quiet' }, onDemand('What is counted', 'Connection counts include the clients on all nodes. ',
      'Connections/s leaves out what nftables balances, such as published ports and floating VIPs.')),
    h('h2', {}, 'Request path'),
    trace(one),
  ];
}

export function vips() {
  const here = vip => cluster.explained.find(({ id }) => id === vip.id) ?? {};
  // A lease may still name a holder that has died.
  const holders = vip => healthOf('vip', vip).state === 'down' ? [] : here(vip).ownership?.holders;
  const isKnown = vip => !isStale() && healthOf('vip', vip).state !== 'unknown';
  return [
    h('h1', {}, 'Floating VIPs'),
    table('Floating VIPs', cluster.snapshot.vips, {
      Name: vip => vip.name, Health: healthColumn(vip => healthOf('vip', vip)), Addresses: addresses, Mode: vip => vip.mode,
      Holder: vip => holders(vip)?.length > 0
        ? badge(holders(vip).join(', '), holders(vip).length > 1 ? 'bad' : isKnown(vip) ? 'good' : 'warn')
        : holders(vip) ? badge('none') : null,
      Takeover: vip => long(list(here(vip).ownership?.takeoverFailures.map(({ node, reason }) => `failing on ${node}: ${reason}`))),
      'Lease number': vip => here(vip).epoch > 0 ? `${here(vip).incarnation}.${here(vip).epoch}` : null,
      'Lease expires in': vip => here(vip).leaseLeftMs && `${(here(vip).leaseLeftMs / 1000).toFixed(1)} s`,
      [`State on ${cluster.status.nodeName}`]: vip => [long(list(here(vip).state, here(vip).reason)), here(vip).alarms?.length > 0
        && onDemand(h('span', { class: 'warn' }, `Warnings: ${here(vip).alarms.length}`),
          here(vip).alarms.map(alarm => h('p', {}, alarm)))],
      Actions: vip => vip.mode === 'fenced' && moveAction(vip, here(vip).holder),
    }, 'No floating VIPs. To create one, see: overlaynet floating-vip create --help'),
    cluster.snapshot.vips.filter(({ id }) => cluster.moves.has(id)).map(vip => [
      h('h2', {}, `Holder history of ${vip.name}`),
      h('ol', { class: 'way' }, cluster.moves.get(vip.id).map(move => h('li', {}, h('div', { class: 'hop' },
        h('strong', {}, find(move.nodeId)?.name ?? move.nodeId),
        h('div', { class: 'quiet' }, `lease number ${move.incarnation}.${move.epoch}`),
        h('div', { class: 'quiet' }, `since ${clock(move.sinceUnixMs)}`))))),
    ]),
    cluster.snapshot.vips.length > 0
      && [h('h2', {}, 'Floating VIP events'), eventTable(cluster.events.filter(event => event.kind.startsWith('vip')))],
  ];
}

export const sites = () => [
  h('h1', {}, 'Data centres'),
  table('Peers', cluster.peers, {
    'Peer cluster': peer => peer.name,
    Health: healthColumn(({ name }) => healthOf('peer', cluster.snapshot.peers?.find(peer => peer.name === name))),
    Managers: ({ silence }) => silence ? [badge('unreachable'), long(silence.reason)] : badge('reachable'),
    'Routes to its nodes': peer => long(Object.entries(peer.ways).map(([node, way]) => [badge(`${node}: ${way}`, toneOf(way)), ' '])),
    'Services offered': peer => long(list(peer.offers)), 'Access to this cluster': peer => peer.allow,
  }, 'No peer clusters. To add one, see: overlaynet peer --help'),
  h('h2', {}, `WireGuard tunnels on ${cluster.status.nodeName}`),
  table('Tunnels', cluster.tunnel?.peers ?? [], {
    Node: peer => peer.node, State: peer => badge(peer.connected ? 'connected' : 'disconnected'), Address: peer => peer.endpoint,
    'Latest handshake': peer => peer.handshakeAgeSeconds == null ? 'never' : `${peer.handshakeAgeSeconds} s ago`,
    'Bytes received': sortedBy(peer => peer.receivedBytes, peer => peer.receivedBytes.toLocaleString()),
    'Bytes sent': sortedBy(peer => peer.sentBytes, peer => peer.sentBytes.toLocaleString()),
  }, 'No WireGuard tunnels: this node shares no encrypted network with another node.'),
];

const eventTable = rows => table('Events', rows, {
  Time: sortedBy(event => event.at, event => clock(event.time)),
  Event: event => `${event.kind} ${event.action}`, Object: event => event.object,
  Message: event => long(event.message), 'Recorded on': event => event.node,
}, 'No events in the last hour.');

export const events = () =>
  [h('h1', {}, 'Events'), quiet(`Events of ${cluster.status.nodeName} and the managers, newest first.`), eventTable(cluster.events)];

export function search(text) {
  const wanted = text.toLowerCase();
  const fits = object => list(object.name, object.id, object.mac, object.aliases, addresses(object), labelText(object),
    object.backends?.map(({ host }) => host)).toLowerCase().includes(wanted);
  const found = [
    ...['service', 'network', 'node', 'vip'].flatMap(kind =>
      cluster.snapshot[`${kind}s`].filter(fits).map(object => ({ kind, object, view: `${kind}s`, id: object.id }))),
    ...containers(fits).map(object =>
      ({ kind: 'container', object, view: object.serviceId ? 'services' : 'networks', id: object.serviceId ?? object.networkId })),
  ];
  return [
    h('h1', {}, 'Search'),
    h('p', { class: 'quiet', role: 'status' }, `Search results: ${found.length}`),
    table('Results', found, {
      Name: ({ view, id, object }) => link(view, { id, name: object.name }), Kind: ({ kind }) => kind,
      Addresses: ({ object }) => addresses(object), ID: ({ object }) => object.id, Labels: ({ object }) => labels(object),
    }, ''),
  ];
}
