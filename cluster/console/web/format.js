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
// ttl gives the two largest units.
export const ttl = orDash(ms => {
  if (ms < 0) return 'none';
  const s = Math.ceil(ms / 1000), parts = [[s / 86400, 'd'], [s / 3600 % 24, 'h'], [s / 60 % 60, 'min'], [s % 60, 's']];
  const first = parts.findIndex(([n]) => n >= 1);
  return first < 0 ? '0 s' : parts.slice(first, first + 2).filter(([n]) => n >= 1).map(([n, unit]) => `${count(Math.floor(n))} ${unit}`).join(' ');
});
export const clock = ms => new Date(ms).toLocaleTimeString('en-GB');
export const dateTime = ms => `${new Date(ms).toLocaleDateString('en-US', {month: 'short', day: 'numeric'})}, ${clock(ms)}`;
// exactTTL gives the seconds that are left now and the time of the expiry, or '' without one.
export function exactTTL(ms) {
  if (ms == null || ms < 0) return '';
  const end = new Date(Date.now() + ms), left = `${count(Math.ceil(ms / 1000))} s`;
  return Number.isNaN(+end) ? left : `${left}, until ${end.toLocaleDateString('en-US', {dateStyle: 'medium'})}, ${clock(end)}`;
}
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
