// The panel that shows one key, a page at a time, and the lists whose keys open in it.
import {call, latestOnly} from './api.js';
import {fromBase64, fromEscaped} from './bytes.js';
import {attempt, badge, card, dialog, empty, fill, h, notice, pager, patch, table, tableRow} from './dom.js';
import {addElement, appendItem, changeTTL, deleteKey, keyLabel, openElement} from './edit.js';
import * as fmt from './format.js';
import {groupsCard} from './groups.js';
import {jsonTree} from './jsontree.js';
import {model, watch} from './model.js';
import {seriesView} from './series.js';
import {viewer} from './viewer.js';

const maxCellBytes = 2 << 10; // maxTextBytes on the server; an abbreviated cell is longer, because of its suffix
const maxTreeBytes = 1 << 20; // a level of the tree reads all of its names and strings, but the table is paged on the node

const label = key => h('code', key.name || h('i', '(empty name)'));

const fieldExpiry = ms => (ms === -1 ? h('small', 'none') : badge('info', ms < 0 ? 'expired' : `in ${fmt.ttl(ms)}`, fmt.exactTTL(ms)));

// countdown shows the exact TTL of a key that has just been read.
function countdown(ttl, signal) {
  const el = h('p'), end = Date.now() + ttl;
  watch(() => patch(el, end > Date.now() ? `TTL ${fmt.exactTTL(end - Date.now())}` : 'The TTL has elapsed.'), signal);
  return el;
}

function inspectCell(title, cell) {
  const data = fromEscaped(cell);
  dialog(title, [data.length > maxCellBytes && notice('warn', 'This is the first 2 KiB.'), viewer(data.subarray(0, maxCellBytes))]);
}

