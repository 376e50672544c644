// Doctor's findings, and when they are fetched again. A run sends probes, so it follows changes of health instead of every refresh.
import { report } from './api.js';
import { cluster } from './cluster.js';
import { h, changed } from './dom.js';
import { badge, clock, onDemand } from './parts.js';

const MAX_FINDINGS = 20;
// Doctor reports most faults only when they have lasted for 5 s.
const SETTLE_MS = 6000, MIN_PAUSE_MS = 30000, MAX_PAUSE_MS = 120000;
let last = null, isRunning = false, health = null, settlesAt = 0;

async function examine() {
  const startedAt = Date.now();
  isRunning = true;
  changed();
  last = { ...await report(['doctor', '--json']), startedAt, finishedAt: Date.now() };
  isRunning = false;
  changed();
}

// Without the reasons, whose counts and durations change while a fault stays the same.
const healthOf = ({ health, parts, brokenPaths, managersReachable }) => JSON.stringify([
  health?.entries.filter(({ state }) => state !== 'ok').map(({ id, state, check }) => [id, state, check]),
  parts.filter(({ ok }) => !ok).map(({ name }) => name), brokenPaths, managersReachable, Boolean(cluster.trouble)]);

function examineIfDue() {
  const [now, current] = [Date.now(), healthOf(cluster.status)];
  if (health !== null && current !== health) settlesAt = now + SETTLE_MS;
  health = current;
  if (isRunning || document.hidden) return;
  const hasNews = last?.startedAt < settlesAt && settlesAt <= now;
  if (!last || now - last.finishedAt >= (hasNews ? MIN_PAUSE_MS : MAX_PAUSE_MS)) examine();
}

export function findings(all) {
  const faults = faultsOf(all).sort((one, other) => (other.severity === 'error') - (one.severity === 'error'));
  return h('ul', { class: 'findings' },
    faults.slice(0, MAX_FINDINGS).map(fault => finding(fault, all.filter(({ cause }) => isSame(cause, fault)))),
    faults.length > MAX_FINDINGS && h('li', {}, `and ${faults.length - MAX_FINDINGS} more`));
}

const faultsOf = all => all.filter(({ cause }) => !cause);
const isSame = (cause, { check, object }) => cause && cause.check === check && cause.object === object;

function finding({ severity, object, message, remedy }, effects) {
  return h('li', {}, badge(severity), ' ', h('strong', {}, object), ': ', message, remedy && onDemand('Remedy', remedy),
    effects.length > 0 && onDemand('Effects', effects.map(effect => h('p', {}, `${effect.object}: ${effect.message}`))));
}

// Doctor runs only while this is drawn. The last findings stay until it has new ones.
export function diagnostics() {
  examineIfDue();
  return [
    h('div', { class: 'controls' }, h('button', { onclick: examine, disabled: isRunning }, 'Run checks again'),
      isRunning || !last ? 'Running checks…'
        : last.failure ?? `Checks finished at ${clock(last.finishedAt)}. Findings: ${faultsOf(last.findings).length}`),
    findings(last?.findings ?? []),
  ];
}
