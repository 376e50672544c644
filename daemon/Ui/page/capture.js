// Packets of a network or a service on this node, decoded as they come.
import { lines } from './api.js';
import { cluster } from './cluster.js';
import { h, changed } from './dom.js';
import { choice, form, quiet } from './parts.js';

let packets = [], isRunning = false;

async function start({ target }) {
  [packets, isRunning] = [[], true];
  changed();
  try {
    for await (const line of lines('capture', ['capture', ...target.split(' ')])) {
      packets.push(line);
      changed();
    }
  } catch (error) {
    packets.push(error.message);
  }
  isRunning = false;
  changed();
}

export function capture() {
  const targets = kind => cluster.snapshot[`${kind}s`].map(({ id, name }) => [`--${kind} ${id}`, `${kind} ${name}`]);
  return [
    h('h1', {}, 'Packet capture'),
    quiet(`Captures on ${cluster.status.nodeName} for 10 s or 2,000 packets. `,
      'To filter packets or capture on several nodes, run "overlaynet capture".'),
    form(start, choice('Network or service', 'target', [...targets('network'), ...targets('service')]),
      h('button', { id: 'start', disabled: isRunning }, isRunning ? 'Capturing…' : 'Start capture'),
      !isRunning && packets.length > 0 && h('a', { href: 'capture.pcapng', download: true }, 'Download for Wireshark (pcapng)')),
    packets.length > 0 && h('pre', { class: 'scroll', role: 'region', tabindex: 0, 'aria-label': 'Packets' }, packets.join('\n')),
  ];
}
