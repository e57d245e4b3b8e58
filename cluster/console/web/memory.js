// Memory by key prefix, type and time to live, estimated from a sample of the keys.
import {call, latestOnly, sleep} from './api.js';
import {attempt, card, depthSelect, empty, failures, fill, h, meter, table, tabs} from './dom.js';
import * as fmt from './format.js';
import {browse, cursorsAfter, memoryColumn, scanPauseMs, searchForm, ttlColumn, typeColumn} from './keys.js';
import {model, sum} from './model.js';
import {displayName, patternOf} from './tree.js';
import {valuePanel} from './value.js';

const stepKeys = 10000, maxKeys = 200000, maxNameBytes = 32 << 20;
const maxGroups = 30, maxListedKeys = 100;
const ttlBuckets = [[0, 'No expiry'], [60e3, 'Under a minute'], [3600e3, 'Under an hour'], [86400e3, 'Under a day'], [Infinity, 'A day or more']];

// A grouping maps a key to its group: {label, query}, where query finds all such keys on the Keys page.
const groupings = {
  Prefix({key}, depth) {
    const segments = atob(key).split(':').slice(0, -1).slice(0, depth), prefix = `${segments.join(':')}:`;
    return segments.length ? {label: `${displayName(prefix)}*`, query: {match: patternOf(prefix)}} : {label: '(no prefix)'};
  },
  Type: ({type}) => ({label: fmt.typeName(type), query: {type}}),
  'Time to live': ({ttl}) => ({label: ttl == null ? 'Unknown' : ttlBuckets.find(([limit]) => ttl < limit)[1]}),
};

export function memoryPage(signal) {
  const chart = h('div.stack.tall.usage'), progress = h('div.stack'), members = h('div.stack.tall.members'), restart = latestOnly(signal);
  let query = {db: 0}, grouping = 'Prefix', sample;
  const [panel, keyColumn] = valuePanel(signal, () => query.db), depth = depthSelect(() => draw());

  // weightOf returns how many keys of a node each sampled one stands for. A pattern hides how far the scan has come.
  function weightOf(id) {
    const total = model.stats.get(id)?.keys[query.db], unfinished = sample.cursors?.[id] || sample.failed.some(r => r.id === id);
    return unfinished && total && !query.match && !query.type ? Math.max(total / sample.scanned.get(id), 1) : 1;
  }

  function open(group) {
    const keys = group.keys.toSorted((a, b) => b.memory - a.memory).slice(0, maxListedKeys);
    fill(members, card(h('code', group.label), group.query && h('button', {onclick: () => browse({...query, ...group.query})}, 'Browse all'),
      h('small', `The ${fmt.count(keys.length)} largest of ${fmt.plural(group.keys.length, 'sampled key')}`),
      table([keyColumn, typeColumn, ttlColumn, memoryColumn], keys)));
    panel.hidden = false;
    members.scrollIntoView({block: 'nearest'});
  }

  function draw() {
    const byLabel = new Map(), weights = new Map([...sample.scanned.keys()].map(id => [id, weightOf(id)]));
    for (const key of sample.keys.values()) {
      const group = groupings[grouping](key, +depth.value), weight = weights.get(key.node);
      if (!byLabel.has(group.label)) byLabel.set(group.label, {...group, keys: [], count: 0, bytes: 0});
      const entry = byLabel.get(group.label);
      entry.keys.push(key);
      entry.count += weight;
      entry.bytes += weight * key.memory;
    }
    const groups = [...byLabel.values()].sort((a, b) => b.bytes - a.bytes), total = sum(groups.map(g => g.bytes)), rest = groups.slice(maxGroups);
    const about = [...weights.values()].some(w => w > 1) ? '≈ ' : '';
    depth.hidden = grouping !== 'Prefix';
    fill(chart, failures(sample.failed), table([
      {title: grouping, value: g => h('button.link', {title: 'Show its keys', onclick: () => open(g)}, h('code', g.label))},
      {value: g => meter(g.bytes / groups[0].bytes)},
      {title: 'Memory', value: g => about + fmt.bytes(g.bytes), number: true},
      {title: 'Share', value: g => 100 * g.bytes / total, format: fmt.percent, number: true},
      {title: 'Keys', value: g => about + fmt.count(g.count), number: true},
    ], groups.slice(0, maxGroups), sample.cursors === null ? 'No keys found.' : 'Sampling…'),
    rest.length > 0 && h('small', `${fmt.plural(rest.length, 'smaller group')} with ${about}${fmt.bytes(sum(rest.map(g => g.bytes)))}`));
  }

  const full = () => sample.keys.size >= maxKeys || sample.nameBytes >= maxNameBytes;

  function showProgress(goal) {
    const total = sum(model.overview.nodes.filter(n => !n.replica).map(n => model.stats.get(n.id)?.keys[query.db]));
    const partial = sample.cursors !== null || sample.failed.length > 0;
    const stop = () => {
      restart();
      showProgress();
    };
    fill(progress, goal && meter(sample.keys.size / Math.min(goal, total || goal)), h('div.row',
      h('small.grow', `Sample: ${fmt.plural(sample.keys.size, 'key')}`, !partial ? ', complete' : total ? ` in a database of ${fmt.count(total)}` : ', partial'),
      goal ? h('button', {onclick: stop}, 'Stop') : sample.cursors !== null && !full() && h('button', {onclick: grow}, 'Sample more')));
  }

  const grow = () => attempt(chart, async () => {
    const running = restart(), goal = sample.keys.size + Math.max(stepKeys, sample.keys.size);
    while (sample.cursors !== null && sample.keys.size < goal && !full()) {
      showProgress(goal);
      const results = await call('keys', {...query, cursors: sample.cursors, sample: true}, running);
      for (const {id, data} of results.filter(r => r.data)) {
        sample.scanned.set(id, (sample.scanned.get(id) ?? 0) + data.scanned);
        for (const key of data.keys.filter(k => k.memory)) {
          sample.keys.set(key.key, {...key, node: id});
          sample.nameBytes += key.key.length;
        }
      }
      sample.failed.push(...results.filter(r => r.error));
      sample.cursors = cursorsAfter(results);
      draw();
      await sleep(scanPauseMs);
      running.throwIfAborted();
    }
    showProgress();
  });

  function start(wanted) {
    [query, sample, panel.hidden] = [wanted, {keys: new Map(), scanned: new Map(), failed: [], nameBytes: 0}, true];
    fill(members, h('div.card', empty('Select a row to see its keys.')));
    draw();
    grow();
  }
  start(query);
  const views = tabs(Object.keys(groupings), grouping, name => {
    grouping = name;
    draw();
  });
  return h('div.split', card('Memory', h('div.row', depth, views), searchForm('Sample', start), progress, chart), h('div.stack', members, panel));
}
