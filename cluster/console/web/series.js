// The chart, labels and compaction rules of a time series.
import {axis, isolated} from './charts.js';
import {badge, empty, fill, h, table} from './dom.js';
import * as fmt from './format.js';

const height = 220;
const maxDate = 8.64e15;
const date = ms => (ms > maxDate ? '–' : `${new Date(ms).toLocaleDateString('en-CA')} ${fmt.clock(ms)}`);
const duration = ms => (ms % 1000 ? `${fmt.count(ms)} ms` : `${fmt.count(ms / 1000)} s`);
const tick = n => (n && (Math.abs(n) >= 1e7 || Math.abs(n) < 1e-4) ? n.toExponential(2) : String(+n.toPrecision(7)));

// widen extends a range of timestamps that is too narrow for distinct ticks. uPlot loops forever if adding a step leaves a tick unchanged.
function widen(low, high) {
  const missing = Math.max(high * 1e-13, 1) - (high - low);
  return missing > 0 ? [low - missing / 2, high + missing / 2] : [low, high];
}

// valueRange treats values as equal if uPlot's rounding leaves no room between them, because it loops forever on an empty range.
function valueRange(_, low, high) {
  if (low == null) return [null, null];
  const [bottom, top] = uPlot.rangeNum(low, high, 0.1, true);
  return bottom < top ? [bottom, top] : uPlot.rangeNum(low, low, 0.1, true);
}

// chart plots rows of a time and a value, newest first. A value that is not finite leaves a gap.
function chart(rows, signal) {
  const samples = rows.toReversed(), times = samples.map(([time]) => +time);
  const host = h('div.samples', {role: 'img', ariaLabel: `Chart of ${fmt.plural(rows.length, 'sample')}`}), readout = h('div.readout', {hidden: true});
  const isClock = times[0] >= 1e11 && times.at(-1) <= maxDate; // other timestamps are probably not Unix times
  let plot;

  function showReadout({cursor: {idx}}) {
    readout.hidden = idx == null;
    if (idx != null) fill(readout, h('small', isClock ? date(times[idx]) : samples[idx][0]), h('p', h('b', +samples[idx][1])));
  }

  function draw() {
    const width = host.clientWidth;
    if (!width) return;
    if (plot) return plot.setSize({width, height});
    plot = new uPlot({
      width, height, ms: 1, legend: {show: false}, cursor: {y: false},
      scales: {x: {time: isClock, ...(!isClock && {range: (_, low, high) => widen(low, high)})}, y: {range: valueRange}},
      axes: [{...axis, space: 90, grid: {show: false}}, {...axis, size: 64, values: (_, ticks) => ticks.map(tick)}],
      series: [{}, {stroke: fmt.shardColor(0), width: 1.5, points: {show: false, size: 5, filter: isolated}}],
      hooks: {setCursor: [showReadout]},
    }, [times, samples.map(([, value]) => (Number.isFinite(+value) ? +value : null))], host);
    plot.over.append(readout);
  }

  const resizes = new ResizeObserver(draw);
  resizes.observe(host);
  signal.addEventListener('abort', () => {
    resizes.disconnect();
    plot?.destroy();
  });
  return host;
}

// seriesView shows one page of a series. open receives the key at the other end of a rule.
export function seriesView({series, rows}, open, signal) {
  const link = ({key, name}) => h('button.link', {onclick: () => open(key)}, h('code', name));
  return h('div.stack.viewer',
    series.labels.length > 0 && h('div.row.labels', series.labels.map(([name, value]) => badge('info', `${name}=${value}`))),
    h('div.row', h('small', series.retention_ms ? `Samples are kept for ${duration(series.retention_ms)}.` : 'All samples are kept.'),
      series.source && [h('small', 'Compacted from'), link(series.source)]),
    rows ? chart(rows, signal) : empty('This series has no samples.'),
    series.rules.length > 0 && table([
      {title: 'Compacted into', value: link}, {title: 'Aggregator', value: rule => rule.aggregator.toLowerCase()},
      {title: 'Bucket', value: rule => duration(rule.duration_ms)}, {title: 'Alignment', value: rule => duration(rule.alignment_ms)},
    ], series.rules),
    rows && h('details', h('summary', `${fmt.plural(rows.length, 'sample')} on this page, newest first`), table([
      {title: 'Timestamp', value: ([time]) => h('code', time)}, {title: 'Local time', value: ([time]) => date(+time)},
      {title: 'Value', value: ([, value]) => h('code', Number.isFinite(+value) ? String(+value) : value)},
    ], rows)));
}
