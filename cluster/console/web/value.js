// The panel that shows one key, a page at a time.
import {call, latestOnly} from './api.js';
import {attempt, badge, card, empty, fill, h, table} from './dom.js';
import * as fmt from './format.js';

// pager moves along a trail, the cursors of the pages up to the current one.
export const pager = (trail, next, show) => (trail.length > 1 || next) && h('div.row',
  h('small.grow', `Page ${trail.length}`),
  h('button', {disabled: trail.length === 1, onclick: () => show(trail.slice(0, -1))}, 'Previous'),
  h('button', {disabled: !next, onclick: () => show([...trail, next])}, 'Next'));

const label = key => h('code', key.name || h('i', '(empty name)'));

// valuePanel returns the panel, and a table column whose keys open in it.
export function valuePanel(signal, db = () => 0) {
  const panel = h('div.tall.value', h('div.card', empty('Select a key to see its value.'))), restart = latestOnly(signal);

  const show = (target, trail) => attempt(panel, async () => {
    const page = await call('value', {...target, cursor: trail.at(-1)}, restart());
    const facts = [
      page.length && fmt.plural(page.length, page.unit), page.memory && `${fmt.bytes(page.memory)} in memory`,
      `TTL ${fmt.ttl(page.ttl)}`, `slot ${page.slot} on ${page.node}`,
    ];
    const columns = page.columns.map((title, i) => ({title, value: row => h('code', row[i])}));
    fill(panel, card(label(page), h('button', {onclick: () => show(target, trail)}, 'Refresh'),
      h('div.row', badge('info', page.type), h('small', facts.filter(Boolean).join(' · '))),
      page.text ? h('pre', page.rows[0][0]) : table(columns, page.rows ?? [], 'This page is empty.'),
      pager(trail, page.next, next => show(target, next))));
    panel.scrollIntoView({block: 'nearest'});
  });

  const link = row => h('button.link', {
    onclick({currentTarget}) {
      document.querySelector('tr.selected')?.classList.remove('selected');
      currentTarget.closest('tr').classList.add('selected');
      show({key: row.key, db: db()}, ['']);
    },
  }, label(row));
  return [panel, {title: 'Key', value: link}];
}
