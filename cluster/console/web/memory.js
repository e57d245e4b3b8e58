// Memory by key prefix, type and time to live, estimated from a sample of the keys.
import {call, latestOnly, sleep} from './api.js';
import {attempt, card, depthSelect, empty, failures, fill, h, meter, patch, table, tabs} from './dom.js';
import {estimate} from './estimate.js';
import * as fmt from './format.js';
import {allKeys, browse, cursorsAfter, memoryColumn, scanPauseMs, searchForm, ttlColumn, typeColumn} from './keys.js';
import {labelOf, model, sum, watch} from './model.js';
import {recall, remember} from './state.js';
import {displayName, patternOf, segmentEnd} from './tree.js';
import {valuePanel} from './value.js';

const stepKeys = 10000, maxKeys = 200000, maxNameBytes = 32 << 20;
const maxUnaskedRequests = 10; // for a user who may read few of the keys
const maxUnexplainedShare = 0.5; // above it, the sample continues, because it has probably missed a large key
const maxGroups = 30, maxListedKeys = 100;
const ttlBuckets = [[0, 'No expiry'], [60e3, 'Under a minute'], [3600e3, 'Under an hour'], [86400e3, 'Under a day'], [Infinity, 'A day or more']];

// A grouping maps a key to its group: {label, query}, where query finds all such keys on the Keys page.
const groupings = {
  Prefix({key}, depth) {
    const name = atob(key);
    let prefix = '';
    for (let i = 0; i < depth; i++) prefix = name.slice(0, segmentEnd(name, prefix.length));
    return prefix ? {label: `${displayName(prefix)}*`, query: {match: patternOf(prefix)}} : {label: '(no prefix)'};
  },
  Type: ({type}) => ({label: fmt.typeName(type), query: {type}}),
  'Time to live': ({ttl}) => ({label: ttl == null ? 'Unknown' : ttlBuckets.find(([limit]) => ttl < limit)[1]}),
};

// roundDown keeps two digits of an estimated count.
function roundDown(n) {
  const count = Math.round(n);
  return count - count % 10 ** Math.max(String(count).length - 2, 0);
}

// cacheTable shows how each primary with cache databases divides its memory.
function cacheTable() {
  const rows = model.shards.map(({nodes: [primary]}) => ({...model.stats.get(primary.id), label: labelOf(primary)})).filter(r => r.cache_databases);
  const about = bytes => `≈ ${fmt.bytes(bytes ?? 0)}`;
  return rows.length > 0 && table([
    {title: 'Node', value: r => r.label},
    {title: 'Cache databases', value: r => r.cache_databases},
    {title: 'Caches', value: r => r.cache_memory ?? 0, number: true, format: about},
    {title: 'Protected', value: r => r.protected_memory ?? 0, number: true, format: about},
    {title: 'Protected share of maxmemory', value: r => 100 * (r.protected_memory ?? 0) / r.max_memory, number: true,
      format: n => (Number.isFinite(n) ? fmt.percent(n) : '–')},
  ], rows);
}

