// A JSON document as a tree. Each level is loaded when the user opens it.
import {call} from './api.js';
import {fromText} from './bytes.js';
import {attempt, fill, h} from './dom.js';
import {appendItem, openElement} from './edit.js';
import * as fmt from './format.js';

// jsonTree keeps the open paths in state, and calls refresh after an edit.
export function jsonTree(target, may, state, refresh, signal) {
  const expanded = state.expanded ??= new Set(['$']), message = h('div', {role: 'alert'}), root = h('div.scroll');

  function row(node) {
    const anchored = {...target, anchor: node.anchor};
    const onclick = event => {
      event.preventDefault();
      attempt(message, () => openElement(anchored, fromText(node.path), may, refresh));
    };
    const name = h('code.name', {title: node.path}, node.name || '""'), action = h('button.link', {title: node.path, onclick}, may.replace ? 'Edit' : 'Open');
    if (node.type !== 'object' && node.type !== 'array') return h('li.leaf', name, h('code.grow', node.value), action);
    const append = node.type === 'array' && may.append && h('button.link', {onclick(event) {
      event.preventDefault();
      expanded.add(node.path);
      appendItem(anchored, node.path, refresh);
    }}, 'Append');
    const children = h('div'), details = h('details', {open: expanded.has(node.path)},
      h('summary', name, h('small.grow', `${node.type}, ${fmt.plural(node.length, node.type === 'array' ? 'item' : 'member')}`), append, action), children);
    details.ontoggle = () => {
      expanded[details.open ? 'add' : 'delete'](node.path);
      fill(children, details.open && level(node));
    };
    return h('li', details);
  }

  function level({path, length, anchor}) {
    const list = h('ul.tree.json'), load = offset => attempt(message, async () => {
      const nodes = await call('json', {db: target.db, key: target.key, path, offset, anchor}, signal), next = offset + nodes.length;
      const more = h('li.leaf', h('button.link', {onclick() {
        more.remove();
        load(next);
      }}, `${fmt.count(length - next)} more…`));
      list.append(...nodes.filter(n => n.type).map(row), ...(nodes.length && next < length ? [more] : []));
    });
    load(0);
    return list;
  }

  fill(root, level({path: '', length: 1}));
  return [message, root];
}
