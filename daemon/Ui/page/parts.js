// What several views are made of.
import { h, changed } from './dom.js';

const PAGE = 50;
const pages = new Map();
addEventListener('hashchange', () => pages.clear());

const TONES = {
  good: ['healthy', 'ready', 'active', 'reachable', 'direct', 'gateway', 'connected'],
  bad: ['unhealthy', 'unreachable', 'down', 'gone', 'error', 'disconnected', 'none'],
};
const SIGNS = { good: '●', warn: '▲', bad: '✖' };

export const toneOf = word => Object.keys(TONES).find(tone => TONES[tone].includes(word)) ?? 'warn';
export const badge = (word, tone = toneOf(word)) =>
  h('span', { class: tone }, h('span', { 'aria-hidden': 'true' }, SIGNS[tone], ' '), word);
export const quiet = (...text) => h('p', { class: 'quiet' }, text);
export const long = text => h('span', { class: 'long' }, text);
export const list = (...values) => values.flat().filter(Boolean).join(', ');
export const labels = object => list(Object.entries(object.labels ?? {}).map(([key, value]) => `${key}=${value}`));
export const clock = time => new Date(time).toLocaleTimeString();
export const link = (view, object) => object && h('a', { href: `#${view}/${object.id}` }, object.name);

// columns: a function of a row for each heading. Only one page of rows is ever in the document.
export function table(name, rows, columns, whenEmpty = 'None.') {
  if (rows.length === 0) return quiet(whenEmpty);
  const last = Math.ceil(rows.length / PAGE) - 1;
  const page = Math.min(pages.get(name) ?? 0, last);
  const shown = rows.slice(page * PAGE, (page + 1) * PAGE);
  const turn = (text, to) => h('button', { disabled: to < 0 || to > last, onclick() { pages.set(name, to); changed(); } }, text);
  return h('div', {},
    h('div', { class: 'scroll', role: 'region', tabindex: 0, 'aria-label': name }, h('table', {},
      h('thead', {}, h('tr', {}, Object.keys(columns).map(heading => h('th', { scope: 'col' }, heading)))),
      h('tbody', {}, shown.map(row => h('tr', {}, Object.values(columns).map(cell => h('td', {}, cell(row) ?? '–'))))))),
    last > 0 && h('div', { class: 'controls' }, turn('Previous', page - 1), turn('Next', page + 1),
      `${page * PAGE + 1} to ${page * PAGE + shown.length} of ${rows.length}`));
}

export function sparkline(values, top) {
  const points = values.map((value, index) => `${100 * index / Math.max(1, values.length - 1)},${21 - 20 * value / (top || 1)}`);
  return h('svg', { width: 100, height: 22, role: 'img', 'aria-label': `Peak: ${Math.max(0, ...values).toFixed(1)} per second` },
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
