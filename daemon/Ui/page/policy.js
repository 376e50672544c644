// Who connects to whom in the networks that have a policy: clients on the left, servers on the right.
import { cluster } from './cluster.js';
import { h } from './dom.js';
import { badge, list, long, quiet } from './parts.js';
import { sortedBy, table } from './table.js';

// In the units of the drawing. Longer names are cut, and stand in full in the table.
const WIDTH = 600, LABEL = 170, ROW = 28, MAX_NAME = 22;
const MAX_DRAWN = 200;
const PROTOCOLS = { 1: () => 'ping', 6: port => `${port}`, 17: port => `${port}/udp` };
const VERDICTS = {
  allowed: { text: 'allowed', tone: 'good' },
  tolerated: { text: 'no rule', tone: 'warn' },
  denied: { text: 'denied', tone: 'bad' },
};

/** @type {(flow: object) => {text: string, tone: string}} */
const verdictOf = ({ verdict }) => VERDICTS[verdict.rule ? 'allowed' : verdict.allowed ? 'tolerated' : 'denied'];
/** @type {(flow: object) => string} */
const portOf = ({ protocol, port }) => PROTOCOLS[protocol]?.(port) ?? `protocol ${protocol}`;
// All addresses on the internet are one point of the map.
/** @type {(flow: object) => string} */
const serverOf = ({ to }) => to.at(-1) === 'internet' ? 'internet' : to[0];

/** @type {(names: string[], x: number, anchor: string) => Element[]} */
const column = (names, x, anchor) => names.map((name, row) => h('text', { x, y: (row + 0.65) * ROW, 'text-anchor': anchor },
  name.length > MAX_NAME ? `${name.slice(0, MAX_NAME - 1)}…` : name));

/** @type {(network: string, flows: object[]) => Element} */
function map(network, flows) {
  const lines = [...Map.groupBy(flows, flow => `${flow.from[0]} ${serverOf(flow)} ${verdictOf(flow).tone}`).values()].slice(0, MAX_DRAWN);
  const clients = [...new Set(lines.map(([flow]) => flow.from[0]))].sort();
  const servers = [...new Set(lines.map(([flow]) => serverOf(flow)))].sort();
  const height = Math.max(clients.length, servers.length) * ROW;
  return h('svg', { class: 'map', viewBox: `0 0 ${WIDTH} ${height}`, role: 'img', 'aria-label': `Map of network ${network}` },
    lines.map(same => {
      const [flow] = same, { text, tone } = verdictOf(flow);
      // Lines with different verdicts between the same two names lie side by side.
      const shift = ROW / 2 + 4 * (Object.values(VERDICTS).indexOf(verdictOf(flow)) - 1);
      const [from, to] = [clients.indexOf(flow.from[0]) * ROW + shift, servers.indexOf(serverOf(flow)) * ROW + shift];
      return h('path', {
        class: tone, d: `M${LABEL} ${from}C${WIDTH / 2} ${from} ${WIDTH / 2} ${to} ${WIDTH - LABEL} ${to}`,
        'aria-label': `${flow.from[0]} to ${serverOf(flow)} ${list([...new Set(same.map(portOf))])}: ${text}`,
      });
    }),
    column(clients, LABEL - 8, 'end'), column(servers, WIDTH - LABEL + 8, 'start'));
}

/** @type {(recorded: {network: string, flows: object[], gaps: string[]}) => Element[]} */
function section({ network, flows, gaps }) {
  const { ingress = [], egress = [] } = cluster.snapshot.networks.find(({ name }) => name === network)?.policy ?? {};
  return [
    h('h2', {}, network),
    quiet(`Ingress: ${list(ingress) || 'open'}. Egress: ${list(egress) || 'open'}.`),
    gaps.map(gap => h('div', { class: 'notice' }, badge(gap, 'warn'))),
    flows.length > 0 && map(network, flows),
    table(`Flows of ${network}`, flows, {
      From: flow => long(flow.from[0]), To: flow => long(flow.to[0]), Port: portOf,
      Verdict: flow => badge(verdictOf(flow).text, verdictOf(flow).tone), Rule: flow => long(flow.verdict.rule),
      'Last seen': sortedBy(flow => flow.lastSeenUnixMs, flow => new Date(flow.lastSeenUnixMs).toLocaleString()),
    }, 'No flows have been recorded.'),
  ];
}

/** @type {() => Element[]} */
export function policy() {
  if (!cluster.flows) return [h('h1', {}, 'Policy'), quiet('Loading…')];
  return [
    h('h1', {}, 'Policy'),
    cluster.flows.length === 0
      ? quiet('No network has a policy. Record who connects to whom with: overlaynet policy mode --network app --ingress audit')
      : quiet('Clients are on the left. Solid lines are allowed, dashed ones have no rule, and dotted ones are denied.'),
    cluster.flows.map(section),
  ];
}
