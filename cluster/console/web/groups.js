// The consumer groups of a stream.
import {call, latestOnly} from './api.js';
import {attempt, card, field, fill, h, pager, table} from './dom.js';
import {keyDialog, nameInput} from './edit.js';
import * as fmt from './format.js';

const figure = (title, name, format = fmt.count) => ({title, value: row => row[name], format, number: true});
const idle = figure('Idle', 'idle', ms => fmt.seconds(ms / 1000));
const link = (label, onclick) => h('button.link', {onclick}, label);
const actions = links => ({value: row => h('span.actions', links(row))});
const ofGroup = group => [' in the group ', h('code', group.name)];
const omitted = (rows, total) => total > rows.length && h('small', `The first ${rows.length} of ${fmt.count(total)} are shown.`);

function positionInput(value) {
  const input = h('input', {ariaLabel: 'Last delivered ID', value, required: true});
  return [field('Last delivered ID (0 delivers all entries, $ only new ones)', input), () => input.value];
}

export function groupsCard(target, may, signal) {
  const body = h('div.stack'), restart = latestOnly(signal);
  let selected, trail = [''];
  const change = (group, action, fields) => call('editgroup', {...target, group, action, ...fields}).then(load);
  const open = (group, pages = ['']) => {
    [selected, trail] = [group, pages];
    load();
  };

  function create() {
    const [nameField, name] = nameInput('Group'), [position, entry] = positionInput('$');
    keyDialog(target, 'New consumer group', [nameField, position], {label: 'Create', run: () => change(name(), 'create', {entry: entry()})});
  }
  function move(group) {
    const [position, entry] = positionInput(''); // the ID in the table may be outdated, and saving it would deliver entries again
    keyDialog(target, ['Move ', h('code', group.name)], position, {label: 'Save', run: () => change(group.key, 'setid', {entry: entry()})});
  }
  const remove = (what, row, run) => keyDialog(target, ['Delete this ', what, '?'],
    [h('pre', row.name), h('p.muted', `Its pending entries (${fmt.count(row.pending)}) will not be delivered again.`)], {label: 'Delete', danger: true, run});
  const acknowledge = (group, {id}) => keyDialog(target, [`Acknowledge ${id}`, ofGroup(group), '?'],
    h('p.muted', 'The group will not deliver this entry again.'), {label: 'Acknowledge', run: () => change(group.key, 'ack', {entry: id})});
  function claim(group, {id}) {
    const [nameField, name] = nameInput('Consumer');
    keyDialog(target, [`Assign ${id} to another consumer`, ofGroup(group)], nameField,
      {label: 'Claim', run: () => change(group.key, 'claim', {entry: id, consumer: name()})});
  }

  const groupTable = groups => table([
    {title: 'Group', value: g => link(h('code', g.name || h('i', '(empty name)')), () => open(g.key))},
    figure('Consumers', 'consumers'), figure('Pending', 'pending'), figure('Lag', 'lag'),
    {title: 'Last delivered', value: g => g.last_delivered},
    actions(g => [may.setid && link('Move', () => move(g)), may.destroy && link('Delete', () => remove('group', g, () => change(g.key, 'destroy')))]),
  ], groups, 'This stream has no consumer groups.');

  const details = (group, {consumers, total, pending, next}) => [
    h('h2', 'Consumers of ', h('code', group.name)),
    table([
      {title: 'Consumer', value: c => h('code', c.name)}, figure('Pending', 'pending'), idle,
      actions(c => may.delconsumer &&
        link('Delete', () => remove(['consumer', ofGroup(group)], c, () => change(group.key, 'delconsumer', {consumer: c.key})))),
    ], consumers, 'This group has no consumers.'),
    omitted(consumers, total),
    h('h2', 'Pending entries'),
    table([
      {title: 'ID', value: p => p.id}, {title: 'Consumer', value: p => h('code', p.consumer)}, idle, figure('Deliveries', 'deliveries'),
      actions(p => [may.ack && link('Acknowledge', () => acknowledge(group, p)), may.claim && link('Claim', () => claim(group, p))]),
    ], pending, 'No entry is pending.'),
    pager(trail, next, pages => open(group.key, pages)),
  ];

  const load = () => attempt(body, async () => {
    const running = restart(), {groups, total} = await call('groups', target, running);
    const group = groups.find(g => g.key === selected) ?? groups[0];
    if (group?.key !== selected) [selected, trail] = [group?.key, ['']];
    const detail = group && await call('group', {...target, group: selected, cursor: trail.at(-1)}, running);
    fill(body, groupTable(groups), omitted(groups, total), group && details(group, detail));
  });
  load();
  const section = card('Consumer groups', may.create && h('button', {onclick: create}, 'New group'), body);
  section.classList.add('groups');
  return section;
}
