// Charts with one line per shard.
import {poll} from './api.js';
import {card, fill, h, swatch, tabs} from './dom.js';
import * as fmt from './format.js';
import {recorded, refreshHistory, sampleSeconds} from './history.js';
import {max, model, watch} from './model.js';

const height = 130;
const timeLabelWidth = 64; // a label at the right edge overhangs the plot by half of this
const ranges = {'5 min': 300, '15 min': 900, '1 hour': 3600};
let range = '1 hour';
const binarySteps = Array.from({length: 50}, (_, i) => 2 ** i);
export const axis = {stroke: '#7d889e', font: '11px Inter, system-ui, sans-serif', ticks: {show: false}, grid: {stroke: '#8892a626', width: 1}};

// isolated returns the samples that no line reaches.
export const isolated = ({data}, series) => data[series].flatMap((v, i, all) => (v != null && all[i - 1] == null && all[i + 1] == null ? [i] : []));

// The figure beside a title is that of the highest line for these, because it does not add up.
const highest = ['latency', 'lag'];

// chart plots one figure of the points that source returns. ceiling fixes the top of the scale.
function chart(title, source, figure, format, signal, ceiling) {
  const host = h('div.chart'), current = h('b'), readout = h('div.readout', {hidden: true});
  let plot, plotted;

  function showReadout({cursor: {idx}, data}) {
    readout.hidden = idx == null;
    if (idx == null) return;
    fill(readout, h('small', fmt.clock(data[0][idx] * 1000)),
      model.shards.map((s, i) => h('p', swatch(s.color), `${s.name}: `, h('b', format(data[i + 1]?.[idx])))));
  }

  const options = () => ({
    width: host.clientWidth, height, padding: [8, timeLabelWidth / 2, 0, 0], legend: {show: false}, cursor: {y: false, drag: {x: false}},
    scales: {
      x: {range: (_, first, last) => [Math.min(first, last - 30), last]},
      y: {range: (_, __, top) => [0, ceiling ?? Math.max(top * 1.15, 4)]},
    },
    axes: [
      {...axis, size: 22, space: 75, grid: {show: false}, values: (_, ticks) => ticks.map(t => fmt.clock(t * 1000))},
      {...axis, size: 58, space: 20, values: (_, ticks) => ticks.map(format), ...(format === fmt.bytes && {incrs: binarySteps})},
    ],
    series: [{}, ...model.shards.map(s => ({stroke: s.color, fill: `${s.color}0c`, width: 1.5, points: {show: false, size: 4, filter: isolated}}))],
    hooks: {setCursor: [showReadout]},
  });

  function draw() {
    const points = source();
    if (!host.clientWidth || !points.length) return;
    const last = points.at(-1);
    current.textContent = format(highest.includes(figure) ? max([...last.shards.values()].map(s => s[figure])) : last.total[figure]);
    const data = [points.map(p => p.time), ...model.shards.map(s => points.map(p => p.shards.get(s.id)?.[figure] ?? null))];
    const layout = `${host.clientWidth} ${model.shards.map(s => s.id + s.color)}`;
    if (layout === plotted) return plot.setData(data);
    plot?.destroy();
    plot = new uPlot(options(), data, host);
    plot.over.append(readout);
    plotted = layout;
  }

  const resizes = new ResizeObserver(draw);
  resizes.observe(host);
  signal.addEventListener('abort', () => {
    resizes.disconnect();
    plot?.destroy();
  });
  watch(draw, signal);
  return card(title, h('span', h('small', !model.overview.cluster ? 'now ' : highest.includes(figure) ? 'highest ' : 'overall '), current), host);
}

export function charts(signal) {
  const within = points => points.filter(p => p.time > points.at(-1).time - ranges[range]);
  const fromNodes = () => within(recorded.points), fromPage = () => within(model.history);
  poll(() => Math.max(1000 * sampleSeconds, 500 * model.overview.nodes.length), () => refreshHistory(signal), signal); // at most two nodes a second
  const legend = h('div.row.legend');
  watch(() => fill(legend, model.shards.map(s => h('small', swatch(s.color), s.name))), signal);
  return h('div.stack.viewer',
    h('div.row.spread', legend, tabs(Object.keys(ranges), range, name => { range = name; })),
    h('div.charts',
      chart('Operations/s', fromNodes, 'ops', fmt.compact, signal),
      chart('Hit ratio', fromNodes, 'hitRatio', fmt.percent, signal, 100),
      chart('CPU, % of a core', fromNodes, 'cpu', fmt.percent, signal),
      chart('Latency, p99', fromPage, 'latency', fmt.micros, signal),
      chart('Memory', fromNodes, 'memory', fmt.bytes, signal),
      chart('Evictions/s', fromNodes, 'evictions', fmt.compact, signal),
      chart('Clients', fromNodes, 'clients', fmt.compact, signal),
      chart('Replication lag', fromPage, 'lag', fmt.bytes, signal)),
    h('small', 'The nodes keep an hour of history. This page collects latency and lag while it is open.'));
}