// valuePanel shows the key at an address, {db, key}. Its options are functions:
//   db returns the database of the listed keys, or null if a list does not know it.
//   onOpen receives the address of the open key, or null.
//   onChange receives an address and the key's {type, ttl, memory} after an edit, or null if the key is gone.
export function valuePanel(signal, {db = () => 0, onOpen = () => {}, onChange = () => {}} = {}) {
  const panel = h('div.stack.tall.value'), restart = latestOnly(signal), say = (...text) => fill(panel, h('div.card', empty(text)));
  let opened, reload, list;

  // updateList keeps the latest keyTable in agreement with the panel.
  function updateList(address, facts) {
    const at = list?.db === address.db ? list.rows.findIndex(row => row.key === address.key) : -1;
    if (at < 0) return;
    const shown = list.host.querySelector('tbody').rows[at];
    if (facts) {
      shown.replaceWith(tableRow(list.columns, Object.assign(list.rows[at], facts)));
    } else {
      list.rows.splice(at, 1);
      shown.remove();
      if (!list.rows.length) fill(list.host, empty('No keys are left in this list.'));
    }
  }

  function gone(address, edited) {
    say(edited ? 'The key was deleted: ' : 'The key does not exist: ', keyLabel(address));
    updateList(address, null);
    onChange(address, null);
    onOpen(null);
  }

  // state is the viewer's, and lasts while the key is open.
  const show = (address, trail, state = {}, edited = false) => attempt(panel, async () => {
    const running = restart(), refresh = () => show(address, trail, state), changed = () => show(address, trail, state, true);
    reload = refresh;
    const page = await call('value', {...address, cursor: trail.at(-1), skip_large: !state.loadLarge}, running).catch(e => {
      if (e.status !== 404) throw e;
    });
    if (!page) return gone(address, edited);
    const {type, ttl, memory, may} = page, target = {...address, type}, form = model.overview.editors[type];
    updateList(address, {type, ttl, memory});
    if (edited) onChange(address, {type, ttl, memory});

    const json = fmt.typeName(type) === 'JSON', tree = json && memory > 0 && memory <= maxTreeBytes;
    const message = h('div', {role: 'alert'});
    const button = (text, work) => h('button', {onclick: () => attempt(message, work)}, text);
    const facts = [
      `database ${address.db}`, page.length && fmt.plural(page.length, page.unit), memory && `${fmt.bytes(memory)} in memory`,
      ttl < 0 && 'no TTL', page.field_ttls?.some(ms => ms >= 0) && `some ${page.unit}s expire`,
      model.overview.cluster && `slot ${page.slot} on ${page.node}`,
    ];

    async function loadAll() {
      const whole = form && await call('element', target, running);
      if (!whole || whole.truncated) throw new Error('This view needs the whole value, which may have at most 512 KiB.');
      return fromBase64(whole.value);
    }
    function openRow(row, column) {
      const id = form && !json && fromEscaped(row[form.id_column]), anchor = page.anchors?.[page.rows.indexOf(row)];
      return id && id.length <= maxCellBytes ? openElement({...target, anchor}, id, may, changed) : inspectCell(page.columns[column], row[column]);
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
      if (page.series) return seriesView(page, key => open({...address, key}), running);
      if (tree) return jsonTree(target, may, state, changed, running);
      const columns = page.columns.map((title, i) => ({title, value: row =>
        h('button.cell', {title: 'Open', onclick: () => attempt(message, () => openRow(row, i))}, h('code', row[i]))}));
      if (page.field_ttls) columns.push({title: `${page.columns[0]} expiry`, value: row => fieldExpiry(page.field_ttls[page.rows.indexOf(row)])});
      return [page.field_ttl_error && notice('warn', `The expiry of the fields is unknown: ${page.field_ttl_error}`),
        table(columns, page.rows ?? [], 'This page is empty.')];
    }

    fill(panel, card(label(page), h('div.row',
      page.text ? may.replace && button('Edit', () => openElement(target, null, may, changed)) : may.add && button('Add', () => addElement(target, changed)),
      may.append && !tree && button('Append', () => appendItem(target, '$', changed)),
      may.expire && button('TTL', () => changeTTL(target, changed)), may.delete && button('Delete', () => deleteKey(target, changed)),
      button('Refresh', refresh)),
    h('div.row', badge('info', fmt.typeName(type)), h('small.grow', h('p', facts.filter(Boolean).join(' · ')), ttl >= 0 && countdown(ttl, running))),
    message, content(), !tree && pager(trail, page.next, next => show(address, next, state))),
    type === 'stream' && groupsCard(address, may, running));
    panel.firstChild.scrollIntoView({block: 'nearest'});
  });

  // locate opens a key whose database is unknown, and asks if several have that name.
  const locate = key => attempt(panel, async () => {
    const found = await call('locate', {key}, restart()), showIn = db => show({db, key}, ['']);
    if (found.length <= 1) return showIn(found[0] ?? 0);
    return fill(panel, h('div.card', h('p', 'Several databases have a key of this name. Its figure is their sum.'),
      h('div.row', found.map(db => h('button', {onclick: () => showIn(db)}, `Database ${db}`)))));
  });

  const links = new WeakMap(); // the address of each link
  function highlight(link) {
    const address = links.get(link), isOpen = address.key === opened?.key && address.db === opened.db;
    link.closest('tr:not(.detail), li')?.classList.toggle('selected', isOpen);
  }

  // open takes null to close the panel.
  function open(address) {
    [opened, reload] = [address, null];
    onOpen(address);
    [...document.querySelectorAll('button.link')].filter(link => links.has(link)).forEach(highlight);
    if (address) return address.db === null ? locate(address.key) : show(address, ['']);
    restart();
    return say('Select a key to see its value.');
  }

  function keyLink(row) {
    const address = {db: db(), key: row.key}, link = h('button.link', {onclick: () => open(address)}, label(row));
    links.set(link, address);
    queueMicrotask(() => highlight(link)); // once it is in its row
    return link;
  }

  // keyTable is a table whose rows follow the panel. It changes the array in place.
  function keyTable(columns, rows, whenEmpty) {
    list = {db: db(), columns, rows, host: h('div', table(columns, rows, whenEmpty))};
    return list.host;
  }

  say('Select a key to see its value.');
  return {panel, keyColumn: {title: 'Key', value: keyLink}, keyTable, open, refresh: () => reload?.()};
}
