// DOM helpers. Strings always become text nodes; the console never parses HTML.
const present = children => children.flat(Infinity).filter(c => c != null && c !== false && c !== '');

// h('p.muted', {title: 'x'}, 'text') builds an element. The properties are optional.
export function h(selector, ...children) {
  const [tag, ...classes] = selector.split('.');
  const el = document.createElement(tag);
  if (classes.length) el.className = classes.join(' ');
  if (children[0]?.constructor === Object) {
    const {style, ...properties} = children.shift();
    Object.assign(el, properties);
    Object.assign(el.style, style);
  }
  el.append(...present(children));
  return el;
}

export const fill = (el, ...children) => el.replaceChildren(...present(children));

// patch is fill for periodic updates. It keeps unchanged nodes, and so the selection, focus and
// scroll position. It does not update event handlers.
export const patch = (el, ...children) => merge(el, h('div', children));

function merge(el, wanted) {
  const next = [...wanted.childNodes];
  while (el.childNodes.length > next.length) el.lastChild.remove();
  next.forEach((node, i) => {
    const old = el.childNodes[i];
    if (!old) el.append(node);
    else if (old.cloneNode().isEqualNode(node.cloneNode())) merge(old, node);
    else old.replaceWith(node);
  });
}

export const card = (title, aside, ...body) => h('section.card', h('div.row.spread', h('h2', title), aside), body);
export const badge = (tone, text, title = '') => h(`span.badge.${tone}`, {title}, text);
export const notice = (tone, ...text) => h(`p.notice.${tone}`, text);
export const empty = text => h('p.empty', text);
// clamped shows three lines of a text until the user opens it.
export const clamped = text => h('button.cell.clamped', {ariaExpanded: false, onclick({currentTarget: el}) {
  if (getSelection().isCollapsed || !el.contains(getSelection().anchorNode)) el.ariaExpanded = el.ariaExpanded !== 'true';
}}, h('code', text));
export const swatch = background => h('i.swatch', {style: {background}});
export const meter = share => h('span.meter', h('i', {style: {width: `${100 * (share || 0)}%`}}));
export const select = (ariaLabel, options, onchange) =>
  h('select', {ariaLabel, onchange}, options.map(([value, label]) => h('option', {value}, label)));

export const depthSelect = onchange =>
  select('Length of a prefix', [[1, '1 level (a:*)'], [2, '2 levels (a:b:*)'], [3, '3 levels (a:b:c:*)']], onchange);

// A column is {title, value(row), format(value, row), number}.
const cell = (tag, column, content) => h(column.number ? `${tag}.number` : tag, content);
export const tableRow = (columns, row) =>
  h('tr', columns.map(c => cell('td', c, c.format ? c.format(c.value(row), row) : c.value(row))));
export const tableOf = (columns, body) =>
  h('div.scroll', h('table', h('thead', h('tr', columns.map(c => cell('th', c, c.title)))), h('tbody', body)));
export const table = (columns, rows, whenEmpty) =>
  (rows.length ? tableOf(columns, rows.map(row => tableRow(columns, row))) : empty(whenEmpty));

// failures names the nodes that are missing from a result, grouped by cause.
export function failures(results) {
  const failed = results.filter(r => r.error);
  return [...new Set(failed.map(r => r.error))].map(error =>
    notice('warn', `No data from ${failed.filter(r => r.error === error).map(r => r.addr).join(', ')}: ${error}`));
}

// attempt runs work and shows its failure in el.
export async function attempt(el, work) {
  try {
    await work();
  } catch (e) {
    if (e.name !== 'AbortError') fill(el, notice('bad', e.message));
  }
}

// pager moves along a trail, the cursors of the pages up to the current one.
export const pager = (trail, next, show) => (trail.length > 1 || next) && h('div.row',
  h('small.grow', `Page ${trail.length}`),
  h('button', {disabled: trail.length === 1, onclick: () => show(trail.slice(0, -1))}, 'Previous'),
  h('button', {disabled: !next, onclick: () => show([...trail, next])}, 'Next'));

export const field = (label, input) => h('label.field', label, input);

export function tabs(names, current, choose) {
  const buttons = names.map(name => h('button', {type: 'button', ariaPressed: name === current, onclick({currentTarget}) {
    for (const button of buttons) button.ariaPressed = button === currentTarget;
    choose(name);
  }}, name));
  return h('div.tabs', buttons);
}

// dialog opens a modal form. An action is {label, run, danger}, and the last one is the default.
// If run fails, the dialog shows why and stays open, so that the user keeps the input.
export function dialog(title, body, ...actions) {
  const message = h('div', {role: 'alert'}), offered = actions.filter(Boolean);
  const buttons = offered.map((a, i) => h(a.danger ? 'button.danger' : i === offered.length - 1 ? 'button.primary' : 'button', a.label));
  const cancel = h('button', {type: 'button', onclick: () => el.close()}, offered.length ? 'Cancel' : 'Close');
  async function onsubmit(event) {
    event.preventDefault();
    const action = offered[buttons.indexOf(event.submitter)];
    for (const button of buttons) button.disabled = true;
    await attempt(message, async () => {
      await action.run();
      el.close();
    });
    for (const button of buttons) button.disabled = false;
  }
  const el = h('dialog', {onclose: () => el.remove()},
    h('form.card.tall', {onsubmit}, h('h2', title), body, message, h('div.row.end', cancel, buttons)));
  document.querySelector('main').append(el);
  el.showModal();
  return el;
}
