// The command line. Its history stays in memory, because commands can contain passwords.
import {call} from './api.js';
import {badge, card, dialog, fill, h, select} from './dom.js';
import {addrOf, labelOf, model} from './model.js';
import {rightsIn} from './rights.js';
import {recall, remember} from './state.js';

const maxEntries = 100;
let kept = {}; // the output, the history and the unanswered commands of one login

export function commandPage() {
  if (kept.token !== sessionStorage.token) kept = {token: sessionStorage.token, log: h('div.terminal', {role: 'log'}), history: [], queue: Promise.resolve()};
  const {log, history} = kept, {cluster, nodes, writes} = model.overview;
  const saved = {db: 0, node: '', ...recall('command')}, mode = h('span');
  const db = h('input', {type: 'number', name: 'db', min: 0, max: 9999, required: true, value: saved.db, oninput: targetChanged});
  const choices = new Map([['', 'Route by key'], ...nodes.toSorted((a, b) => a.addr.localeCompare(b.addr)).map(n => [n.id, labelOf(n)])]);
  if (!choices.has(saved.node)) choices.set(saved.node, `${addrOf(saved.node)} (not a member)`); // commands must not go elsewhere instead
  const node = select('Node', [...choices], targetChanged);
  let position = history.length;
  node.value = saved.node;

  async function targetChanged() {
    if (!db.validity.valid) return;
    const selected = +db.value;
    remember('command', {db: selected, node: node.value});
    const may = await rightsIn(selected), limited = badge('plain', writes ? 'keys are read-only for this user' : 'read-only');
    if (selected === +db.value) fill(mode, may.create || may.purge ? badge('warn', 'writes enabled') : limited);
  }
  targetChanged();

  function print(request) {
    const source = h('small'), output = h('pre', '…');
    log.append(h('div', h('div.row.spread', h('code.typed', `${request.db ? `[${request.db}]` : ''}> ${request.line}`), source), output));
    if (log.children.length > maxEntries) log.firstChild.remove();
    return reply => {
      fill(source, reply.node);
      fill(output, reply.output);
      output.classList.toggle('failed', Boolean(reply.failed));
      log.scrollTop = log.scrollHeight;
    };
  }

  // send keeps the commands in the order in which the user typed them.
  function send(request, show) {
    kept.queue = kept.queue.then(() => call('command', request)).catch(e => ({output: e.message, failed: true})).then(reply => {
      if (!reply.confirm) return show(reply);
      show({output: 'Not run without confirmation.'});
      const where = request.node ? addrOf(request.node) : `the owner of the key, or ${labelOf(nodes.find(n => n.me))} without a key`;
      return dialog('Run this command?', [h('pre', request.line), h('p', `Selected database: ${request.db}.`, cluster && ` Node: ${where}.`),
        h('p.muted', 'It can delete data, change the configuration or block the node.')],
        {label: 'Run', danger: true, run() {
          show({output: '…'});
          send({...request, confirmed: true}, show);
        }});
    });
  }

  const input = h('input.grow', {name: 'line', ariaLabel: 'Command', placeholder: 'GET user:1', autocomplete: 'off', spellcheck: false, onkeydown(event) {
    const step = {ArrowUp: -1, ArrowDown: 1}[event.key];
    if (!step) return;
    event.preventDefault();
    position = Math.min(Math.max(position + step, 0), history.length);
    input.value = history[position] ?? '';
  }});

  function onsubmit(event) {
    event.preventDefault();
    const line = input.value.trim(), selected = /^select\s+(\d{1,4})$/i.exec(line);
    if (!line) return;
    if (history.at(-1) !== line && history.push(line) > maxEntries) history.shift();
    [position, input.value] = [history.length, ''];
    const request = {line, db: +db.value, node: node.value};
    if (line.toLowerCase() === 'clear') {
      fill(log);
    } else if (selected) {
      db.value = +selected[1];
      targetChanged();
      print(request)({output: `The next commands use database ${db.value}.`});
    } else {
      send(request, print(request));
    }
  }

  requestAnimationFrame(() => {
    input.focus();
    log.scrollTop = log.scrollHeight;
  });
  return card('Command line', mode, log,
    h('form.row.prompt', {onsubmit}, input, cluster && node, h('label.row', 'DB', db), h('button.primary', 'Run')),
    h('small', `Commands run as ${model.overview.user}, with the quoting of redis-cli. The arrow keys recall earlier commands.`,
      cluster && ' A command without a key runs on one node.'));
}
