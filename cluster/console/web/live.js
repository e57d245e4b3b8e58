// The part that the profiler and Pub/Sub share: a feed of lines that the node collects for this page.
import {call, latestOnly, sleep} from './api.js';
import {attempt, badge, empty, fill, h, notice, tableOf, tableRow} from './dom.js';
import * as fmt from './format.js';
import {model, watch} from './model.js';

const maxRows = 500;
const readIntervalMs = 400;

export const timeColumn = {title: 'Time', value: l => `${fmt.clock(l.at)}.${String(l.at % 1000).padStart(3, '0')}`};

// liveFeed shows the newest lines first. onBatch receives each reply, and null when a feed starts.
export function liveFeed(signal, columns, hint, onBatch = () => {}) {
  const body = h('div.stack.tall.feed', empty(hint)), status = h('span.row'), message = h('div', {role: 'alert'}), restart = latestOnly(signal);
  const stop = h('button', {type: 'button', hidden: true}, 'Stop');
  const conditions = new Map();
  let add = () => {};

  // A node that fails may lose its last lines even if the feed is connected to another one.
  watch(() => {
    for (const n of model.overview.nodes) {
      const now = `${n.health === 'online' ? 'an online' : `a ${n.health}`} ${n.replica ? 'replica' : 'primary'}`, before = conditions.get(n.id);
      if (before && before !== now) add([{at: Date.now(), gap: true, text: `${n.addr} is now ${now}. Lines around this time may be missing.`}]);
      conditions.set(n.id, now);
    }
  }, signal);

  function showStopped() {
    [stop.hidden, add] = [true, () => {}];
    status.querySelector('.badge')?.replaceWith(badge('plain', 'stopped'));
  }

  const start = (route, request) => attempt(message, async () => {
    const running = restart(), table = tableOf(columns, []), rows = table.querySelector('tbody');
    fill(message);
    showStopped(); // restart has ended the previous feed, and this one may be refused
    const {id} = await call(route, request); // not aborted, because only its reply can stop the feed
    const end = () => call('feed', {id, stop: true}).catch(() => {}); // the node also ends a feed that is no longer read
    if (running.aborted) return end();
    running.addEventListener('abort', end);
    addEventListener('pagehide', end, {signal: running});
    let stopping = false, received = 0, batch;
    stop.onclick = () => { stopping = true; };
    add = lines => {
      const gap = lines.findLast(l => l.gap); // on a busy page, its row soon scrolls away
      if (gap) fill(message, notice('warn', `Last gap, ${fmt.clock(gap.at)}: ${gap.text}`));
      rows.prepend(...lines.sort((a, b) => a.at - b.at).reverse().map(l => (!l.gap ? tableRow(columns, l)
        : h('tr.gap', h('td', timeColumn.value(l)), h('td', {colSpan: columns.length - 1}, badge('warn', 'gap'), ' ', l.text)))));
      for (const selector of ['tr:not(.gap)', 'tr.gap']) [...rows.querySelectorAll(selector)].slice(maxRows).forEach(row => row.remove());
    };
    fill(body, table);
    onBatch(null);
    try {
      for (stop.hidden = false; !batch?.ended; await sleep(readIntervalMs)) {
        batch = await call('feed', {id, stop: stopping}, running).catch(e => {
          if (e.unanswered) return null;
          throw e;
        });
        if (!batch) {
          add([{at: Date.now(), gap: true, text: 'The node that serves this page did not answer.'}]);
          continue;
        }
        received += batch.lines?.length ?? 0;
        add([...batch.lines ?? [], ...(batch.gaps ?? []).map(g => ({...g, gap: true}))]);
        fill(status, h('small', fmt.plural(received + batch.dropped, 'line'), batch.dropped > 0 && `, ${fmt.count(batch.dropped)} dropped`,
          received + batch.dropped > maxRows && `; showing the newest ${maxRows}`),
          batch.ended ? badge('plain', 'stopped') : badge('info', batch.ready ? 'live' : 'connecting'));
        if (batch.ended && !stopping) fill(message, notice(batch.ended.startsWith('Stopped') ? 'plain' : 'bad', batch.ended));
        onBatch(batch);
      }
    } finally {
      if (!running.aborted) showStopped();
    }
  });
  return {content: [message, body], status, stop, start};
}
