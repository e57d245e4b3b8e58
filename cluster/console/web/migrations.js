// The progress of slot migrations.
import {badge, card, h, meter, table} from './dom.js';
import * as fmt from './format.js';
import {addrOf, model} from './model.js';

const finalTones = {success: 'ok', failed: 'bad', cancelled: 'plain'};
const keepFinishedSeconds = 300;

function migrations() {
  const all = [...model.stats.values()].flatMap(s =>
    (s.migrations ?? []).filter(m => !finalTones[m.state] || s.micros / 1e6 - m.updated < keepFinishedSeconds));
  // Both ends report a key-by-key move, each with the keys that it holds.
  const end = (m, state) => all.find(o => !o.atomic && o.slots === m.slots && o.state === state);
  return all.filter(m => m.atomic || m.state === 'migrating' || !end(m, 'migrating'))
    .map(m => (m.atomic ? m : {...m, keys_done: end(m, 'importing')?.keys_done ?? 0, keys_left: end(m, 'migrating')?.keys_left}));
}

const columns = [
  {title: 'Slots', value: m => h('code', m.slots)},
  {title: 'From', value: m => addrOf(m.source)},
  {title: 'To', value: m => addrOf(m.target)},
  {title: 'Method', value: m => (m.atomic ? 'atomic' : 'key by key')},
  {title: 'State', value: m => badge(finalTones[m.state] ?? 'info', m.state)},
  {title: 'Progress', value: m => meter(m.state === 'success' ? 1 : m.keys_done / (m.keys_done + m.keys_left))},
  {title: 'Keys', value: m => `${fmt.count(m.keys_done)} of ${fmt.count(m.keys_done + m.keys_left)}`, number: true},
  {title: 'Time left', value: m => (m.eta_ms > 0 && !finalTones[m.state] ? m.eta_ms / 1000 : null), format: fmt.seconds, number: true},
];

export function migrationsCard() {
  const rows = migrations();
  return rows.length > 0 && card('Slot migrations', null, table(columns, rows));
}
