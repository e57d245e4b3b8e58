// The samples that the nodes keep of themselves, combined by shard.
import {call} from './api.js';
import {mayQuery, model, statsRefused, sum} from './model.js';

export const sampleSeconds = 5;
const keptSeconds = 3600;

const byNode = new Map(); // node id → Map of samples by time
export const recorded = {points: []}; // in the form of model.history

function figures(nodes, time) {
  const samplesOf = list => list.map(n => byNode.get(n.id)?.get(time)).filter(Boolean);
  const all = samplesOf(nodes), total = name => sum(all.map(s => s[name])), lookups = total('hits_per_sec') + total('misses_per_sec');
  return {
    ops: total('ops_per_sec'), cpu: total('cpu_percent'), evictions: total('evictions_per_sec'), clients: total('clients'),
    hitRatio: lookups ? 100 * total('hits_per_sec') / lookups : null,
    memory: sum(all.filter(s => s.primary).map(s => s.memory)),
  };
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
  const points = Array.from({length: keptSeconds / sampleSeconds}, (_, i) => last - keptSeconds + (i + 1) * sampleSeconds).map(time =>
    ({time, total: figures(model.overview.nodes, time), shards: new Map(model.shards.map(s => [s.id, figures(s.nodes, time)]))}));
  recorded.points = points.slice(points.findIndex(p => p.total.ops != null));
}
