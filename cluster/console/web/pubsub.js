// Pub/Sub: the channels that have subscribers, live messages, and publishing.
import {call, poll, rowsOf} from './api.js';
import {fromEscaped, toBase64} from './bytes.js';
import {attempt, badge, card, dialog, failures, field, fill, h, select, table} from './dom.js';
import {nameInput} from './edit.js';
import * as fmt from './format.js';
import {liveFeed, timeColumn} from './live.js';
import {model, sum} from './model.js';
import {editor} from './viewer.js';

const maxChannels = 500;
const kinds = [['pattern', 'Pattern'], ['channel', 'Channel'], ['shard', 'Shard channel']];
const idOf = (name, shard) => `${shard ? 'shard' : 'channel'} ${name}`;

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
    const shard = line.kind === 'shard', count = known.channels.get(idOf(line.from, shard))?.subscribers ?? 0;
    if (count > 0) return fmt.count(count);
    return shard || known.patterns === 0 ? badge('warn', 'none', 'No other client was subscribed, so the message is lost.')
      : badge('plain', 'patterns only', 'No client is subscribed to this channel by name. A pattern may match it.');
  }
  const feed = liveFeed(signal, [
    timeColumn,
    {title: 'Channel', value: l => [h('code', l.from), l.kind === 'shard' && [' ', badge('plain', 'shard')]]},
    {title: 'Message', value: l => h('code', l.text)},
    {title: 'Subscribers', value: receivers, number: true},
  ], 'Subscribe to see messages as they are published. The pattern * shows all but those of shard channels.', batch => {
    own = batch?.ready && !batch.ended ? requested : null;
  });

  let refused = false; // each refusal is recorded in ACL LOG
  poll(() => (refused ? 60000 : Math.max(1000, 200 * model.overview.nodes.length)), () => attempt(list, async () => {
    const counted = own, results = await call('channels', {}, signal), channels = new Map();
    for (const c of rowsOf(results, d => d.channels)) {
      const id = idOf(c.name, c.shard);
      channels.set(id, {...c, subscribers: c.subscribers + (channels.get(id)?.subscribers ?? (id === counted ? -1 : 0))});
    }
    const answers = results.filter(r => r.data).map(r => r.data), rows = [...channels.values()].filter(c => c.subscribers > 0);
    const patterns = answers.some(d => d.patterns === null) ? null : sum(answers.map(d => d.patterns));
    const omitted = (sum(answers.map(d => d.omitted)) ?? 0) + Math.max(rows.length - maxChannels, 0);
    const failed = id => model.overview.nodes.some(n => n.id === id && n.health === 'failed');
    refused = results.some(r => r.error?.startsWith('NOPERM'));
    known = !omitted && results.every(r => r.data || failed(r.id)) ? {channels, patterns} : null;
    fill(list, failures(results), answers.length > 0 && table([
      {title: 'Channel', value: c => h('button.link', {title: 'Subscribe', onclick: () => listen(c)}, h('code', c.name))},
      {value: c => c.shard && badge('plain', 'shard')},
      {title: 'Subscribers', value: c => c.subscribers, format: fmt.count, number: true},
    ], rows.sort((a, b) => b.subscribers - a.subscribers || a.name.localeCompare(b.name)).slice(0, maxChannels), 'No channel has a subscriber.'),
    h('small', patterns !== null && `${fmt.plural(patterns, 'pattern subscription')}. `, omitted > 0 && `${fmt.count(omitted)} channels are not shown.`));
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
    model.overview.writes && h('button', {type: 'button', onclick: publish}, 'Publish…'));
  function listen(channel) {
    [kind.value, name.value] = [channel.shard ? 'shard' : 'channel', channel.name];
    form.requestSubmit();
  }
  return h('div.split.third', card('Messages', feed.status, form, message, feed.content), card('Active channels', h('small', 'without this page'), list));
}