export function memoryPage(signal) {
  const chart = h('div.stack.tall.usage'), progress = h('div.stack'), members = h('div.stack.tall.members'), restart = latestOnly(signal);
  const saved = recall('memory'), depth = depthSelect(() => draw());
  const {panel, keyColumn, keyTable, open: openKey} = valuePanel(signal, {db: () => query.db, onChange: updateSample});
  let {query = allKeys, grouping = 'Prefix'} = saved, sample;
  depth.value = saved.depth ?? 1;

  const nodes = () => [...sample.nodes.values()], scanned = () => sum(nodes().map(n => n.scanned.size)) ?? 0;
  const partial = () => sample.cursors !== null || sample.failed.length > 0;

  function updateSample({key}, facts) {
    for (const node of nodes()) {
      if (facts) {
        for (const known of [node.scanned.get(key), ...node.drawn]) if (known?.key === key) Object.assign(known, facts);
      } else {
        node.scanned.delete(key);
        node.drawn = node.drawn.filter(k => k.key !== key);
      }
    }
    draw();
    showProgress(sample.goal);
  }

  function open(group) {
    const keys = group.keys.toSorted((a, b) => b.memory - a.memory).slice(0, maxListedKeys);
    fill(members, card(h('code', group.label), group.query && h('button', {onclick: () => browse({...query, ...group.query})}, 'Browse all'),
      h('small', keys.length < group.keys.length && `The ${fmt.count(keys.length)} largest of `, fmt.plural(group.keys.length, 'sampled key')),
      keyTable([keyColumn, typeColumn, ttlColumn, memoryColumn], keys)));
    panel.hidden = false;
    members.scrollIntoView({block: 'nearest'});
  }

  function draw() {
    remember('memory', {query, grouping, depth: depth.value});
    const byLabel = new Map(), {keys, dataBytes} = estimate(nodes());
    for (const key of keys) {
      const group = groupings[grouping](key, +depth.value);
      if (!byLabel.has(group.label)) byLabel.set(group.label, {...group, keys: [], count: 0, bytes: 0});
      const entry = byLabel.get(group.label);
      entry.keys.push(key);
      entry.count += key.weight;
      entry.bytes += key.bytes;
    }
    const groups = [...byLabel.values()].sort((a, b) => b.bytes - a.bytes), rest = groups.slice(maxGroups);
    const explained = sum(groups.map(g => g.bytes)) ?? 0, filtered = query.match || query.type, about = partial() ? '≈ ' : '';
    const total = partial() || filtered ? dataBytes && Math.max(dataBytes, explained) : explained, rows = groups.slice(0, maxGroups);
    if (rows.length && (partial() || filtered)) rows.push({bytes: total ? total - explained : NaN});
    sample.mostlyUnexplained = !filtered && total - explained > maxUnexplainedShare * total;
    const remainder = h('span.unexplained', {title: 'Includes rare large keys, other databases and keys that this user may not read.'},
      filtered ? 'Other data' : 'Not explained', ' · ', h('a', {href: '#bigkeys'}, 'Big keys'));
    const figure = (title, value, format) => ({title, value, number: true, format: (n, g) =>
      (!Number.isFinite(n) ? '–' : partial() || !g.keys ? `≈ ${format(n, true)}` : format(n))});
    depth.hidden = grouping !== 'Prefix';
    fill(chart, failures(sample.failed), table([
      {title: grouping, value: g => (g.keys ? h('button.link', {title: 'Show its keys', onclick: () => open(g)}, h('code', g.label)) : remainder)},
      {value: g => meter(g.bytes / (total || explained))},
      figure('Memory', g => g.bytes, fmt.bytes),
      figure('Share', g => 100 * g.bytes / total, fmt.percent),
      figure('Keys', g => g.count, (n, rough) => fmt.count(rough ? roundDown(n) : n)),
    ], rows, sample.cursors === null ? form.noKeys(query) : 'No keys found yet.'),
    rest.length > 0 && h('small', `${fmt.plural(rest.length, 'smaller group')} with ${about}${fmt.bytes(sum(rest.map(g => g.bytes)))}`));
  }

  const full = () => scanned() + sum(nodes().map(n => n.drawn.length)) >= maxKeys || sample.nameBytes >= maxNameBytes;

  function showProgress(goal) {
    const total = sum(nodes().map(n => n.totalKeys)), draws = sum(nodes().map(n => n.draws)) ?? 0;
    sample.goal = goal;
    const stop = () => {
      restart();
      showProgress();
    };
    const end = Math.min(scanned() < goal ? goal : maxKeys, total || Infinity);
    fill(progress, goal && meter(scanned() / end), h('div.row',
      h('small.grow', `Sample: ${fmt.plural(scanned(), 'key')}`,
        !partial() ? ', complete' : ` and ${fmt.plural(draws, 'random draw')}${total ? ` in a database of ${fmt.count(total)}` : ', partial'}`),
      goal ? h('button', {onclick: stop}, 'Stop') : sample.cursors !== null && !full() && h('button', {onclick: () => grow()}, 'Sample more')));
  }

  const grow = (maxRequests = Infinity) => attempt(chart, async () => {
    const running = restart(), goal = scanned() + Math.max(stepKeys, scanned());
    const needsMore = requests => (scanned() < goal ? requests < maxRequests : sample.mostlyUnexplained);
    for (let i = 0; needsMore(i) && sample.cursors !== null && !full(); i++) {
      showProgress(goal);
      const results = await call('keys', {...query, cursors: sample.cursors, sample: true}, running);
      for (const {id, data} of results.filter(r => r.data)) {
        const node = sample.nodes.get(id) ?? {scanned: new Map(), drawn: [], draws: 0}, {random} = data;
        for (const key of data.keys.filter(k => k.memory)) node.scanned.set(key.key, key);
        node.drawn.push(...random.keys);
        sample.nameBytes += sum([...data.keys, ...random.keys].map(k => k.key.length));
        sample.nodes.set(id,
          {...node, draws: node.draws + random.draws, totalKeys: random.total_keys, dataBytes: random.data_bytes, complete: data.cursor === '0'});
      }
      sample.failed.push(...results.filter(r => r.error));
      sample.cursors = cursorsAfter(results);
      draw();
      await sleep(scanPauseMs);
      running.throwIfAborted();
    }
    showProgress();
  });

  function start(wanted, maxRequests) {
    [query, sample, panel.hidden] = [wanted, {nodes: new Map(), failed: [], nameBytes: 0}, true];
    openKey(null);
    fill(members, h('div.card', empty('Select a row to see its keys.')));
    draw();
    grow(maxRequests);
  }
  const form = searchForm('Sample', start, query);
  start(query, maxUnaskedRequests);
  const views = tabs(Object.keys(groupings), grouping, name => {
    grouping = name;
    draw();
  });
  const caches = h('div.caches');
  watch(() => {
    const rows = cacheTable();
    caches.hidden = !rows;
    patch(caches, rows);
  }, signal);
  return h('div.split', card('Memory', h('div.row', depth, views), caches, form, progress, chart), h('div.stack', members, panel));
}
