// The matrix of node-to-node reachability. A cut-off node or a partition takes two rows, however large the cluster is.
import { cluster } from './cluster.js';
import { h } from './dom.js';
import { badge, list, long, quiet, SIGNS } from './parts.js';
import { groupsOf, nodesOf } from './paths.js';
import { table } from './table.js';

// As many columns as a phone has room for, and as many rows as a browser can redraw at each refresh.
const MAX_UNGROUPED = 8, MAX_ROWS = 100;
const TUNNELS = { vxlan: 'VXLAN', wireguard: 'WireGuard' };
const STATES = {
  down: { sign: SIGNS.bad, tone: 'bad', text: 'unreachable' },
  smallPackets: { sign: SIGNS.warn, tone: 'warn', text: 'only small packets pass' },
  // Not green: the path may not have been probed.
  noFault: { sign: '·', tone: 'quiet', text: 'no fault reported' },
  unknown: { sign: '?', tone: 'quiet', text: 'unknown' },
};

// This node knows its own row without a manager.
function rows() {
  const { reachability, snapshot, status } = cluster;
  const all = reachability.rows
    ?? snapshot.nodes.filter(node => !node.witness).map(node => ({ node: node.name, reports: false, brokenPaths: [] }));
  const own = { node: status.nodeName, reports: true, brokenPaths: status.brokenPaths ?? [] };
  return all.map(row => row.node === own.node && !row.reports ? own : row);
}

function labelled(groups) {
  let number = 0;
  return groups.map(nodes => ({ nodes, label: nodes.length === 1 ? nodes[0].name : `Group ${++number} (${nodes.length}\u00a0nodes)` }));
}

// Within a group, the first and the last node stand for any two.
const pathOf = (from, to) => from.nodes[0].to.get(to.nodes.at(-1).name);
const faultsOf = path => Object.entries(path).map(([tunnel, state]) => ({ ...STATES[state], tunnel: TUNNELS[tunnel] }));

function cell(from, to) {
  if (from === to && from.nodes.length === 1) return h('td', { class: 'self' });
  const faults = faultsOf(pathOf(from, to) ?? {});
  const { sign, tone, text } = faults.find(fault => fault.tone === 'bad') ?? faults[0]
    ?? STATES[from.nodes[0].reports ? 'noFault' : 'unknown'];
  const title = `${from.label} to ${to.label}: ${list(faults.map(fault => `${fault.text} (${fault.tunnel})`)) || text}`;
  return h('td', { class: tone, title, 'aria-label': title }, sign);
}

const matrix = groups => h('div', { class: 'scroll matrix', role: 'region', tabindex: 0, 'aria-label': 'Reachability matrix' },
  h('table', {},
    h('thead', {}, h('tr', {}, h('th', {}, 'From ↓ To →'), groups.map(({ label }) => h('th', { scope: 'col' }, h('span', {}, label))))),
    h('tbody', {}, groups.map(from =>
      h('tr', {}, h('th', { scope: 'row' }, h('span', {}, from.label)), groups.map(to => cell(from, to)))))));

const legend = () => h('ul', { class: 'legend', 'aria-label': 'Legend' },
  Object.values(STATES).map(({ sign, tone, text }) => h('li', {}, h('span', { class: tone }, sign), ` ${text}`)));

function brokenPaths(groups) {
  const byLastNode = new Map(groups.map(group => [group.nodes.at(-1).name, group]));
  const paths = groups.flatMap(from => [...from.nodes[0].to].filter(([name]) => byLastNode.has(name))
    .flatMap(([name, path]) => faultsOf(path).map(fault => ({ ...fault, from, to: byLastNode.get(name) }))));
  return table('Broken paths', paths, {
    From: ({ from }) => from.label, To: ({ to }) => to.label, State: ({ text, tone }) => badge(text, tone), Tunnel: ({ tunnel }) => tunnel,
  }, 'No node reports a broken path.');
}

export function reachability() {
  if (!cluster.reachability) return [h('h1', {}, 'Reachability'), quiet('Loading…')];
  const nodes = nodesOf(rows());
  const groups = labelled(nodes.length > MAX_UNGROUPED ? groupsOf(nodes) : nodes.map(node => [node]));
  const shared = groups.filter(group => group.nodes.length > 1);
  const { failure } = cluster.reachability;
  return [
    h('h1', {}, 'Reachability'),
    quiet(`${nodes.filter(node => node.reports).length} of ${nodes.length} nodes report. `,
      'A node probes only the nodes that have containers in its networks.'),
    failure && h('div', { class: 'notice' }, badge("No report from a manager, so only this node's row is known.", 'warn'), long(failure)),
    matrix(groups.slice(0, MAX_ROWS)),
    legend(),
    groups.length > MAX_ROWS && quiet(`The matrix shows the ${MAX_ROWS} rows with the most faults, of ${groups.length}. The list has all.`),
    shared.length > 0 && [
      h('h2', {}, 'Groups of nodes with the same results'),
      table('Groups', shared, { Group: ({ label }) => label, Nodes: group => long(list(group.nodes.map(node => node.name))) }),
    ],
    h('h2', {}, 'Broken paths'),
    brokenPaths(groups),
  ];
}
