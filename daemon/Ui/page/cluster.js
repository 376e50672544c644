// What the page knows of the cluster, and how that is kept fresh.
import { get, lines } from './api.js';
import { changed } from './dom.js';

const INTERVAL_MS = 2000, REST_PER_WORK = 50, MOST_INTERVAL_MS = 15000, GONE_SHOWN_MS = 60000;
const MOST_EVENTS = 1000, MOST_POINTS = 240, MOST_WATCHED = 5, MOST_MOVES = 8;
const MAX_SILENCE_MS = 10000;

export const cluster = {
  trouble: '', allowChanges: false, status: null, snapshot: null, byId: new Map(), events: [],
  explained: [], tunnel: null, peers: [],
  // While the matrix is shown: { rows } from a manager, or { failure }.
  reachability: null,
  // While the policy is shown: the recorded flows of each network.
  flows: null,
  // By a service's id: its backends by name, each with its rates so far. Kept for the newest few that were looked at.
  backends: new Map(),
  // The nodes whose connections are missing from the counts of the service that is shown.
  uncounted: [],
  // The entries of the health summary, by KIND/ID.
  health: new Map(),
  // By a VIP's id: its holders as seen by this page.
  moves: new Map(),
};

export function watch(serviceId) {
  if (cluster.backends.has(serviceId)) return;
  cluster.backends.set(serviceId, new Map());
  if (cluster.backends.size > MOST_WATCHED) cluster.backends.delete(cluster.backends.keys().next().value);
  refresh();
}

let wake = () => {}, isAsked = false;

export function refresh() {
  isAsked = true;
  wake();
}

// A large cluster is read less often, and none while the page is hidden.
export async function follow() {
  cluster.allowChanges = await get('allow-changes');
  document.addEventListener('visibilitychange', refresh);
  followEvents();
  for (let shortest = Infinity; ;) {
    const began = performance.now();
    isAsked = false;
    if (!document.hidden) {
      const overdue = setTimeout(() => {
        cluster.trouble = 'The daemon does not answer, so this page may be out of date.';
        changed();
      }, MAX_SILENCE_MS);
      cluster.trouble = await read().then(() => '', error => `Refresh failed, so this page may be out of date: ${error.message}`);
      clearTimeout(overdue);
      shortest = Math.min(1.5 * shortest + 1, performance.now() - began);
      changed();
    }
    if (!isAsked) {
      await new Promise(resolve => setTimeout(wake = resolve, Math.min(Math.max(INTERVAL_MS, REST_PER_WORK * shortest), MOST_INTERVAL_MS)));
    }
  }
}

async function read() {
  const status = await get('v1/status');
  if (status.registryRevision !== cluster.snapshot?.revision) take(await get('v1/snapshot'));
  cluster.status = status;
  cluster.health = new Map(status.health?.entries.map(entry => [`${entry.kind}/${entry.id}`, entry]));
  if (location.hash.startsWith('#reachability')) readReachability();
  else cluster.reachability = null;
  cluster.flows = location.hash.startsWith('#policy') ? await get('v1/policy/flows') : null;
  if (location.hash.startsWith('#vips')) cluster.explained = await get('v1/vip-explain');
  if (location.hash.startsWith('#sites')) [cluster.tunnel, cluster.peers] = await Promise.all([get('v1/tunnel'), get('v1/peering')]);
  for (const [id, known] of cluster.backends) {
    // Counting asks every node, so only the service that is shown is counted.
    if (!cluster.byId.has(id) || location.hash !== `#services/${id}`) continue;
    const [reports, traffic] = await Promise.all([get(`v1/services/${id}/backends`), get(`v1/services/${id}/traffic`)]);
    cluster.uncounted = traffic.filter(({ backends }) => !backends).map(({ node }) => node);
    sample(known, reports, countsByBackend(traffic));
  }
}

let isAskingManager = false;

// Nothing waits for this: a worker asks a manager, which may be out of reach.
async function readReachability() {
  if (isAskingManager) return;
  isAskingManager = true;
  cluster.reachability = await get('v1/reachability', AbortSignal.timeout(MAX_SILENCE_MS))
    .then(rows => ({ rows }), error => ({ failure: error.name === 'TimeoutError' ? 'The request timed out.' : error.message }));
  isAskingManager = false;
  changed();
}

function take(snapshot) {
  const kinds = [snapshot.nodes, snapshot.networks, snapshot.services, snapshot.endpoints, snapshot.vips];
  const { compare } = new Intl.Collator('en', { numeric: true });
  for (const objects of kinds) objects.sort((one, other) => compare(one.name, other.name));
  cluster.snapshot = snapshot;
  cluster.byId = new Map(kinds.flat().map(object => [object.id, object]));
  for (const vip of snapshot.vips) {
    const holder = snapshot.vipHolders.find(({ set }) => set === (vip.syncGroup ? `group-${vip.syncGroup}` : vip.id));
    const moves = cluster.moves.get(vip.id) ?? [];
    if (holder?.nodeId && holder.epoch !== moves.at(-1)?.epoch) cluster.moves.set(vip.id, [...moves, holder].slice(-MOST_MOVES));
  }
}

// By a backend's name: its counters by node.
function countsByBackend(traffic) {
  const counts = new Map();
  for (const { node, backends = [] } of traffic) {
    for (const count of backends) counts.set(count.endpoint, (counts.get(count.endpoint) ?? new Map()).set(node, count));
  }
  return counts;
}

const sum = numbers => numbers.reduce((total, number) => total + number, 0);

// A container that has ended is out of the registry at once. It stays in sight for a while, or nobody would see what happened.
function sample(known, reports, traffic) {
  const at = Date.now();
  for (const backend of reports) {
    const before = known.get(backend.endpoint);
    let rates = before?.rates ?? [];
    const counts = traffic.get(backend.endpoint) ?? new Map();
    // Node by node, so that a node that restarts or misses a reading causes no spike.
    const increases = [...counts].map(([node, { connections }]) => Math.max(0, connections - before?.counts.get(node)?.connections))
      .filter(Number.isFinite);
    if (increases.length > 0 && at > before.at) rates.push(1000 * sum(increases) / (at - before.at));
    // Older points are thinned out, so that the line still begins where the page was opened.
    if (rates.length > MOST_POINTS) rates = rates.filter((_, index) => index % 2 === 0);
    known.set(backend.endpoint, { ...backend, at, rates, counts, liveFlows: sum([...counts.values()].map(one => one.liveFlows)) });
  }
  for (const [name, backend] of known) {
    if (at - backend.at > GONE_SHOWN_MS) known.delete(name);
    else if (backend.at !== at) Object.assign(backend, { state: 'gone', share: 0, liveFlows: 0 });
  }
}

// Newest first. After a break the stream repeats its events.
function addEvent(event) {
  const { events } = cluster;
  if (events.some(({ sequence, node }) => sequence === event.sequence && node === event.node)) return;
  const at = Date.parse(event.time), older = events.findIndex(other => other.at <= at);
  events.splice(older < 0 ? events.length : older, 0, { ...event, at });
  events.splice(MOST_EVENTS);
}

// The managers' events too: only one of them records a change of health.
async function followEvents() {
  try {
    for await (const line of lines('v1/events?follow=true&cluster=true&since=1h')) {
      addEvent(JSON.parse(line));
      changed();
    }
  } catch {
    // The next reading of the status says what is wrong.
  }
  setTimeout(followEvents, INTERVAL_MS);
}
