// Formatting of figures. A missing figure is a dash, never a zero.
const orDash = format => n => (n == null || Number.isNaN(n) ? '–' : format(n));

const scaled = (base, units) => orDash(n => {
  let i = 0;
  for (; n >= base && i < units.length - 1; i++) n /= base;
  return +n.toFixed(n < 10 && i ? 2 : n < 100 ? 1 : 0) + units[i];
});

export const count = orDash(n => Math.round(n).toLocaleString('en-US'));
export const compact = scaled(1000, ['', 'k', 'M', 'G']);
export const bytes = scaled(1024, [' B', ' KiB', ' MiB', ' GiB', ' TiB']);
export const micros = scaled(1000, [' µs', ' ms', ' s']);
export const percent = orDash(n => `${+n.toFixed(1)}%`);
export const seconds = orDash(s => {
  const [size, unit] = [[86400, 'd'], [3600, 'h'], [60, 'min']].find(([size]) => s >= 2 * size) ?? [1, 's'];
  return `${Math.round(s / size)} ${unit}`;
});
export const ttl = orDash(ms => (ms < 0 ? 'none' : seconds(ms / 1000)));
export const clock = ms => new Date(ms).toLocaleTimeString('en-GB');
export const dateTime = ms => `${new Date(ms).toLocaleDateString('en-US', {month: 'short', day: 'numeric'})}, ${clock(ms)}`;
export const plural = (n, noun) => `${count(n)} ${noun}${n === 1 ? '' : 's'}`;
export const sentence = text => text.charAt(0).toUpperCase() + text.slice(1);

const typeNames = new Map(Object.entries({
  zset: 'sorted set', vectorset: 'vector set', 'ReJSON-RL': 'JSON', 'MBbloom--': 'Bloom filter', MBbloomCF: 'cuckoo filter',
  'CMSk-TYPE': 'count-min sketch', 'TDIS-TYPE': 't-digest', 'TopK-TYPE': 'top-k', 'TSDB-TYPE': 'time series', trietype0: 'suggestions',
}));
// typeName turns a reply to TYPE into a plain name.
export const typeName = type => typeNames.get(type) ?? type;

// Neighbours differ in both hue and lightness. None is red, which marks unassigned slots.
const palette = ['#2563eb', '#ee8a12', '#0fa37f', '#c93cc0', '#56b9ec', '#8a5a34', '#7d8797', '#a8b312'];
export const shardColor = i => palette[i % palette.length];
