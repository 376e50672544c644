// A request's path as a picture: the client, the VIP, the nodes and the backends. It marks the hop that lost the packet.
import { report } from './api.js';
import { cluster } from './cluster.js';
import { h, changed } from './dom.js';
import { badge, choice, form, long, onDemand, quiet } from './parts.js';

const MOST_BOXES = 12;
const STAGES = ['client', 'vip', 'host', 'underlay', 'nodes', 'backends'];
const STAGE_OF_HOP = {
  route: 'client', socket: 'client', target: 'vip', balancer: 'vip', tunnel: 'vip', kernel: 'vip', underlay: 'nodes', mtu: 'nodes',
};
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

function picture(report, service) {
  const isBroken = path => path.hops.some(hop => !hop.ok) || (path.probe && path.probe.outcome !== 'answered');
  const path = report.paths.find(isBroken) ?? report.paths[0] ?? { hops: [] };
  const names = { client: report.from, vip: service.name };
  const notes = [
    ...path.hops.flatMap(hop => notesOn(hop, report)), ...report.hops.map(hop => ({ ...hop, stage: 'client' })), ...probeNotes(path),
  ].map(note => ({ ...note, object: names[note.stage] ?? note.object }));
  return h('ol', { class: 'way', 'aria-label': 'Request path from the client to the backends' },
    STAGES.map(stage => boxes(notes.filter(note => note.stage === stage))));
}

// A hop that fails because its packet was lost elsewhere is an effect, and the fault goes to that place.
function notesOn(hop, report) {
  const [note, loss] = [{ ...hop, stage: STAGE_OF_HOP[hop.hop] ?? 'backends' }, hop.loss];
  if (hop.hop === 'avoided') return [{ ...note, ok: false, effect: 'not used' }];
  if (!loss) return [note];
  const mark = `${loss.isReply ? 'reply' : 'packet'} ${loss.isLost ? 'lost' : 'last seen'} here`;
  const cause = { ...placeOf(loss, report), ok: false, mark, message: loss.text, remedy: hop.remedy };
  // A kernel hop is the verdict on the probe, and no place of its own.
  return hop.hop === 'kernel' ? [cause] : [cause, { ...note, effect: 'affected', remedy: null }];
}

function placeOf({ node, container, missedBy }, report) {
  if (missedBy) return { stage: 'underlay', object: `Network from ${node} to ${missedBy}` };
  if (container) return { stage: container === report.from && node === report.node ? 'client' : 'backends', object: container };
  return { stage: node === report.node ? 'host' : 'nodes', object: node };
}

function probeNotes({ address, probe, hops }) {
  if (!probe) return [];
  const outcome = probe.outcome === 'silent' ? 'timed out' : probe.outcome;
  const message = `${address}: ${outcome}${probe.backend ? ` (backend ${probe.backend})` : ''}`;
  return [{ stage: 'vip', ok: probe.outcome === 'answered', message, effect: hops.some(hop => hop.loss) && 'affected' }];
}

const rank = ({ ok, mark, effect }) => mark ? 0 : ok ? 3 : effect ? 2 : 1;

// A box for each object, with its worst note, or else its last.
function boxes(notes) {
  const shown = new Map();
  for (const note of notes) {
    const before = shown.get(note.object);
    if (!before || before.ok || rank(note) < rank(before)) shown.set(note.object, note);
  }
  const all = [...shown.values()].sort((one, other) => rank(one) - rank(other));
  return all.length > 0 && h('li', {}, h('ul', {}, all.slice(0, MOST_BOXES).map(note => h('li', {}, box(note))),
    all.length > MOST_BOXES && h('li', { class: 'quiet' }, `and ${all.length - MOST_BOXES} more`)));
}

function box({ object, ok, mark, effect, message, remedy }) {
  const title = ok ? badge(object, 'good')
    : effect ? badge(`${object}: ${effect}`, 'warn') : badge(`${object}: ${mark ?? 'failed'}`, 'bad');
  return h('div', { class: ok || effect ? 'hop' : mark ? 'hop broken lost' : 'hop broken' },
    title, long(message), !ok && remedy && onDemand('Remedy', h('code', {}, remedy)));
}
