// The samples that the nodes keep of themselves, combined by shard.
import {call} from './api.js';
import {mayQuery, model, statsRefused, sum} from './model.js';

export const sampleSeconds = 5;
const keptSeconds = 3600;

const byNode = new Map(); // node id → Map of samples by time
export const recorded = {points: []}; // in the form of model.history

// latestSample has a node's current rates. Unlike its counters, they omit the requests of consoles and other monitoring.
export const latestSample = node => (model.stats.has(node.id) ? [...byNode.get(node.id)?.values() ?? []].at(-1) : undefined);

// A shard without a sample of its primary has a gap, because its replicas know only a part of its figures.
function samplesOf(shard, time) {
  const all = shard.nodes.map(n => byNode.get(n.id)?.get(time)).filter(Boolean);
  return !model.overview.cluster || all.some(s => s.primary) ? all : [];
}

function figures(all) {
  const total = name => sum(all.map(s => s[name])), lookups = total('hits_per_sec') + total('misses_per_sec');
  return {
    ops: total('ops_per_sec'), cpu: total('cpu_percent'), evictions: total('evictions_per_sec'), clients: total('clients'),
    hitRatio: lookups ? 100 * total('hits_per_sec') / lookups : null,
    memory: sum(all.filter(s => s.primary || !model.overview.cluster).map(s => s.memory)),
  };
}

function pointAt(time) {
  const samples = model.shards.map(s => samplesOf(s, time));
  return {time, total: figures(samples.flat()), shards: new Map(model.shards.map((s, i) => [s.id, figures(samples[i])]))};
}

export async function refreshHistory(signal) {
  if (!mayQuery() || statsRefused()) return;
  const since = Object.fromEntries([...byNode].map(([id, samples]) => [id, [...samples.keys()].at(-1)]));
  const results = await call('history', {since}, signal).catch(() => []); // the topology card names the nodes that fail
  for (const {id, data} of results.filter(r => r.data?.length)) byNode.set(id, new Map([...byNode.get(id) ?? [], ...data.map(s => [s.time, s])]));
  if (!byNode.size) return;

  // The window ends at the median of the nodes' last samples, so that one wrong clock cannot move it.
  const live = results.filter(r => r.data && byNode.has(r.id)).map(r => [...byNode.get(r.id).keys()].at(-1)).sort((a, b) => a - b);
  if (!live.length) return;
  const last = live[(live.length - 1) >> 1];
  for (const [id, samples] of byNode) {
    for (const time of samples.keys()) if (time <= last - keptSeconds) samples.delete(time);
    if (!samples.size) byNode.delete(id);
  }
  const points = Array.from({length: keptSeconds / sampleSeconds}, (_, i) => last - keptSeconds + (i + 1) * sampleSeconds).map(pointAt);
  recorded.points = points.slice(points.findIndex(p => p.total.ops != null));
}
