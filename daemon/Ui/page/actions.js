// Buttons that change something. Each says first what it will do, and which command does the same.
import { run } from './api.js';
import { cluster, refresh } from './cluster.js';
import { h } from './dom.js';
import { choice, form, quiet } from './parts.js';

// words: the command, from the value of the field if there is one.
function action(verb, name, effect, words, field = () => null) {
  function open() {
    const dialog = document.querySelector('dialog');
    const [command, outcome] = [h('code'), h('p', { class: 'bad', role: 'alert' })];
    const controls = form(async ({ value }) => {
      const { code, error } = await run(words(value));
      outcome.textContent = error;
      if (code === 0) dialog.close();
      refresh();
    }, field(), h('button', { type: 'button', onclick: () => dialog.close() }, 'Cancel'),
    h('button', { type: 'submit', disabled: !cluster.allowChanges }, verb));
    controls.oninput = () => { command.textContent = ['overlaynet', ...words(controls.elements.value?.value)].join(' '); };
    controls.oninput();
    dialog.replaceChildren(h('h2', { id: 'action' }, `${verb} ${name}`), h('p', {}, effect), h('p', {}, command),
      cluster.allowChanges ? '' : quiet('The web UI is read-only. Run the command above, or restart "overlaynet ui" with --allow-changes.'),
      outcome, controls);
    dialog.showModal();
  }
  return h('button', { 'aria-label': `${verb} ${name}`, onclick: open }, verb);
}

export function backendActions({ endpoint: name, state, weight, origin }, service) {
  const which = ['--network', cluster.byId.get(service.networkId).name, name];
  // A peer cluster's backends are managed in that cluster.
  return state !== 'gone' && !['import', 'failover'].includes(origin) && [
    ['draining', 'maintenance'].includes(state)
      ? action('Activate', name, 'The backend will receive new connections again.', () => ['endpoint', 'activate', ...which])
      : action('Drain', name,
        `The backend will receive no new connections. Open connections are closed after ${service.drainSeconds} s.`,
        () => ['endpoint', 'drain', '--detach', ...which]),
    action('Set weight', name, "A backend's share of new connections is its weight divided by the sum of all backends' weights.",
      value => ['endpoint', 'set-weight', ...which, value],
      () => h('label', {}, 'Weight ', h('input', { name: 'value', type: 'number', min: 0, max: 65535, value: weight, required: true }))),
  ];
}

export const nodeAction = ({ name, availability }) => availability === 'active'
  ? action('Drain', name, 'The node will accept no new containers, and its backends will receive no new connections.',
    () => ['node', 'drain', name])
  : action('Activate', name, 'The node will accept new containers and connections again.', () => ['node', 'activate', name]);

export const moveAction = ({ name }, holder) =>
  action('Move', name,
    'The floating VIP will move to the selected node and stay there regardless of priorities. Open connections are closed.',
    node => ['floating-vip', 'move', name, node],
    () => choice('Target node', 'value',
      cluster.snapshot.nodes.filter(node => node.name !== holder && !node.witness).map(node => [node.name, node.name])));
