// The progress of slot migrations.
import {badge, card, h, meter, table} from './dom.js';
import * as fmt from './format.js';
import {addrOf, model} from './model.js';

const finalTones = {success: 'ok', failed: 'bad', cancelled: 'plain'};
const keepFinishedSeconds = 300;
const maxOverviewRows = 3;

function migrations() {
  const all = [...model.stats.values()].flatMap(s =>
    (s.migrations ?? []).filter(m => !finalTones[m.state] || s.micros / 1e6 - m.updated < keepFinishedSeconds));
  // Both ends report a key-by-key move, each with the keys that it holds.
  const end = (m, state) => all.find(o => !o.atomic && o.slots === m.slots && o.state === state);
  return all.filter(m => m.atomic || m.state === 'migrating' || !end(m, 'migrating'))
    .map(m => (m.atomic ? m : {...m, keys_done: end(m, 'importing')?.keys_done ?? 0, keys_left: end(m, 'migrating')?.keys_left}));
}

// A reshard is a series of jobs. One that has started no job for this long has been stopped.
const maxPauseSeconds = 10;

// reshard returns the progress of the whole running reshard, as its latest job reports it.
function reshard() {
  const jobs = [...model.stats.values()].flatMap(s => (s.migrations ?? []).filter(m => m.plan).map(m =>
    ({...m, idle: finalTones[m.state] ? s.micros / 1e6 - m.updated : 0})));
  const [latest] = jobs.sort((a, b) => !finalTones[b.state] - !finalTones[a.state] || b.updated - a.updated || b.plan.done - a.plan.done);
  return latest?.idle < maxPauseSeconds && latest.state !== 'cancelled' && latest.plan.done < latest.plan.total ? latest.plan : null;
}

const columns = [
  {title: 'Slots', value: m => h('code.ranges', {title: m.slots}, m.slots)},
  {title: 'From', value: m => addrOf(m.source)},
  {title: 'To', value: m => addrOf(m.target)},
  {title: 'Method', value: m => (m.atomic ? 'atomic' : 'key by key')},
  {title: 'State', value: m => badge(finalTones[m.state] ?? 'info', m.state)},
  {title: 'Progress', value: m => meter(m.state === 'success' ? 1 : m.keys_done / (m.keys_done + m.keys_left))},
  {title: 'Keys', value: m => `${fmt.count(m.keys_done)} of ${fmt.count(m.keys_done + m.keys_left)}`, number: true},
  {title: 'Time left', value: m => (m.eta_ms > 0 && !finalTones[m.state] ? m.eta_ms / 1000 : null), format: fmt.seconds, number: true},
];

function progressCard(rows) {
  const plan = reshard();
  if (!plan) return rows.length > 0 && card('Slot migrations', null, table(columns, rows));
  return card('Reshard',
    h('b.reshard', `${fmt.count(plan.done)} of ${fmt.plural(plan.total, 'slot')}`, plan.eta_ms >= 0 && `, about ${fmt.seconds(plan.eta_ms / 1000)} left`),
    meter(plan.done / plan.total), rows.length > 0 && table(columns, rows));
}

// migrationsCard lists the running and the recent jobs.
export const migrationsCard = () => progressCard(migrations());

// runningMigrationsCard is short enough to leave the topology on the first screen.
export function runningMigrationsCard() {
  const all = migrations(), running = all.filter(m => !finalTones[m.state]);
  const last = all.sort((a, b) => b.updated - a.updated).slice(0, 1).filter(m => m.state === 'failed' || reshard());
  return progressCard((running.length ? running : last).slice(0, maxOverviewRows));
}
