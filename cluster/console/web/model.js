// The cluster's state and recent samples, shared by all pages.
import {call} from './api.js';
import {shardColor} from './format.js';

export const slotCount = 16384;
const historySeconds = 600;

export const model = {
  overview: null,
  error: '',
  shards: [],
  results: [], // the last reply of api/stats
  stats: new Map(), // by node id, with derived figures
  history: [], // {time, total, shards: Map of figures by shard id}
};

const changes = new EventTarget();
const changed = () => changes.dispatchEvent(new Event('change'));

// watch calls render now and after each update.
export function watch(render, signal) {
  changes.addEventListener('change', render, {signal});
  render();
}

const fold = combine => values => values.reduce((a, b) => (a == null || b == null ? a ?? b ?? null : combine(a, b)), null);
export const sum = fold((a, b) => a + b);
export const max = fold(Math.max);
export const mayQuery = () => Boolean(model.overview?.user || model.overview?.guest);
export const labelOf = n => (n.name ? `${n.name} (${n.addr})` : n.addr);
export const addrOf = id => labelOf(model.overview.nodes.find(n => n.id === id) ?? {addr: id.slice(0, 8)});

// A node is down once it does not answer, as in sextant cluster status. The cluster's own verdict, n.health, comes later.
export const isUp = n => !['failed', 'unreachable', 'suspected'].includes(n.condition);
export const byAddr = (a, b) => a.localeCompare(b, 'en', {numeric: true});

// A shard keeps its number and its colour while the page is open, although status renumbers the shards when slots move.
const numbers = new Map(), colors = new Map(); // by shard id

// assign gives each of ids that lacks one its preferred number, or else the lowest free one.
function assign(assigned, ids, preferred = () => 1) {
  for (const id of ids.filter(id => !assigned.has(id))) {
    const taken = new Set(assigned.values());
    let n = preferred(id);
    if (taken.has(n)) for (n = 1; taken.has(n);) n++;
    assigned.set(id, n);
  }
}

function shardsOf({nodes, cluster, guarantees}) {
  const shards = new Map([...Map.groupBy(nodes, n => n.shard)].map(([id, members]) => {
    members.sort((a, b) => !a.slots - !b.slots || a.replica - b.replica || byAddr(a.addr, b.addr));
    const slots = members[0].slots ?? [], statusNumber = members[0].shard_number;
    const size = sum(slots.map(([first, last]) => last - first + 1)) ?? 0;
    return [id, {id, nodes: members, slots, size, statusNumber, guarantee: guarantees?.find(g => g.shard === statusNumber)}];
  }));
  for (const assigned of [numbers, colors]) for (const id of assigned.keys()) if (!shards.has(id)) assigned.delete(id);
  // The order of addresses survives failovers and slot moves, so a reload keeps the colours too.
  const lowestAddr = id => shards.get(id).nodes.map(n => n.addr).sort(byAddr)[0];
  const ids = [...shards.keys()].sort((a, b) => byAddr(lowestAddr(a), lowestAddr(b)));
  assign(colors, ids);
  assign(numbers, ids.filter(id => shards.get(id).size), id => shards.get(id).statusNumber);
  return ids.map(id => {
    const shard = shards.get(id), number = numbers.get(id);
    const name = !cluster ? 'This node' : number ? `Shard ${number}` : `Shard of ${shard.nodes[0].addr}`;
    return {...shard, number, name, color: shardColor(colors.get(id) - 1)};
  }).sort((a, b) => (a.number ?? slotCount + 1) - (b.number ?? slotCount + 1));
}

export async function refreshOverview() {
  const token = sessionStorage.token;
  try {
    const overview = await call('overview');
    if (token !== sessionStorage.token) return; // a login or logout overtook this request
    Object.assign(model, {overview, shards: shardsOf(overview), error: ''});
  } catch (e) {
    model.error = e.message;
  }
  changed();
}

// percentile interpolates within a bucket, which spans from half its bound to its bound.
function percentile(buckets, share) {
  const merged = new Map();
  for (const [bound, calls] of buckets.sort((a, b) => a[0] - b[0])) merged.set(bound, (merged.get(bound) ?? 0) + calls);
  let rank = sum([...merged.values()]) * share;
  for (const [bound, calls] of merged) {
    if (rank <= calls) return bound / 2 * (1 + rank / calls);
    rank -= calls;
  }
  return null;
}

// derive adds the latencies since the last sample, unless the node restarted or reset its counters between the samples.
function derive(now, before) {
  const stats = {...now, keyCount: sum(Object.values(now.keys)) ?? 0, buckets: []};
  if (before?.run_id === now.run_id && now.commands >= before.commands && now.micros > before.micros) {
    stats.buckets = Object.entries(now.latency)
      .map(([bound, calls]) => [+bound, calls - (before.latency[bound] ?? 0)]).filter(([, calls]) => calls > 0);
  }
  return stats;
}

function addLag() {
  for (const shard of model.shards) {
    const [primary, ...replicas] = shard.nodes.map(n => model.stats.get(n.id));
    if (!primary) continue;
    if (!model.overview.cluster) primary.lag = max(Object.values(primary.replicas));
    for (const replica of replicas.filter(Boolean)) replica.lag = Math.max(primary.offset - replica.offset, 0);
  }
}

// figures counts data on primaries only, because replicas repeat it. Without a primary, the replicas' figures would mislead.
export function figures(nodes) {
  const statsOf = list => list.map(n => model.stats.get(n.id)).filter(Boolean);
  const all = statsOf(nodes), primaries = statsOf(nodes.filter(n => !n.replica));
  if (!primaries.length) return {};
  return {
    latency: percentile(all.flatMap(s => s.buckets), 0.99),
    memory: sum(primaries.map(s => s.memory)),
    saved: sum(primaries.map(s => s.compression_saved ?? 0)),
    limit: primaries.every(s => s.max_memory) ? sum(primaries.map(s => s.max_memory)) : null,
    keys: sum(primaries.map(s => s.keyCount)),
    lag: max(all.map(s => s.lag)),
  };
}

// Each refused command is recorded in ACL LOG, so a user without INFO is polled rarely.
const refusalPauseMs = 60000;
let refusal = {};
export const statsRefused = () => refusal.token === sessionStorage.token && Date.now() < refusal.until;

export async function refreshStats() {
  const token = sessionStorage.token;
  if (!model.overview || statsRefused()) return;
  model.results = mayQuery() ? await call('stats').catch(e => [{addr: 'any node', error: e.message}]) : [];
  if (!model.results.some(r => r.data) && model.results.some(r => r.error.startsWith('NOPERM'))) {
    refusal = {token, until: Date.now() + refusalPauseMs};
    model.results = model.results.filter(r => !r.unreachable);
  }
  model.stats = new Map(model.results.filter(r => r.data).map(r => [r.id, derive(r.data, model.stats.get(r.id))]));
  addLag();
  const time = Date.now() / 1000;
  model.history = model.history.filter(sample => sample.time > time - historySeconds);
  model.history.push({time, total: figures(model.overview.nodes), shards: new Map(model.shards.map(s => [s.id, figures(s.nodes)]))});
  changed();
}
