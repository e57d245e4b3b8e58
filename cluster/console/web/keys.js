// The key browser, big keys and hot keys.
import {call, latestOnly, rowsOf, sleep} from './api.js';
import {attempt, badge, card, empty, failures, fill, h, meter, pager, select, table, tabs} from './dom.js';
import {createKey} from './edit.js';
import * as fmt from './format.js';
import {max, model, sum} from './model.js';
import {deleteMatching} from './purge.js';
import {keyTree} from './tree.js';
import {valuePanel} from './value.js';

const topKeys = 100;
export const scanPauseMs = 50; // between batches, to leave the nodes time for other clients
const treeStepKeys = 5000, treeStepRequests = 20; // a step repeats its request while matches are rare

let layout = 'List'; // of the key browser; it lasts while the user visits other pages
let nextQuery; // see browse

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
  [nextQuery, location.hash] = [query, 'keys'];
}

// searchForm calls submit with a query, {match, type, db}. Its method read returns the query that it shows.
export function searchForm(action, submit, extra, initial = {}) {
  const match = h('input.grow', {type: 'search', name: 'match', placeholder: 'Pattern, such as user:*', ariaLabel: 'Pattern', value: initial.match ?? ''});
  const type = select('Type', [['', 'All types'], ...model.overview.types.map(t => [t, fmt.typeName(t)])]);
  const db = h('input', {type: 'number', min: 0, max: 9999, value: initial.db ?? 0}), read = () => ({match: match.value, type: type.value, db: +db.value});
  const onsubmit = event => {
    event.preventDefault();
    submit(read());
  };
  type.value = initial.type ?? '';
  return h('form.row', {onsubmit, read}, match, type, h('label.row', 'DB', db), h('button.primary', action), extra);
}

export function keysPage(signal) {
  let query = nextQuery ?? {db: 0}, tree, redrawTree;
  nextQuery = null;
  const body = h('div.stack.tall'), restart = latestOnly(signal);
  const [panel, keyColumn, open] = valuePanel(signal, () => query.db, key => tree?.remove(key) && redrawTree());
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
    fill(body, failures(failed), table(columns, keys, trail.length > 1 ? 'No more keys.' : 'No keys found.'),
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
    redrawTree = () => fill(body, failures(failed), tree.count() ? tree.render() : empty(cursors ? 'No keys found yet.' : 'No keys found.'),
      h('div.row', h('small.grow', progress(), cursors && tree.full() && ' The tree is full. Use a narrower pattern.'),
        cursors && h('button', {disabled: tree.full(), onclick({currentTarget}) {
          Object.assign(currentTarget, {disabled: true, textContent: 'Scanning…'});
          growTree(cursors, failed);
        }}, 'Scan more')));
    redrawTree();
  });

  function narrow(pattern) {
    form.elements.match.value = pattern;
    form.requestSubmit();
  }
  function search(wanted = query) {
    query = wanted;
    separatorField.hidden = layout !== 'Tree';
    tree = layout === 'Tree' ? keyTree(separator.value, keyColumn.value, narrow) : null;
    fill(body, empty('Scanning…'));
    return tree ? growTree() : showList([{}]);
  }
  function created({key}) {
    search();
    open(key);
  }

  const form = searchForm('Search', search, null, query);
  const separator = h('input.separator', {value: ':', maxLength: 8, onchange: () => search()}), separatorField = h('label.row', 'Separator', separator);
  const layouts = tabs(['List', 'Tree'], layout, name => {
    layout = name;
    search();
  });
  search();
  return h('div.split', card('Keys', h('div.row', separatorField, layouts,
    !model.overview.writes ? h('small', 'read-only') : [h('button', {onclick: () => createKey(query.db, created)}, 'New key'),
      h('button', {onclick: () => deleteMatching(form.read(), () => search())}, 'Delete by pattern…')]), form, body), panel);
}

export function bigKeysPage(signal) {
  let db = 0;
  const body = h('div.stack.tall', empty('A scan measures every matching key in small batches.')), progress = h('small');
  const restart = latestOnly(signal), [panel, keyColumn] = valuePanel(signal, () => db);
  const stop = h('button', {type: 'button', hidden: true, onclick() {
    restart();
    stop.hidden = true;
    progress.append(', stopped');
  }}, 'Stop');

  const scan = query => attempt(body, async () => {
    const running = restart(), failed = [];
    let cursors, top = [], scanned = 0;
    db = query.db;
    do {
      const results = await call('keys', {...query, cursors, biggest: true}, running);
      const unique = new Map([...top, ...rowsOf(results, d => d.keys)].filter(k => k.memory).map(k => [k.key, k]));
      top = [...unique.values()].sort((a, b) => b.memory - a.memory).slice(0, topKeys);
      cursors = cursorsAfter(results);
      scanned += sum(results.map(r => r.data?.scanned));
      failed.push(...results.filter(r => r.error));
      stop.hidden = !cursors;
      fill(progress, `${fmt.plural(scanned, 'key')} scanned`, !cursors && (failed.length ? ', incomplete' : ', complete'));
      fill(body, failures(failed), table([keyColumn, typeColumn, nodeColumn, memoryColumn, {value: k => meter(k.memory / top[0].memory)}],
        top, cursors ? 'Scanning…' : 'No keys found.'));
      await sleep(scanPauseMs);
    } while (cursors);
  });
  return h('div.split', card('Big keys', progress, searchForm('Scan', scan, stop), body), panel);
}

export function hotKeysPage(signal) {
  const body = h('div.stack.tall'), state = h('small.grow'), restart = latestOnly(signal), [panel, keyColumn] = valuePanel(signal);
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
