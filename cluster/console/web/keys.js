// The key browser, big keys and hot keys.
import {call, latestOnly, rowsOf, sleep} from './api.js';
import {attempt, badge, card, empty, failures, fill, h, meter, pager, select, table, tabs} from './dom.js';
import {createKey} from './edit.js';
import * as fmt from './format.js';
import {max, model, sum} from './model.js';
import {deleteMatching} from './purge.js';
import {rightsIn} from './rights.js';
import {recall, remember} from './state.js';
import {keyTree} from './tree.js';
import {valuePanel} from './value.js';

const topKeys = 100;
export const scanPauseMs = 50; // between batches, to leave the nodes time for other clients
const treeStepKeys = 5000, treeStepRequests = 20; // a step repeats its request while matches are rare

export const allKeys = {match: '', type: '', db: 0};

export const typeColumn = {title: 'Type', value: k => badge('plain', fmt.typeName(k.type) || 'moving')};
export const ttlColumn = {title: 'TTL', value: k => k.ttl, format: fmt.ttl, number: true};
export const memoryColumn = {title: 'Memory', value: k => k.memory, format: fmt.bytes, number: true};
const nodeColumn = {title: 'Node', value: k => k.node};

// cursorsAfter returns null when every node has finished or failed.
export function cursorsAfter(results) {
  const open = results.filter(r => r.data && r.data.cursor !== '0');
  return open.length ? Object.fromEntries(open.map(r => [r.id, r.data.cursor])) : null;
}

// browse opens the Keys page with a query.
export function browse(query) {
  remember('keys', {query, opened: null});
  location.hash = 'keys';
}

