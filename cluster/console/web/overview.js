// The overview page: totals, charts, topology and failure tolerance.
import {charts} from './charts.js';
import {badge, card, failures, h, notice, patch, swatch, table, tableOf, tableRow} from './dom.js';
import * as fmt from './format.js';
import {latestSample} from './history.js';
import {runningMigrationsCard} from './migrations.js';
import {figures, isUp, mayQuery, model, slotCount, sum, watch} from './model.js';
import {recentEvents} from './timeline.js';

const stat = name => node => model.stats.get(node.id)?.[name];

function tiles() {
  const {nodes, cluster, tolerance, archive, standby} = model.overview, total = figures(nodes), samples = nodes.map(latestSample).filter(Boolean);
  const tile = (label, value, note) => h('div.card.tile', h('small', label), h('b', value), h('small', note));
  const serving = model.shards.filter(s => s.size), silent = serving.filter(s => !model.stats.has(s.nodes[0].id)).length;
  const scope = !mayQuery() ? 'needs a login' : silent ? `without ${fmt.plural(silent, 'shard')}` : cluster ? 'on primaries' : 'on this node';
  return [
    cluster && [
      tile('Nodes online', `${nodes.filter(isUp).length} / ${nodes.length}`, fmt.plural(serving.length, 'shard')),
      tile('Slots online', fmt.count(sum(serving.filter(s => isUp(s.nodes[0])).map(s => s.size)) ?? 0), `of ${fmt.count(slotCount)}`),
      tile('Votes reachable', `${tolerance.quorum.live} / ${tolerance.quorum.total}`, `${tolerance.quorum.needed} needed for a quorum`),
    ],
    archive && tile('Archive lag', `${(archive.lag_ms / 1000).toFixed(1)} s`, `clock skew ${archive.clock_skew_ms} ms`),
    standby && tile('Standby lag', `${(standby.lag_ms / 1000).toFixed(1)} s`, standby.loading ? 'loading a base' : `${standby.role}, read-only`),
    tile('Keys', fmt.count(total.keys), scope),
    tile('Memory', fmt.bytes(total.memory), (total.limit ? `of ${fmt.bytes(total.limit)} ${scope}` : scope) +
      (total.saved > 0 ? `; compression saves ${fmt.bytes(total.saved)}` : '')),
    tile('Clients', fmt.count(sum(samples.map(s => s.clients))), mayQuery() ? `on ${fmt.plural(samples.length, 'node')}` : scope),
  ];
}

function healthBadge(node) {
  const tone = {ok: 'ok', failed: 'bad', 'no-writes': 'bad'}[node.condition] ?? 'warn';
  return badge(tone, node.condition === 'ok' ? 'online' : node.condition, model.overview.findings.find(f => f.node === node.id)?.summary);
}

function stopBadge(node) {
  const verdict = model.overview.tolerance.stop.find(v => v.nodes.includes(node.id));
  return !verdict ? '–' : verdict.ok ? 'yes' : badge('warn', 'no', verdict.reason);
}

function role(node) {
  if (!model.overview.cluster) return !model.stats.size ? '–' : stat('primary')(node) ? `replica of ${stat('primary')(node)}` : 'primary';
  if (!node.replica && !node.slots && model.shards.some(s => s.id === node.shard && s.size)) return 'former primary';
  return node.witness ? 'witness' : node.replica ? 'replica' : 'primary';
}

function nodeColumns() {
  const {cluster, nodes} = model.overview;
  return [
    {title: 'Node', value: n => [h('b', n.addr), ' ', cluster && h('small', {title: n.id}, n.name ?? n.id.slice(0, 8))]},
    {title: 'Role', value: role},
    {title: 'Health', value: healthBadge},
    nodes.some(n => n.zone) && {title: 'Zone', value: n => n.zone},
    {title: 'Version', value: n => stat('version')(n) ?? '–'},
    {title: 'Keys', value: stat('keyCount'), format: fmt.count, number: true},
    {title: 'Memory', value: stat('memory'), format: fmt.bytes, number: true},
    {title: 'Ops/s', value: n => latestSample(n)?.ops_per_sec, format: fmt.count, number: true},
    cluster && [
      {title: 'Lag', value: stat('lag'), format: fmt.bytes, number: true},
      {title: 'Votes', value: n => n.votes, number: true},
      {title: 'Safe to stop', value: stopBadge, number: true},
    ],
  ].flat().filter(Boolean);
}

// The most that a shard's acknowledged writes survive, in brief. The title has the words of sextant cluster status.
const persistenceNames = {'aof-always': 'AOF, always synced', 'aof': 'AOF', 'snapshots': 'snapshots only', 'none': 'no files'};

