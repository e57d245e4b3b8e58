// The entry point: navigation, the header and the login form.
import {clientsPage, slowlogPage} from './activity.js';
import {call, poll} from './api.js';
import {commandPage} from './command.js';
import {attempt, badge, fill, h, notice, patch} from './dom.js';
import {sentence} from './format.js';
import {bigKeysPage, hotKeysPage, keysPage} from './keys.js';
import {memoryPage} from './memory.js';
import {mayQuery, model, refreshOverview, refreshStats, watch} from './model.js';
import {overviewPage} from './overview.js';
import {profilerPage} from './profiler.js';
import {pubsubPage} from './pubsub.js';
import {indexesPage} from './search.js';
import {slotsPage} from './slots.js';
import {timelinePage} from './timeline.js';

const loggedIn = () => Boolean(model.overview.user);
const always = () => true;

// A page's render function returns its content. Its signal aborts when the user leaves.
const pages = [
  {id: 'overview', title: 'Overview', render: overviewPage, allowed: always},
  {id: 'slots', title: 'Slots', render: slotsPage, allowed: mayQuery, clusterOnly: true},
  {id: 'timeline', title: 'Timeline', render: timelinePage, allowed: always, clusterOnly: true},
  {id: 'keys', title: 'Keys', render: keysPage, allowed: loggedIn},
  {id: 'command', title: 'Command line', render: commandPage, allowed: loggedIn},
  {id: 'profiler', title: 'Profiler', render: profilerPage, allowed: loggedIn},
  {id: 'pubsub', title: 'Pub/Sub', render: pubsubPage, allowed: loggedIn},
  {id: 'memory', title: 'Memory', render: memoryPage, allowed: loggedIn},
  {id: 'hotkeys', title: 'Hot keys', render: hotKeysPage, allowed: loggedIn},
  {id: 'bigkeys', title: 'Big keys', render: bigKeysPage, allowed: loggedIn},
  {id: 'indexes', title: 'Indexes', render: indexesPage, allowed: loggedIn},
  {id: 'slowlog', title: 'Slow commands', render: slowlogPage, allowed: loggedIn},
  {id: 'clients', title: 'Clients', render: clientsPage, allowed: loggedIn},
  {id: 'login', render: overviewPage, allowed: loggedIn},
];

const $ = selector => document.querySelector(selector);

function loginPage() {
  const user = h('input', {name: 'user', placeholder: 'default', autocomplete: 'username'});
  const password = h('input', {name: 'password', type: 'password', autocomplete: 'current-password'});
  const message = h('div', {role: 'alert'});
  const onsubmit = event => {
    event.preventDefault();
    attempt(message, async () => {
      sessionStorage.token = (await call('login', {user: user.value, password: password.value})).token;
      if (location.hash === '#login') location.hash = 'overview';
      await refreshOverview();
    });
  };
  return h('form.card.login', {onsubmit},
    h('h2', 'Log in as an ACL user'),
    h('p.muted', `The console has the permissions of that user${model.overview.writes ? '' : ', and is read-only'}.`,
      model.overview.guest && ' The default user has no password here, so you can leave both fields empty.'),
    !isSecureContext && notice('warn', 'This connection is not encrypted. Use http-tls or an SSH tunnel to protect the password.'),
    h('label', 'User', user), h('label', 'Password', password), message, h('button.primary', 'Log in'));
}

async function logOut() {
  const ended = call('logout');
  delete sessionStorage.token;
  model.overview.user = undefined;
  render();
  await attempt($('#banner'), () => ended);
}

const tones = {healthy: 'ok', degraded: 'warn', down: 'bad', warning: 'info'};
const shownFindings = 4;

function showHealth(onOverview) {
  const status = model.error ? 'disconnected' : model.overview.status;
  // The failure tolerance card already shows missing replicas. A warning leaves the cluster healthy.
  const belongs = f => f.code !== 'no-replica' && (onOverview || f.severity !== 'warning');
  const findings = model.error ? [{severity: 'down', summary: model.error}] : model.overview.findings.filter(belongs);
  const line = f => notice(tones[f.severity] ?? 'info', f.summary.replace(/\.?$/, '.'), f.advice && ` ${f.advice}`);
  document.title = `${sentence(status)} · Sextant`;
  patch($('#status'), badge(tones[status] ?? 'bad', sentence(status)));
  patch($('#banner'), [findings.slice(0, shownFindings).map(line),
    findings.length > shownFindings && notice('info', `${findings.length - shownFindings} more findings: see sextant cluster check.`)]);
}

let shown = {};

function availablePages() {
  const {cluster, sentinel} = model.overview ?? {};
  return pages.filter(p => (sentinel ? ['overview', 'clients', 'login'].includes(p.id) : cluster || !p.clusterOnly));
}

function render() {
  const available = availablePages();
  const page = available.find(p => `#${p.id}` === location.hash) ?? available[0];
  showHealth(page.id === 'overview');
  document.body.classList.toggle('offline', Boolean(model.error));
  if (!model.overview) return;

  const {cluster, user} = model.overview;
  const key = JSON.stringify([page.id, page.allowed(), user, cluster, model.overview.writes]);
  if (key === shown.key) return;
  shown.controller?.abort();
  shown = {key, controller: new AbortController()};
  fill($('nav'), available.map(p => p.title && h('a', {href: `#${p.id}`, ariaCurrent: p === page ? 'page' : null}, p.title)));
  fill($('#account'), user ? [h('span.muted', {title: user}, user), h('button', {onclick: logOut}, 'Log out')] : h('a', {href: '#login'}, 'Log in'));
  fill($('main'), page.allowed() ? page.render(shown.controller.signal) : loginPage());
}

await refreshOverview();
watch(render);
addEventListener('hashchange', render);
poll(() => 1000, refreshOverview);
poll(() => Math.max(1000, 100 * model.results.length), refreshStats); // at most ten nodes a second
