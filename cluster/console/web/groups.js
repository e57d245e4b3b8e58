// The consumer groups of a stream.
import {call, latestOnly} from './api.js';
import {attempt, card, dialog, field, fill, h, pager, table} from './dom.js';
import {nameInput} from './edit.js';
import * as fmt from './format.js';
import {model} from './model.js';

const figure = (title, name, format = fmt.count) => ({title, value: row => row[name], format, number: true});
const idle = figure('Idle', 'idle', ms => fmt.seconds(ms / 1000));
const link = (label, onclick) => h('button.link', {onclick}, label);
const actions = links => model.overview.writes && {value: row => h('span.actions', links(row))};
const omitted = (rows, total) => total > rows.length && h('small', `The first ${rows.length} of ${fmt.count(total)} are shown.`);

function positionInput(value) {
  const input = h('input', {ariaLabel: 'Last delivered ID', value, required: true});
  return [field('Last delivered ID (0 delivers all entries, $ only new ones)', input), () => input.value];
}

export function groupsCard(target, signal) {
  const body = h('div.stack'), restart = latestOnly(signal);
  let selected, trail = [''];
  const change = (group, action, fields) => call('editgroup', {...target, group, action, ...fields}).then(load);
  const open = (group, pages = ['']) => {
    [selected, trail] = [group, pages];
    load();
  };

  function create() {
    const [nameField, name] = nameInput('Group'), [position, entry] = positionInput('$');
    dialog('New consumer group', [nameField, position], {label: 'Create', run: () => change(name(), 'create', {entry: entry()})});
  }
  function move(group) {
    const [position, entry] = positionInput(group.last_delivered);
    dialog(['Move ', h('code', group.name)], position, {label: 'Save', run: () => change(group.key, 'setid', {entry: entry()})});
  }
  const remove = (noun, row, run) => dialog(`Delete this ${noun}?`,
    [h('pre', row.name), h('p.muted', `Its pending entries (${fmt.count(row.pending)}) will not be delivered again.`)], {label: 'Delete', danger: true, run});
  const acknowledge = ({id}) => dialog(`Acknowledge ${id}?`, h('p.muted', 'The group will not deliver this entry again.'),
    {label: 'Acknowledge', run: () => change(selected, 'ack', {entry: id})});
  function claim({id}) {
    const [nameField, name] = nameInput('Consumer');
    dialog(`Assign ${id} to another consumer`, nameField, {label: 'Claim', run: () => change(selected, 'claim', {entry: id, consumer: name()})});
  }

  const groupTable = groups => table([
    {title: 'Group', value: g => link(h('code', g.name || h('i', '(empty name)')), () => open(g.key))},
    figure('Consumers', 'consumers'), figure('Pending', 'pending'), figure('Lag', 'lag'),
    {title: 'Last delivered', value: g => g.last_delivered},
    actions(g => [link('Move', () => move(g)), link('Delete', () => remove('group', g, () => change(g.key, 'destroy')))]),
  ].filter(Boolean), groups, 'This stream has no consumer groups.');

  const details = (group, {consumers, total, pending, next}) => [
    h('h2', 'Consumers of ', h('code', group.name)),
    table([
      {title: 'Consumer', value: c => h('code', c.name)}, figure('Pending', 'pending'), idle,
      actions(c => link('Delete', () => remove('consumer', c, () => change(group.key, 'delconsumer', {consumer: c.key})))),
    ].filter(Boolean), consumers, 'This group has no consumers.'),
    omitted(consumers, total),
    h('h2', 'Pending entries'),
    table([
      {title: 'ID', value: p => p.id}, {title: 'Consumer', value: p => h('code', p.consumer)}, idle, figure('Deliveries', 'deliveries'),
      actions(p => [link('Acknowledge', () => acknowledge(p)), link('Claim', () => claim(p))]),
    ].filter(Boolean), pending, 'No entry is pending.'),
    pager(trail, next, pages => open(selected, pages)),
  ];

  const load = () => attempt(body, async () => {
    const running = restart(), {groups, total} = await call('groups', target, running);
    const group = groups.find(g => g.key === selected) ?? groups[0];
    if (group?.key !== selected) [selected, trail] = [group?.key, ['']];
    const detail = group && await call('group', {...target, group: selected, cursor: trail.at(-1)}, running);
    fill(body, groupTable(groups), omitted(groups, total), group && details(group, detail));
  });
  load();
  const section = card('Consumer groups', model.overview.writes && h('button', {onclick: create}, 'New group'), body);
  section.classList.add('groups');
  return section;
}
