// Slow commands, clients and search indexes of all nodes.
import {call, rowsOf} from './api.js';
import {attempt, card, empty, failures, fill, h, tableOf, tableRow} from './dom.js';
import * as fmt from './format.js';
import {sum} from './model.js';
import {recall, remember} from './state.js';

const maxRows = 500;

function shownText(column, row) {
  const content = column.format ? column.format(column.value(row)) : column.value(row);
  return content.textContent ?? content;
}

// listPage is a table that the user can sort, filter and refresh. collect turns the nodes' results into rows, and total counts
// those that the nodes have omitted too. detail returns a panel for a row, which opens below that row.
function listPage({title, route, collect, total, columns, sortBy, whenEmpty, detail}, signal) {
  const body = h('div.stack', empty('Loading…')), summary = h('small');
  const saved = {text: '', sortBy, direction: -1, ...recall(route)};
  const filter = h('input', {type: 'search', placeholder: 'Filter', ariaLabel: 'Filter', value: saved.text, oninput: render});
  let results = [], all = [], order = columns.find(c => c.title === saved.sortBy), {direction} = saved, opened;
  const isOpen = row => opened && opened.key === row.key;

  function toggle(row) {
    opened = isOpen(row) ? null : {key: row.key, panel: h('tr.detail', h('td', {colSpan: columns.length}, detail(row)))};
    render();
    opened?.panel.querySelector('input')?.focus();
  }

  function render() {
    remember(route, {text: filter.value, sortBy: order.title, direction});
    const wanted = filter.value.trim().toLowerCase(), rows = all
      .filter(row => !wanted || columns.map(c => shownText(c, row)).join(' ').toLowerCase().includes(wanted))
      .sort((a, b) => direction * ((order.value(a) > order.value(b)) - (order.value(a) < order.value(b))))
      .slice(0, maxRows);
    const sortable = columns.map(c => {
      const onclick = () => {
        [order, direction] = [c, c === order ? -direction : -1];
        render();
      };
      const format = c.opens ? (value, row) => h('button.link', {ariaExpanded: Boolean(isOpen(row)), onclick: () => toggle(row)}, c.format(value)) : c.format;
      return {...c, format, title: h('button.link', {onclick}, c.title, c === order && (direction < 0 ? ' ↓' : ' ↑'))};
    });
    fill(summary, `${fmt.count(rows.length)} of ${fmt.count(total?.(results) ?? all.length)}`);
    fill(body, failures(results), results.some(r => r.data) && (!rows.length ? empty(filter.value ? 'Nothing matches the filter.' : whenEmpty)
      : tableOf(sortable, rows.map(row => [tableRow(sortable, row), isOpen(row) && opened.panel]))));
  }

  const load = () => attempt(body, async () => {
    results = await call(route, {}, signal);
    all = collect(results);
    render();
  });
  load();
  return card([title, ' ', summary], h('div.row', filter, h('button', {onclick: load}, 'Refresh')), body);
}

const code = text => h('code', text);

export const slowlogPage = signal => listPage({
  title: 'Slow commands', route: 'slowlog', collect: results => rowsOf(results, data => data), sortBy: 'Duration',
  whenEmpty: 'No command has exceeded slowlog-log-slower-than.',
  columns: [
    {title: 'Time', value: r => r.at, format: fmt.dateTime},
    {title: 'Duration', value: r => r.micros, format: fmt.micros, number: true},
    {title: 'Command', value: r => r.command, format: code},
    {title: 'Node', value: r => r.node},
    {title: 'Client', value: r => r.client},
  ],
}, signal);

export const clientsPage = signal => listPage({
  title: 'Clients', route: 'clients', sortBy: 'Memory',
  collect: results => rowsOf(results, data => data.clients), total: results => sum(results.map(r => r.data?.total)),
  whenEmpty: 'No client is connected.',
  columns: [
    {title: 'Address', value: r => r.addr},
    {title: 'Node', value: r => r.node},
    {title: 'Name', value: r => r.name, format: code},
    {title: 'User', value: r => r.user},
    {title: 'Library', value: r => r.library},
    {title: 'Last command', value: r => r.command, format: code},
    {title: 'Flags', value: r => r.flags},
    {title: 'Age', value: r => r.age, format: fmt.seconds, number: true},
    {title: 'Idle', value: r => r.idle, format: fmt.seconds, number: true},
    {title: 'Memory', value: r => r.memory, format: fmt.bytes, number: true},
  ],
}, signal);

// indexTotals combines the primaries' parts of each index.
const indexTotals = results => [...Map.groupBy(rowsOf(results, data => data), part => part.key).values()].map(parts => ({
  ...parts[0], documents: sum(parts.map(p => p.documents)), bytes: sum(parts.map(p => p.bytes)), failures: sum(parts.map(p => p.failures)),
  percent: Math.min(...parts.map(p => p.percent)), shards: `${parts.length} of ${results.length}`,
}));

export const indexList = (signal, detail) => listPage({
  detail,
  title: 'Search indexes', route: 'indexes', collect: indexTotals, sortBy: 'Memory',
  whenEmpty: 'There is no search index that this user may read.',
  columns: [
    {title: 'Index', value: r => r.name, format: code, opens: true},
    {title: 'Shards', value: r => r.shards, number: true},
    {title: 'Documents', value: r => r.documents, format: fmt.count, number: true},
    {title: 'Memory', value: r => r.bytes, format: fmt.bytes, number: true},
    {title: 'Built', value: r => r.percent, format: fmt.percent, number: true},
    {title: 'Indexing failures', value: r => r.failures, format: fmt.count, number: true},
  ],
}, signal);
