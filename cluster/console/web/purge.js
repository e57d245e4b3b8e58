// Deletion by pattern: a count with examples, a typed confirmation, and then the deletion in steps.
import {call, sleep} from './api.js';
import {attempt, dialog, failures, field, fill, h, meter, notice} from './dom.js';
import * as fmt from './format.js';
import {sum} from './model.js';

const maxExamples = 10, pauseMs = 50;

// walk runs steps until the end or until proceed returns false. It never abandons a request, so its counts are those of the nodes.
async function walk(request, proceed, show) {
  const state = {matched: 0, deleted: 0, skipped: 0, examples: [], failed: [], layouts: new Set()};
  let cursors;
  while (!state.done && proceed()) {
    const results = await call('purge', {...request, cursors}), steps = results.filter(r => r.data).map(r => r.data);
    for (const name of ['matched', 'deleted', 'skipped']) state[name] += sum(steps.map(s => s[name])) ?? 0;
    for (const step of steps) state.layouts.add(step.layout);
    state.examples = [...state.examples, ...steps.flatMap(s => s.examples)].slice(0, maxExamples);
    state.failed.push(...results.map(r => ({...r, error: r.error ?? r.data.failure})).filter(r => r.error));
    cursors = Object.fromEntries(results.filter(r => r.data && r.data.cursor !== '0').map(r => [r.id, r.data.cursor]));
    state.done = Object.keys(cursors).length === 0;
    show(state);
    await sleep(pauseMs);
  }
  return state;
}

function remove(query, expected, done) {
  const body = h('div.stack', meter(0)), message = h('div', {role: 'alert'});
  const stop = h('button', {type: 'button', onclick: () => { stop.disabled = true; }}, 'Stop');
  const el = dialog(['Deleting ', h('code', query.match), ` in database ${query.db}`], [body, message, h('div.row', stop)]);
  attempt(message, async () => {
    const state = await walk({...query, confirm: query.match}, () => el.isConnected && !stop.disabled, ({deleted}) =>
      fill(body, meter(Math.min(deleted / expected, 1)), h('p', `${fmt.plural(deleted, 'key')} deleted`)));
    const moved = state.layouts.size > 1, complete = state.done && !state.failed.length && !state.skipped && !moved;
    fill(message, state.failed.map(r => notice('bad', `${r.addr}: ${r.error}`)),
      state.skipped > 0 && notice('warn', `${fmt.plural(state.skipped, 'key')} were moving to another node, and may remain.`),
      moved && notice('warn', 'Slots have changed their node meanwhile, so keys may remain.'),
      notice(complete ? 'ok' : 'warn', complete ? 'Done.' : `${state.done ? 'Incomplete' : 'Stopped'}. Start again to delete the rest.`));
  }).finally(() => {
    stop.hidden = true;
    done();
  });
}

// deleteMatching takes the query of the key browser: {match, type, db}.
export function deleteMatching(query, done) {
  if (!query.match) return dialog('Delete by pattern', h('p', 'Enter a pattern in the search box first, such as session:*.'));
  const body = h('div.stack', h('p', 'Counting…')), typed = h('input', {name: 'confirm', autocomplete: 'off', spellcheck: false});
  const scope = [query.type && ` of the type ${fmt.typeName(query.type)}`, ` in database ${query.db} match `, h('code', query.match), '.'];
  let counted;
  const el = dialog('Delete by pattern', [body, field('This cannot be undone. Type the pattern to confirm.', typed)], {label: 'Delete', danger: true, run() {
    if (!counted?.matched) throw new Error(counted?.done ? 'No key matches.' : 'The count has found no key so far. Try again when it shows one.');
    if (typed.value !== query.match) throw new Error('The text differs from the pattern.');
    remove(query, counted.matched, done);
  }});
  return attempt(body, () => walk(query, () => el.isConnected, state => {
    counted = state;
    fill(body, failures(state.failed), h('p', h('b', state.done && !state.failed.length ? '' : 'At least ', fmt.plural(state.matched, 'key')), scope, !state.done && ' Counting…'),
      state.matched > 0 && h('pre', state.examples.join('\n'), state.matched > state.examples.length && '\n…'));
  }));
}
