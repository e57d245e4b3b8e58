// The Memory page's estimate. A scanned key stands for itself, and random keys stand for those that the scan has not reached.
import {sum} from './model.js';

// A key is an outlier if it has many times the average size, and extrapolating it would explain a large share of all data.
// One such draw says little about how many similar keys exist, so it stands only for itself.
const outlierFactor = 20, outlierShare = 0.05;

const total = (items, pick) => sum(items.map(pick)) ?? 0;

// estimate takes a list of nodes, each {scanned, drawn, draws, totalKeys, dataBytes, complete}. scanned is a Map of keys by name, and
// drawn lists the matching keys among the draws. It returns each key once, with the keys (weight) and bytes that it stands for,
// and the size of all data, which is 0 if unknown and otherwise bounds the estimate.
export function estimate(nodes) {
  const dataBytes = nodes.every(n => n.dataBytes || n.complete) ? total(nodes, n => n.dataBytes) : 0;
  const averageBytes = dataBytes / total(nodes, n => n.totalKeys);
  const keys = nodes.flatMap(node => {
    const unscanned = node.complete ? [] : node.drawn.filter(k => !node.scanned.has(k.key)), random = new Map();
    const perDraw = Math.max(node.totalKeys - node.scanned.size, 0) / (node.draws - node.drawn.length + unscanned.length);
    for (const key of unscanned) {
      const outlier = dataBytes && key.memory > outlierFactor * averageBytes && perDraw * key.memory > outlierShare * dataBytes;
      random.set(key.key, {...key, weight: outlier ? 1 : perDraw + (random.get(key.key)?.weight ?? 0)});
    }
    return [...[...node.scanned.values()].map(k => ({...k, weight: 1})), ...random.values()];
  });
  const measured = total(keys, k => k.memory), extrapolated = total(keys, k => (k.weight - 1) * k.memory);
  const room = Math.max(dataBytes - measured, 0), scale = dataBytes && extrapolated > room ? room / extrapolated : 1;
  // MEMORY USAGE includes a key's share of the tables, which the size of the data does not.
  const fit = dataBytes && measured > dataBytes && !nodes.every(n => n.complete) ? dataBytes / measured : 1;
  for (const key of keys) key.bytes = fit * key.memory * (1 + scale * (key.weight - 1));
  return {keys, dataBytes};
}
