// The panel that shows one key, a page at a time.
import {call, latestOnly} from './api.js';
import {fromBase64, fromEscaped} from './bytes.js';
import {attempt, badge, card, dialog, empty, fill, h, notice, pager, table} from './dom.js';
import {addElement, appendItem, changeTTL, deleteKey, openElement} from './edit.js';
import * as fmt from './format.js';
import {groupsCard} from './groups.js';
import {jsonTree} from './jsontree.js';
import {model} from './model.js';
import {seriesView} from './series.js';
import {viewer} from './viewer.js';

const maxCellBytes = 2 << 10; // maxTextBytes on the server; an abbreviated cell is longer, because of its suffix
const maxTreeBytes = 1 << 20; // a level of the tree reads all of its names and strings, but the table is paged on the node

const label = key => h('code', key.name || h('i', '(empty name)'));

const fieldExpiry = ms => (ms === -1 ? h('small', 'none') : badge('info', ms < 0 ? 'expired' : `in ${fmt.ttl(ms)}`, ms > 0 ? fmt.dateTime(Date.now() + ms) : ''));

function inspectCell(title, cell) {
  const data = fromEscaped(cell);
  dialog(title, [data.length > maxCellBytes && notice('warn', 'This is the first 2 KiB.'), viewer(data.subarray(0, maxCellBytes))]);
}

// valuePanel returns the panel, a table column whose keys open in it, and a function that opens a key.
// onDelete receives each key that the user deletes.
export function valuePanel(signal, db = () => 0, onDelete = () => {}) {
  const panel = h('div.stack.tall.value', h('div.card', empty('Select a key to see its value.'))), restart = latestOnly(signal);

  // state is the viewer's, and lasts while the key is open.
  const show = (address, trail, state = {}) => attempt(panel, async () => {
    const running = restart(), page = await call('value', {...address, cursor: trail.at(-1), skip_large: !state.loadLarge}, running);
    const target = {...address, type: page.type}, {writes, editors} = model.overview, form = editors[page.type];
    const json = fmt.typeName(page.type) === 'JSON', tree = json && page.memory > 0 && page.memory <= maxTreeBytes;
    const message = h('div', {role: 'alert'}), refresh = () => show(address, trail, state);
    const button = (text, work) => h('button', {onclick: () => attempt(message, work)}, text);
    const facts = [
      page.length && fmt.plural(page.length, page.unit), page.memory && `${fmt.bytes(page.memory)} in memory`,
      `TTL ${fmt.ttl(page.ttl)}`, page.field_ttls?.some(ms => ms >= 0) && `some ${page.unit}s expire`, `slot ${page.slot} on ${page.node}`,
    ];

    function deleted() {
      fill(panel, h('div.card', empty('The key was deleted.')));
      document.querySelector('tr.selected')?.remove();
      onDelete(address.key);
    }
    async function loadAll() {
      const whole = form && await call('element', target, running);
      if (!whole || whole.truncated) throw new Error('This view needs the whole value, which may have at most 512 KiB.');
      return fromBase64(whole.value);
    }
    function openRow(row, column) {
      const id = form && !json && fromEscaped(row[form.id_column]);
      return id && id.length <= maxCellBytes ? openElement(target, id, refresh) : inspectCell(page.columns[column], row[column]);
    }
    function content() {
      if (page.opaque) return empty('The console cannot read this type. Use the command line.');
      if (page.skipped) {
        return [notice('plain', 'The elements average more than 1 MiB. Loading them can make a full node evict keys.'),
          h('div.row', button('Load anyway', () => show(address, trail, {...state, loadLarge: true})))];
      }
      if (page.text) {
        return viewer(fromEscaped(page.rows[0][0]), {offset: +trail.at(-1) || 0, state, loadAll: (trail.length > 1 || page.next) && loadAll});
      }
      if (page.series) return seriesView(page, key => show({...address, key}, ['']), running);
      if (tree) return jsonTree(target, state, edit => (edit.keyDeleted ? deleted() : refresh()), running);
      const columns = page.columns.map((title, i) => ({title, value: row =>
        h('button.cell', {title: 'Open', onclick: () => attempt(message, () => openRow(row, i))}, h('code', row[i]))}));
      if (page.field_ttls) columns.push({title: `${page.columns[0]} expiry`, value: row => fieldExpiry(page.field_ttls[page.rows.indexOf(row)])});
      return [page.field_ttl_error && notice('warn', `The expiry of the fields is unknown: ${page.field_ttl_error}`),
        table(columns, page.rows ?? [], 'This page is empty.')];
    }

    fill(panel, card(label(page), h('div.row',
      writes && [
        form && (page.text ? button('Edit', () => openElement(target, null, refresh)) : button('Add', () => addElement(target, refresh))),
        json && !tree && button('Append', () => appendItem(target, '$', refresh)),
        button('TTL', () => changeTTL(target, page, refresh)), button('Delete', () => deleteKey(target, page, deleted)),
      ], button('Refresh', refresh)),
    h('div.row', badge('info', fmt.typeName(page.type)), h('small', facts.filter(Boolean).join(' · '))),
    message, content(), !tree && pager(trail, page.next, next => show(address, next, state))),
    page.type === 'stream' && groupsCard(address, running));
    panel.firstChild.scrollIntoView({block: 'nearest'});
  });

  function open(key, row) {
    document.querySelector('.selected')?.classList.remove('selected');
    row?.classList.add('selected');
    show({key, db: db()}, ['']);
  }
  const link = row => h('button.link', {onclick: event => open(row.key, event.currentTarget.closest('tr:not(.detail), li'))}, label(row));
  return [panel, {title: 'Key', value: link}, open];
}
