// The overview's status tiles: how many objects of each kind the health summary shows in each state.
import { cluster } from './cluster.js';
import { h } from './dom.js';
import { healthOf, isStale } from './health.js';
import { badge, list } from './parts.js';

const FAULTS = ['down', 'degraded', 'unknown'];

/** @type {(title: string, kind: string, objects: {id: string}[], view?: string) => Element} */
function tile(title, kind, objects, view) {
  const states = objects.map(object => healthOf(kind, object).state);
  /** @type {(state: string) => number} */
  const count = state => states.filter(one => one === state).length;
  const faults = list(FAULTS.map(state => count(state) > 0 && `${count(state)} ${state}`));
  const tone = objects.length === 0 ? 'quiet' : count('down') > 0 ? 'bad' : faults || isStale() ? 'warn' : 'good';
  const verdict = objects.length === 0 ? 'none' : `${faults || 'all ok'}${isStale() ? ' (stale)' : ''}`;
  return h('li', { class: `tile tile-${tone}` },
    h('div', {}, view ? h('a', { href: `#${view}` }, title) : title), h('strong', {}, objects.length), badge(verdict, tone));
}

/** @type {() => Element} */
export const tiles = () => h('ul', { class: 'tiles', 'aria-label': 'Cluster status' },
  tile('Nodes', 'node', cluster.snapshot.nodes),
  tile('Services', 'service', cluster.snapshot.services, 'services'),
  tile('Floating VIPs', 'vip', cluster.snapshot.vips, 'vips'));
