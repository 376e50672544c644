// Chooses the view by the address, #VIEW or #VIEW/ID, and draws it whenever something has changed.
import { capture } from './capture.js';
import { cluster, follow, refresh } from './cluster.js';
import { h, show } from './dom.js';
import { staleNotice } from './health.js';
import { quiet } from './parts.js';
import { policy } from './policy.js';
import { reachability } from './reachability.js';
import * as views from './views.js';

const ROUTES = new Map([
  ['nodes', { title: 'Overview', all: views.overview, one: views.place }],
  ['services', { title: 'Services', all: views.services, one: views.service }],
  ['networks', { title: 'Networks', all: views.networks, one: views.place }],
  ['policy', { title: 'Policy', all: policy }],
  ['reachability', { title: 'Reachability', all: reachability }],
  ['vips', { title: 'Floating VIPs', all: views.vips, one: views.vips }],
  ['sites', { title: 'Data centres', all: views.sites }],
  ['events', { title: 'Events', all: views.events }],
  ['capture', { title: 'Capture', all: capture }],
]);
const [nav, main, search, trouble] = ['nav', 'main', '#search', '#trouble'].map(selector => document.querySelector(selector));

function content(route, id) {
  if (!cluster.status) return quiet('Loading…');
  if (search.value.trim()) return views.search(search.value.trim());
  if (!id || !route.one) return route.all();
  return cluster.byId.has(id) ? route.one(cluster.byId.get(id)) : h('h1', {}, 'This object no longer exists');
}

function draw() {
  const [name, id] = location.hash.slice(1).split('/');
  const route = ROUTES.get(name) ?? ROUTES.get('nodes');
  show(nav, [...ROUTES].map(([key, other]) => h('a', { href: `#${key}`, 'aria-current': other === route && 'page' }, other.title)));
  show(trouble, cluster.trouble || staleNotice());
  show(main, content(route, id));
  document.title = `${route.title} · OverlayNet`;
}

function arrive() {
  search.value = '';
  main.replaceChildren();
  draw();
  main.focus({ preventScroll: true });
  refresh();
}

addEventListener('changed', draw);
addEventListener('hashchange', arrive);
// A link to the view behind the search changes no address.
addEventListener('click', ({ target }) => { if (target.hash && target.hash === location.hash) arrive(); });
addEventListener('keydown', event => {
  if (event.key !== '/' || event.target.matches('input, select')) return;
  event.preventDefault();
  search.focus();
});
search.addEventListener('input', draw);
draw();
follow();
