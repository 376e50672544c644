// The way of one name as a picture: client, VIP, backends, and their nodes.
import { report } from './api.js';
import { cluster } from './cluster.js';
import { h, changed } from './dom.js';
import { badge, choice, form, long, onDemand, quiet } from './parts.js';

const MOST_BOXES = 12;
const traces = new Map();

export function trace(service) {
  const clients = cluster.snapshot.endpoints.filter(({ kind, nodeId, networkId, netns }) =>
    kind === 'container' && netns && nodeId === cluster.status.nodeId && networkId === service.networkId);
  if (clients.length === 0) return quiet("To trace a request, first attach a container on this node to the service's network.");
  async function start({ client }) {
    traces.set(service.id, {});
    changed();
    traces.set(service.id, await report(['trace', '--json', client, service.name]));
    changed();
  }
  const last = traces.get(service.id);
  return [
    form(start, choice('From container', 'client', clients.map(({ id, name }) => [id, name])),
      h('button', { id: 'trace' }, 'Trace')),
    h('div', { 'aria-live': 'polite' }, last && (last.paths ? picture(last, service) : quiet(last.failure ?? 'Tracing…'))),
  ];
}

function picture({ from, hops, paths }, service) {
  const isBroken = path => path.hops.some(hop => !hop.ok) || (path.probe && path.probe.outcome !== 'answered');
  const path = paths.find(isBroken) ?? paths[0] ?? { hops: [] };
  const among = (...kinds) => path.hops.filter(hop => kinds.includes(hop.hop));
  const [route, vip, underlay] = [among('route'), among('target', 'balancer', 'tunnel'), among('underlay')];
  const behind = path.hops.filter(hop => ![route, vip, underlay].some(stage => stage.includes(hop)));
  const probe = path.probe ? [{ ok: path.probe.outcome === 'answered', message: `${path.address}: ${path.probe.outcome}` }] : [];
  const stages = [box(from, [...route, ...hops]), box(service.name, [...vip, ...probe]), boxes(behind), boxes(underlay)];
  return h('ol', { class: 'way', 'aria-label': 'Request path from the client to the backends' },
    stages.map(stage => stage && h('li', {}, stage)));
}

function boxes(hops) {
  const names = [...new Set([...hops.filter(hop => !hop.ok), ...hops].map(hop => hop.object))];
  return names.length > 0 && h('ul', {},
    names.slice(0, MOST_BOXES).map(name => h('li', {}, box(name, hops.filter(hop => hop.object === name)))),
    names.length > MOST_BOXES && h('li', { class: 'quiet' }, `and ${names.length - MOST_BOXES} more`));
}

function box(name, hops) {
  const fault = hops.find(hop => !hop.ok);
  return h('div', { class: fault ? 'hop broken' : 'hop' }, fault ? badge(`${name}: failed`, 'bad') : badge(name, 'good'),
    long((fault ?? hops.at(-1))?.message), fault?.remedy && onDemand('Remedy', h('code', {}, fault.remedy)));
}
