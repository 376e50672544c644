// What several views are made of.
import { h } from './dom.js';

const TONES = {
  quiet: ['unchecked'],
  good: ['ok', 'healthy', 'ready', 'active', 'reachable', 'direct', 'gateway', 'connected'],
  bad: ['unhealthy', 'unreachable', 'down', 'gone', 'error', 'disconnected', 'none'],
};
const MAX_CLOSED_TEXT = 80;
export const SIGNS = { quiet: '○', good: '●', warn: '▲', bad: '✖' };

export const toneOf = word => Object.keys(TONES).find(tone => TONES[tone].includes(word)) ?? 'warn';
export const badge = (word, tone = toneOf(word)) =>
  h('span', { class: tone }, h('span', { 'aria-hidden': 'true' }, SIGNS[tone], '\u00a0'), word);
export const quiet = (...text) => h('p', { class: 'quiet' }, text);
export const onDemand = (summary, ...details) => h('details', {}, h('summary', {}, summary), details);
export const list = (...values) => values.flat().filter(Boolean).join(', ');
export const labelText = object => list(Object.entries(object.labels ?? {}).map(([key, value]) => `${key}=${value}`));
export const labels = object => long(labelText(object));
export const clock = time => new Date(time).toLocaleTimeString();
export const link = (view, object) => object && h('a', { href: `#${view}/${object.id}` }, object.name);

// A long text shows its first clause, or else its first words, and opens on demand.
export function long(text) {
  if (typeof text !== 'string' || text.length <= MAX_CLOSED_TEXT) return text && h('div', { class: 'long' }, text);
  const head = text.slice(0, MAX_CLOSED_TEXT);
  const [summary] = /^.{30,}?[:;.](?= )/s.exec(head) ?? /^.{30,}(?= )/s.exec(head) ?? [head];
  return h('div', { class: 'long cut' }, onDemand(summary, text.slice(summary.length)));
}

export function sparkline(values, top) {
  const points = values.map((value, index) => `${64 * index / Math.max(1, values.length - 1)},${21 - 20 * value / (top || 1)}`);
  return h('svg', { width: 64, height: 22, role: 'img', 'aria-label': `Peak: ${Math.max(0, ...values).toFixed(1)} per second` },
    h('polyline', { points: points.join(' ') }));
}

// options: pairs of value and text.
export const choice = (text, name, options) =>
  h('label', {}, text, ' ', h('select', { name }, options.map(([value, shown]) => h('option', { value }, shown))));

export const form = (submit, ...children) => h('form', {
  class: 'controls',
  onsubmit(event) {
    event.preventDefault();
    submit(Object.fromEntries(new FormData(event.target)));
  },
}, children);