function guaranteeBadges({consistency, persistence, text}) {
  if (text === 'unknown') return badge('plain', mayQuery() ? 'guarantee unknown' : 'guarantee needs a login');
  return [
    badge(consistency === 'strict' ? 'ok' : 'warn', consistency, text), ' ',
    badge(persistence.startsWith('aof') ? 'ok' : 'warn', persistenceNames[persistence], text),
  ];
}

// guaranteeLines has one line for all shards with the same guarantee.
function guaranteeLines() {
  const serving = model.shards.filter(s => s.guarantee), known = Map.groupBy(serving.filter(s => s.guarantee.text !== 'unknown'), s => s.guarantee.text);
  const scope = shards => (shards.length === serving.length ? '' : ` of shard${shards.length > 1 ? 's' : ''} ${shards.map(s => s.number).join(', ')}`);
  return [...known].map(([text, shards]) => h('p.guarantee', h('b', `Guarantee${scope(shards)}: `), `${text}.`));
}

function topology() {
  const columns = nodeColumns(), percent = slots => `${100 * slots / slotCount}%`;
  const ranges = ({slots}) => slots.slice(0, 4).map(([a, b]) => (a === b ? a : `${a}–${b}`)).join(', ') + (slots.length > 4 ? ', …' : '');
  return card('Topology', h('small', `as seen by ${model.overview.nodes.find(n => n.me).addr}`),
    guaranteeLines(),
    h('div.slotbar', model.shards.map(s => s.slots.map(([first, last]) =>
      h('i', {title: `${s.name}: ${first}–${last}`, style: {left: percent(first), width: percent(last - first + 1), background: s.color}})))),
    tableOf(columns, model.shards.map(s => [
      h('tr', h('th', {colSpan: columns.length}, swatch(s.color), s.name,
        h('small', s.size ? `${fmt.plural(s.size, 'slot')}: ${ranges(s)}` : 'no slots'),
        s.size > 0 && s.statusNumber !== s.number && h('small', `(now shard ${s.statusNumber} in sextant cluster status)`),
        s.guarantee && h('span.aside', guaranteeBadges(s.guarantee)))),
      s.nodes.map(n => tableRow(columns, n)),
    ])),
    failures(model.results.filter(r => !model.overview.nodes.some(n => n.id === r.id && !isUp(n)))));
}

function toleranceCard() {
  const {nodes, hosts, zones, outage} = model.overview.tolerance, shown = 3;
  const line = (domain, verdicts) => {
    const fatal = verdicts.filter(v => !v.ok);
    return h('div',
      h('div.row.spread.unbroken', `Survives the loss of any ${domain}`,
        !verdicts.length ? badge('plain', 'unknown', `No node reports a ${domain}.`) : fatal.length ? badge('warn', 'no') : badge('ok', 'yes')),
      fatal.slice(0, shown).map(v => h('p.muted', v.reason.split(' ').includes(v.name) ? fmt.sentence(v.reason) : [h('b', v.name), ` · ${v.reason}`])),
      fatal.length > shown && h('p.muted', `Also: ${fatal.slice(shown).map(v => v.name).join(', ')}.`));
  };
  return card('Failure tolerance', h('small', 'right now'),
    outage ? notice('bad', `${fmt.sentence(outage)}.`) : [line('node', nodes), line('host', hosts), line('zone', zones)]);
}

function standalone() {
  const {nodes} = model.overview, replicas = stat('replicas')(nodes[0]);
  return h('div.stack',
    card('Standalone node', null, table(nodeColumns(), nodes), failures(model.results)),
    replicas && card('Replicas', null, table(
      [{title: 'Address', value: r => r[0]}, {title: 'Unacknowledged', value: r => r[1], format: fmt.bytes, number: true}],
      Object.entries(replicas), 'No replica is connected.')));
}

export function overviewPage(signal) {
  if (model.overview.sentinel) {
    return card(`Sentinel ${model.overview.nodes[0].addr}`, h('a', {href: 'metrics'}, 'Metrics'),
      h('p', 'A Sentinel holds no data. Open the console of a monitored node for charts and keys.'));
  }
  const totals = h('div.tiles'), moves = h('div'), body = h('div.topology'), graphs = charts(signal);
  const hint = notice('info', h('a', {href: '#login'}, h('b', 'Log in')), ' to see charts, statistics and keys.');
  watch(() => {
    hint.hidden = mayQuery();
    graphs.hidden = !mayQuery();
    patch(totals, tiles());
    patch(moves, runningMigrationsCard());
    patch(body, !model.overview.cluster ? standalone() : h('div.split.aside',
      topology(),
      h('div.stack', toleranceCard(), recentEvents())));
  }, signal);
  return [totals, moves, body, hint, graphs];
}
