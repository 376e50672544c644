// A table with pages and sortable columns. On a phone, style.css shows each row as a card.
import { h, changed } from './dom.js';
import { quiet } from './parts.js';

const PAGE = 50;
const { compare } = new Intl.Collator('en', { numeric: true });
// Both by a table's name.
const pages = new Map(), orders = new Map();
addEventListener('hashchange', () => pages.clear());

// A column that is sorted by a number instead of its text.
export const sortedBy = (key, cell) => Object.assign(row => cell(row), { key });

function sorted(rows, cell, sign) {
  const key = cell.key ? row => cell.key(row) ?? -1 : row => h('td', {}, cell(row)).textContent;
  return rows.map(row => [key(row), row]).sort(([a], [b]) => sign * (cell.key ? a - b : compare(a, b))).map(([, row]) => row);
}

function header(name, heading) {
  if (heading === 'Actions') return h('th', { scope: 'col', class: 'fixed' }, heading);
  const sign = orders.get(name)?.heading === heading ? orders.get(name).sign : 0;
  function onclick() {
    orders.set(name, sign < 0 ? null : { heading, sign: sign ? -1 : 1 });
    pages.delete(name);
    changed();
  }
  return h('th', { scope: 'col', 'aria-sort': sign !== 0 && (sign > 0 ? 'ascending' : 'descending') },
    h('button', { title: `Sort by ${heading}`, onclick }, heading));
}

/** @type {(content: Element) => boolean} */
const isEmpty = content => ['', '–'].includes(content.textContent);

// Leaves out the columns that are empty in every row, unless the table is sorted by one.
/** @type {(name: string, rows: object[], columns: Record<string, Function>) => Element} */
function grid(name, rows, columns) {
  const cells = rows.map(row => new Map(Object.entries(columns).map(([heading, cell]) => [heading, h('div', {}, cell(row) ?? '–')])));
  const headings = Object.keys(columns)
    .filter(heading => orders.get(name)?.heading === heading || cells.some(row => !isEmpty(row.get(heading))));
  return h('table', { class: rows.length === 1 && 'single' },
    h('thead', {}, h('tr', {}, headings.map(heading => header(name, heading)))),
    h('tbody', {}, cells.map(row => h('tr', {}, headings.map(heading =>
      h('td', { 'data-heading': heading, class: isEmpty(row.get(heading)) && 'empty' }, row.get(heading)))))));
}

// columns: a function of a row for each heading. Only one page of rows is ever in the document.
export function table(name, rows, columns, whenEmpty = 'None.') {
  if (rows.length === 0) return quiet(whenEmpty);
  const { heading, sign } = orders.get(name) ?? {};
  const last = Math.ceil(rows.length / PAGE) - 1;
  const page = Math.min(pages.get(name) ?? 0, last);
  const shown = (heading in columns ? sorted(rows, columns[heading], sign) : rows).slice(page * PAGE, (page + 1) * PAGE);
  const turn = (text, to) => h('button', { disabled: to < 0 || to > last, onclick() { pages.set(name, to); changed(); } }, text);
  return h('div', {},
    h('div', { class: 'scroll', role: 'region', tabindex: 0, 'aria-label': name }, grid(name, shown, columns)),
    last > 0 && h('div', { class: 'controls' }, turn('Previous', page - 1), turn('Next', page + 1),
      `${page * PAGE + 1} to ${page * PAGE + shown.length} of ${rows.length}`));
}
