// The slot heat map.
import {call, latestOnly, poll} from './api.js';
import {attempt, card, failures, fill, h, meter, notice, patch, select, swatch, table} from './dom.js';
import * as fmt from './format.js';
import {migrationsCard} from './migrations.js';
import {max, model, slotCount, sum, watch} from './model.js';

const perRow = 256, cellPixels = 10;

const metrics = {
  'key-count': {title: 'Keys', format: fmt.count},
  'memory-bytes': {title: 'Memory', format: fmt.bytes},
  'commands': {title: 'Commands per second', format: fmt.compact, rate: true},
  'cpu-usec': {title: 'CPU time per second', format: fmt.micros, rate: true},
  'network-bytes-in': {title: 'Input per second', format: fmt.bytes, rate: true},
  'network-bytes-out': {title: 'Output per second', format: fmt.bytes, rate: true},
};

// valuesOf returns a metric by slot, with null where it is unknown.
function valuesOf(name, owners, now, before) {
  const read = (sample, slot) => {
    const values = sample?.byNode.get(owners[slot]?.nodes[0].id)?.[name];
    return values ? values[slot] ?? 0 : null;
  };
  return owners.map((_, slot) => {
    const value = read(now, slot), old = read(before, slot);
    if (!metrics[name].rate) return value;
    return value == null || old == null ? null : Math.max(value - old, 0) / (now.time - before.time);
  });
}

function paint(canvas, owners, values) {
  const context = canvas.getContext('2d'), top = max(values) || 1;
  context.clearRect(0, 0, canvas.width, canvas.height);
  values.forEach((value, slot) => {
    context.fillStyle = !owners[slot] ? '#e0404b' : value == null ? '#888' : owners[slot].color;
    context.globalAlpha = owners[slot] ? 0.1 + 0.9 * Math.sqrt(value / top) : 0.6;
    context.fillRect(slot % perRow * cellPixels, Math.floor(slot / perRow) * cellPixels, cellPixels - 1, cellPixels - 1);
  });
}

function rankings({title, format}, owners, values) {
  const total = sum(values);
  const shard = {title: 'Shard', value: r => [swatch(r.shard.color), r.shard.name, ' ', h('small', r.shard.nodes[0].addr)]};
  const amount = {title, value: r => r.value, format, number: true};
  const slots = values.map((value, slot) => ({slot, value, shard: owners[slot]})).filter(r => r.value).sort((a, b) => b.value - a.value);
  return [
    card('Top slots', null, table(
      [{title: 'Slot', value: r => r.slot}, shard, amount, {value: r => meter(r.value / slots[0].value)}], slots.slice(0, 10), 'No data yet.')),
    card('Balance', null, table(
      [shard, {title: 'Slots', value: r => fmt.count(r.shard.size), number: true}, amount, {title: 'Share', value: r => meter(r.value / total)}],
      model.shards.map(s => ({shard: s, value: sum(s.slots.flatMap(([first, last]) => values.slice(first, last + 1)))})))),
  ];
}

export function slotsPage(signal) {
  const canvas = h('canvas.heat', {width: perRow * cellPixels, height: slotCount / perRow * cellPixels, role: 'img', ariaLabel: 'Slot heat map'});
  const messages = h('div'), moves = h('div'), tables = h('div.split'), pointed = h('b'), scale = h('small');
  const metric = select('Metric', Object.entries(metrics).map(([name, m]) => [name, m.title]), load);
  const restart = latestOnly(signal);
  let now, before;

  function render() {
    const {title, format} = metrics[metric.value], owners = Array(slotCount).fill(null);
    for (const s of model.shards) for (const [first, last] of s.slots) owners.fill(s, first, last + 1);
    const values = valuesOf(metric.value, owners, now, before);
    paint(canvas, owners, values);
    patch(tables, rankings(metrics[metric.value], owners, values));
    fill(scale, `One cell per slot, ${perRow} per row, in its shard's colour. Full intensity is ${format(max(values))}. Grey is unknown; red is unassigned.`);
    patch(messages, failures(now.results), now.results.some(r => r.data?.['key-count'] && !r.data[metric.value]) &&
      notice('info', 'This metric needs ', h('code', 'CONFIG SET cluster-slot-stats-enabled yes'), ' on every node.'));
    canvas.onpointermove = ({offsetX, offsetY}) => {
      const size = canvas.clientWidth / perRow, slot = Math.floor(offsetY / size) * perRow + Math.floor(offsetX / size);
      fill(pointed, slot in owners && `Slot ${slot} · ${owners[slot]?.name ?? 'unassigned'} · ${title}: ${format(values[slot])}`);
    };
  }

  function load() {
    return attempt(messages, async () => {
      const time = performance.now() / 1000, results = await call('slots', {memory: metric.value === 'memory-bytes'}, restart());
      [before, now] = [now, {time, results, byNode: new Map(results.map(r => [r.id, r.data]))}];
      render();
    });
  }

  canvas.onpointerleave = () => fill(pointed);
  watch(() => patch(moves, migrationsCard()), signal);
  poll(() => 5000, load, signal);
  return [card('Slot heat map', h('div.row', pointed, metric), messages, canvas, scale), moves, tables];
}