// searchForm calls submit with a query, {match, type, db}. Its method read returns the query that it shows, searchFor
// submits another pattern, and noKeys explains the empty result of a query.
export function searchForm(action, submit, initial, extra) {
  const match = h('input.grow', {type: 'search', name: 'match', placeholder: 'Pattern, such as user:*', ariaLabel: 'Pattern', value: initial.match});
  const type = select('Type', [['', 'All types'], ...model.overview.types.map(t => [t, fmt.typeName(t)])]);
  const db = h('input', {type: 'number', name: 'db', min: 0, max: 9999, required: true, value: initial.db});
  const read = () => ({match: match.value, type: type.value, db: +db.value});
  const onsubmit = event => {
    event.preventDefault();
    submit(read());
  };
  function searchFor(pattern) {
    match.value = pattern;
    form.requestSubmit();
  }
  function noKeys(query) {
    const isName = query.match && !/[*?[]/.test(query.match.replace(/\\./g, '')), prefix = `${query.match}*`;
    return [`No keys found in database ${query.db}.`, isName && [' A pattern without * matches only a whole name. ',
      h('button.link', {onclick: () => searchFor(prefix)}, 'Try ', h('code', prefix))]];
  }
  const form = h('form.row', {onsubmit, read, searchFor, noKeys}, match, type, h('label.row', 'DB', db), h('button.primary', action), extra);
  type.value = initial.type;
  return form;
}

export function keysPage(signal) {
  const saved = recall('keys'), body = h('div.stack.tall'), actions = h('div.row'), restart = latestOnly(signal);
  let {query = allKeys, layout = 'List'} = saved, tree, redrawTree;
  const {panel, keyColumn, keyTable, open, refresh} = valuePanel(signal, {
    db: () => query.db,
    onOpen: opened => remember('keys', {opened}),
    onChange: ({key}, facts) => !facts && tree?.remove(key) && redrawTree?.(),
  });
  const columns = [keyColumn, typeColumn, ttlColumn, memoryColumn];

  // A position has the nodes' cursors, and the failures that made the scan incomplete so far.
  const showList = trail => attempt(body, async () => {
    const running = restart();
    let {cursors, failed = []} = trail.at(-1), keys;
    fill(body, empty('Scanning…'));
    do {
      if (keys) await sleep(scanPauseMs);
      const results = await call('keys', {...query, cursors}, running);
      [keys, cursors, failed] = [rowsOf(results, d => d.keys), cursorsAfter(results), [...failed, ...results.filter(r => r.error)]];
    } while (!keys.length && cursors);
    keys.sort((a, b) => a.name.localeCompare(b.name, 'en', {numeric: true}));
    fill(body, failures(failed), keyTable(columns, keys, trail.length > 1 ? 'No more keys.' : form.noKeys(query)),
      pager(trail, cursors && {cursors, failed}, showList));
  });

  // growTree runs one step of the scan. The next one starts only when the user asks for more.
  const growTree = (from, failedBefore = []) => attempt(body, async () => {
    const running = restart(), failed = [...failedBefore], enough = tree.count() + treeStepKeys;
    let cursors = from, requests = 0;
    do {
      if (requests) await sleep(scanPauseMs);
      const results = await call('names', {...query, cursors}, running);
      for (const key of results.flatMap(r => r.data?.keys ?? [])) tree.add(key);
      failed.push(...results.filter(r => r.error));
      cursors = cursorsAfter(results);
    } while (cursors && ++requests < treeStepRequests && tree.count() < enough && !tree.full());
    const total = sum(model.overview.nodes.filter(n => !n.replica).map(n => model.stats.get(n.id)?.keys[query.db]));
    const progress = () => (!cursors && !failed.length ? `${fmt.plural(tree.count(), 'key')}, complete`
      : `${fmt.plural(tree.count(), 'key')} found${total ? ` in a database of ${fmt.count(total)}` : ''}; counts are partial.`);
    redrawTree = () => fill(body, failures(failed), tree.count() ? tree.render() : empty(cursors ? 'No keys found yet.' : form.noKeys(query)),
      h('div.row', h('small.grow', progress(), cursors && tree.full() && ' The tree is full. Use a narrower pattern.'),
        cursors && h('button', {disabled: tree.full(), onclick({currentTarget}) {
          Object.assign(currentTarget, {disabled: true, textContent: 'Scanning…'});
          growTree(cursors, failed);
        }}, 'Scan more')));
    redrawTree();
  });

  async function showActions() {
    const {db} = query, may = await rightsIn(db);
    if (db !== query.db) return;
    fill(actions, may.create && h('button', {onclick: () => withShownQuery(() => createKey(query.db, created))}, 'New key'),
      may.purge && h('button', {onclick: () => withShownQuery(() => deleteMatching(query, purged))}, 'Delete by pattern…'),
      !may.create && !may.purge && h('small', 'read-only'));
  }
  // withShownQuery searches for a changed query before an action, so that the form, the list and the action agree.
  function withShownQuery(action) {
    if (!form.reportValidity()) return;
    if (Object.entries(form.read()).some(([name, value]) => value !== query[name])) search(form.read());
    action();
  }
  function search(wanted = query) {
    const otherDatabase = wanted.db !== query.db;
    query = wanted;
    remember('keys', {query, layout, separator: separator.value});
    if (otherDatabase) {
      open(null);
      showActions();
    }
    separatorField.hidden = layout !== 'Tree';
    [tree, redrawTree] = [layout === 'Tree' ? keyTree(separator.value, keyColumn.value, form.searchFor) : null, null];
    fill(body, empty('Scanning…'));
    return tree ? growTree() : showList([{}]);
  }
  function created({db, key}) {
    search();
    open({db, key});
  }
  function purged() {
    if (signal.aborted) return;
    search();
    refresh();
  }

  const form = searchForm('Search', search, query), {db} = form.elements;
  db.oninput = () => db.validity.valid && form.requestSubmit();
  const separator = h('input.separator', {value: saved.separator ?? ':', maxLength: 8, onchange: () => search()});
  const separatorField = h('label.row', 'Separator', separator), layouts = tabs(['List', 'Tree'], layout, name => {
    layout = name;
    search();
  });
  search();
  showActions();
  if (saved.opened) open(saved.opened);
  return h('div.split', card('Keys', h('div.row', separatorField, layouts, actions), form, body), panel);
}

export function bigKeysPage(signal) {
  let {query = allKeys} = recall('bigkeys');
  const body = h('div.stack.tall', empty('A scan measures every matching key in small batches.')), progress = h('small');
  const restart = latestOnly(signal), {panel, keyColumn, keyTable, open} = valuePanel(signal, {db: () => query.db});
  const stop = h('button', {type: 'button', hidden: true, onclick() {
    restart();
    stop.hidden = true;
    progress.append(', stopped');
  }}, 'Stop');

  const scan = wanted => attempt(body, async () => {
    const running = restart(), failed = [];
    let cursors, top = [], scanned = 0;
    if (wanted.db !== query.db) open(null);
    query = wanted;
    remember('bigkeys', {query});
    do {
      const results = await call('keys', {...query, cursors, biggest: true}, running);
      const unique = new Map([...top, ...rowsOf(results, d => d.keys)].filter(k => k.memory).map(k => [k.key, k]));
      top = [...unique.values()].sort((a, b) => b.memory - a.memory).slice(0, topKeys);
      cursors = cursorsAfter(results);
      scanned += sum(results.map(r => r.data?.scanned));
      failed.push(...results.filter(r => r.error));
      stop.hidden = !cursors;
      fill(progress, `${fmt.plural(scanned, 'key')} scanned`, !cursors && (failed.length ? ', incomplete' : ', complete'));
      fill(body, failures(failed), keyTable([keyColumn, typeColumn, nodeColumn, memoryColumn, {value: k => meter(k.memory / top[0].memory)}],
        top, cursors ? 'Scanning…' : form.noKeys(query)));
      await sleep(scanPauseMs);
    } while (cursors);
  });
  const form = searchForm('Scan', scan, query, stop);
  return h('div.split', card('Big keys', progress, form, body), panel);
}

export function hotKeysPage(signal) {
  const body = h('div.stack.tall'), state = h('small.grow'), restart = latestOnly(signal);
  const {panel, keyColumn} = valuePanel(signal, {db: () => null});
  const metric = select('Metric', [['cpu', 'By CPU time'], ['net', 'By network traffic']], () => load(false));
  const measure = h('button.primary', {onclick: () => load(true)}, 'Measure for 10 s');

  const load = start => attempt(body, async () => {
    for (const running = restart(); ; start = false) {
      const results = await call('hotkeys', {start}, running);
      const active = results.some(r => r.data?.active), started = max(results.map(r => r.data?.started));
      const keys = rowsOf(results, d => d[metric.value]).sort((a, b) => b.value - a.value).slice(0, topKeys);
      const [title, format] = metric.value === 'cpu' ? ['CPU time', fmt.micros] : ['Traffic', fmt.bytes];
      fill(state, active ? 'Measuring…' : started ? `Measured on ${fmt.dateTime(started)}` : '');
      fill(body, failures(results),
        table([keyColumn, nodeColumn, {title, value: k => k.value, format, number: true}, {value: k => meter(k.value / keys[0].value)}],
          keys, active || started ? 'No key was accessed.' : 'Start a measurement to find the busiest keys.'));
      if (!active) return;
      await sleep(1000);
    }
  });
  load(false);
  return h('div.split', card('Hot keys', h('div.row', state, metric, measure), body), panel);
}
