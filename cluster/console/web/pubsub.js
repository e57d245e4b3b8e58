// Pub/Sub: the channels that have subscribers, live messages, and publishing.
import {call, poll, rowsOf} from './api.js';
import {fromEscaped, toBase64} from './bytes.js';
import {attempt, badge, card, clamped, dialog, failures, field, fill, h, notice, select, table} from './dom.js';
import {nameInput} from './edit.js';
import * as fmt from './format.js';
import {liveFeed, timeColumn} from './live.js';
import {model, sum} from './model.js';
import {offer} from './rights.js';
import {editor} from './viewer.js';

const maxChannels = 500;
const kinds = [['pattern', 'Pattern'], ['channel', 'Channel'], ['shard', 'Shard channel']];
const idOf = (name, shard) => `${shard ? 'shard' : 'channel'} ${name}`;
const eventChannel = /^channel __(sub)?key(space|event)[a-z]*@/; // the page subscribes to such an id on every primary

function publish() {
  const [nameField, name] = nameInput('Channel'), [messageField, message] = editor('Message'), kind = select('Kind of channel', kinds.slice(1));
  dialog('Publish a message', [nameField, field('Kind', kind), h('div.field', 'Message', messageField)],
    {label: 'Publish', run: () => call('publish', {name: name(), shard: kind.value === 'shard', message: toBase64(message())})});
}

export function pubsubPage(signal) {
  const list = h('div.stack.tall.channels'), message = h('div', {role: 'alert'});
  // known is null unless the last listing was complete. own is the channel on which this page counts as a subscriber.
  let known = null, requested, own;

  function receivers(line) {
    if (!known) return '–';
    const shard = line.kind === 'shard', count = known.get(idOf(line.from, shard))?.subscribers ?? 0;
    return count > 0 ? fmt.count(count)
      : h('small', {title: 'The last list had no other subscriber. A newer subscription or a pattern may have received the message.'}, 'none listed');
  }
  const feed = liveFeed(signal, [
    timeColumn,
    {title: 'Channel', value: l => [h('code', l.from), l.kind === 'shard' && [' ', badge('plain', 'shard')]]},
    {title: 'Message', value: l => clamped(l.text)},
    {title: 'Recent subscribers', value: receivers, number: true},
  ], 'Subscribe to see messages as they are published. The pattern * shows all but those of shard channels.', batch => {
    own = batch?.ready && !batch.ended ? requested : null;
  });

  // showList returns the channels by id, or null if some are missing. counted is the channel of this page's own subscription.
  function showList(results, counted, note) {
    const channels = new Map(), answers = results.filter(r => r.data).map(r => r.data);
    const ownCount = eventChannel.test(counted) ? model.shards.filter(s => s.size).length || 1 : 1;
    for (const c of rowsOf(results, d => d.channels)) {
      const id = idOf(c.name, c.shard);
      channels.set(id, {...c, subscribers: c.subscribers + (channels.get(id)?.subscribers ?? (id === counted ? -ownCount : 0))});
    }
    const rows = [...channels.values()].filter(c => c.subscribers > 0);
    const omitted = (sum(answers.map(d => d.omitted)) ?? 0) + Math.max(rows.length - maxChannels, 0);
    const failed = id => model.overview.nodes.some(n => n.id === id && n.health === 'failed');
    fill(list, failures(results), answers.length > 0 && table([
      {title: 'Channel', value: c => h('button.link', {title: 'Subscribe', onclick: () => listen(c)}, h('code', c.name))},
      {value: c => c.shard && badge('plain', 'shard')},
      {title: 'Other subscribers', value: c => c.subscribers, format: fmt.count, number: true},
    ], rows.sort((a, b) => b.subscribers - a.subscribers || a.name.localeCompare(b.name)).slice(0, maxChannels), 'No channels found.'),
    h('small', note, omitted > 0 && `${fmt.count(omitted)} channels are not shown, and subscriber counts may be too low.`));
    return !omitted && results.every(r => r.data || failed(r.id)) ? channels : null;
  }

  let listRequested = false, refused = false; // each refusal is recorded in ACL LOG
  const totals = h('div.totals'), match = h('input.grow', {type: 'search', name: 'match', placeholder: 'Pattern, such as user:42*', ariaLabel: 'Channels', maxLength: 256});
  const listButton = h('button', 'List'), listForm = h('form.stack', {hidden: true, async onsubmit(event) {
    event.preventDefault();
    const counted = own;
    [listRequested, listButton.disabled] = [true, true];
    await attempt(list, async () => showList(await call('channels', {list: true, match: match.value}, signal), counted, `As of ${fmt.clock(Date.now())}. `));
    listButton.disabled = false;
  }}, notice('plain', 'Listing many channels delays other clients, and can make a full node evict keys. A narrow pattern takes less memory.'),
  h('div.row', match, listButton));

  poll(() => (refused ? 60000 : Math.max(1000, 200 * model.overview.nodes.length)), () => attempt(totals, async () => {
    const counted = own, results = await call('channels', {}, signal).catch(e => {
      known = null;
      throw e;
    });
    const answers = results.filter(r => r.data).map(r => r.data), uncounted = answers.some(d => d.total === null);
    refused = uncounted || results.some(r => r.error?.startsWith('NOPERM'));
    fill(totals, uncounted ? h('small', 'Counting channels needs permission to run INFO.') : answers.length > 0 && [
      h('p', `${fmt.plural(sum(answers.map(d => d.total)), 'channel')} and ${fmt.plural(sum(answers.map(d => d.patterns)), 'pattern')}`),
      h('small', results.length > 1 && `The sum over ${fmt.plural(answers.length, 'node')}. `, 'Includes the subscription of this page.')]);
    if (answers.length) listForm.hidden = answers.every(d => d.listed);
    listRequested &&= !listForm.hidden;
    known = listForm.hidden ? showList(results, counted) : null;
    if (!listForm.hidden && !listRequested) fill(list, failures(results));
  }), signal);

  const kind = select('Kind of subscription', kinds), name = h('input.grow', {name: 'name', value: '*', ariaLabel: 'Name', spellcheck: false});
  const onsubmit = event => {
    event.preventDefault();
    fill(message);
    attempt(message, () => {
      requested = kind.value === 'pattern' ? null : idOf(name.value, kind.value === 'shard');
      feed.start('subscribe', {kind: kind.value, name: toBase64(fromEscaped(name.value))});
    });
  };
  const form = h('form.row', {onsubmit}, kind, name, h('button.primary', 'Subscribe'), feed.stop,
    offer('publish', h('button', {type: 'button', onclick: publish}, 'Publish…')));
  function listen(channel) {
    [kind.value, name.value] = [channel.shard ? 'shard' : 'channel', channel.name];
    form.requestSubmit();
  }
  return h('div.split.third', card('Messages', feed.status, form, message, feed.content), card('Active channels', null, totals, listForm, list));
}
