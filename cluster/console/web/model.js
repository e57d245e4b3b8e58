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

function shardsOf({nodes, cluster}) {
  const shards = [...new Set(nodes.map(n => n.shard))].map(id => {
    const members = nodes.filter(n => n.shard === id)
      .sort((a, b) => !a.slots - !b.slots || a.replica - b.replica || a.addr.localeCompare(b.addr));
    const slots = members[0].slots ?? [];
    return {id, nodes: members, slots, size: sum(slots.map(([first, last]) => last - first + 1)) ?? 0};
  });
  // The order of addresses survives failovers and slot moves, so a shard keeps its colour.
  const lowestAddr = shard => shard.nodes.map(n => n.addr).sort()[0];
  shards.sort((a, b) => lowestAddr(a).localeCompare(lowestAddr(b), 'en', {numeric: true}));
  const number = shard => shard.nodes[0].shard_number || slotCount + 1;
  const name = shard => (!cluster ? 'This node' : shard.size ? `Shard ${number(shard)}` : `Shard of ${shard.nodes[0].addr}`);
  return shards.map((shard, i) => ({...shard, color: shardColor(i), name: name(shard)})).sort((a, b) => number(a) - number(b));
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

// derive adds rates, unless the node restarted or reset its counters between the samples.
function derive(now, before) {
  const stats = {...now, keyCount: sum(Object.values(now.keys)) ?? 0, buckets: []};
  if (before?.run_id === now.run_id && now.commands >= before.commands && now.micros > before.micros) {
    stats.ops = (now.commands - before.commands) / (now.micros - before.micros) * 1e6;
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

// figures counts data on primaries only, because replicas repeat it.
export function figures(nodes) {
  const statsOf = list => list.map(n => model.stats.get(n.id)).filter(Boolean);
  const all = statsOf(nodes), primaries = statsOf(nodes.filter(n => !n.replica));
  return {
    ops: sum(all.map(s => s.ops)),
    latency: percentile(all.flatMap(s => s.buckets), 0.99),
    memory: sum(primaries.map(s => s.memory)),
    saved: sum(primaries.map(s => s.compression_saved ?? 0)),
    limit: primaries.every(s => s.max_memory) ? sum(primaries.map(s => s.max_memory)) : null,
    keys: sum(primaries.map(s => s.keyCount)),
    clients: sum(all.map(s => s.clients)),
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
