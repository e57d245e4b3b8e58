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

const palette = ['#3b6ff0', '#12a5bd', '#a05ce8', '#64748b', '#d662c4', '#6cb2f5', '#5b4bc4', '#9c8468'];
export const shardColor = i => palette[i % palette.length];
