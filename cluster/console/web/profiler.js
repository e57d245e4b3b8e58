// The profiler: the live commands of the nodes, and the most frequent ones.
import {badge, card, clamped, depthSelect, fill, h, meter, notice, table} from './dom.js';
import * as fmt from './format.js';
import {liveFeed, timeColumn} from './live.js';
import {byAddr, labelOf, model, watch} from './model.js';

function clientOf({part, from}) {
  if (part) return badge('plain', 'cross-shard part', 'This shard ran the command for a request across shards. Its client is unknown.');
  return from === 'lua' ? 'a script' : from;
}

const columns = [
  timeColumn,
  {title: 'Command', value: l => [clamped(l.text), l.unchecked && badge('plain', 'too long for the key filter')]},
  {title: 'Client', value: clientOf},
  {title: 'Node', value: l => l.node},
  {title: 'DB', value: l => l.kind, number: true},
];

const ranking = (title, counts, total) => table([
  {title, value: c => h('code', c.name)},
  {title: 'Calls', value: c => c.calls, format: fmt.count, number: true},
  {title: 'Share', value: c => 100 * c.calls / total, format: fmt.percent, number: true},
  {value: c => meter(c.calls / total)},
], counts ?? [], 'Nothing yet.');

const presets = {All: () => true, Primaries: n => !n.replica && (Boolean(n.slots) || n.health === 'online'), None: () => false};

// nodePicker follows the topology. A preset keeps applying until the user changes a box.
function nodePicker(signal) {
  const element = h('div.row.legend'), nodes = () => model.overview.nodes.filter(n => !n.witness).sort((a, b) => byAddr(a.addr, b.addr));
  const chosen = () => nodes().filter(wanted).map(n => n.id);
  let wanted = presets.All, shown;

  function render() {
    const state = JSON.stringify(nodes().map(n => [n.id, labelOf(n), n.replica, wanted(n)]));
    if (state === shown) return;
    shown = state;
    element.hidden = nodes().length < 2;
    fill(element,
      nodes().map(n => h('label.row', h('input', {type: 'checkbox', value: n.id, checked: wanted(n)}), labelOf(n), n.replica && h('small', 'replica'))),
      h('span.row.legend', Object.entries(presets).map(([label, preset]) => h('button.link', {type: 'button', onclick() {
        [wanted, shown] = [preset, null];
        render();
      }}, label))));
  }

  element.onchange = () => {
    const ids = [...element.querySelectorAll(':checked')].map(box => box.value);
    wanted = n => ids.includes(n.id);
  };
  watch(render, signal);
  return {element, selection: () => ({nodes: chosen(), primaries: wanted === presets.Primaries})};
}

export function profilerPage(signal) {
  const commands = h('div'), prefixes = h('div.prefixes');
  function rank(batch) {
    fill(commands, ranking('Command', batch?.commands, batch?.total));
    fill(prefixes, ranking('Keys', batch?.prefixes, batch?.total));
  }
  const feed = liveFeed(signal, columns, 'Start the profiler to see what the clients send.', rank);
  const input = (name, placeholder) => h('input.grow', {type: 'search', name, placeholder, ariaLabel: placeholder, maxLength: 256});
  const filters = [input('commands', 'Commands, such as GET SET'), input('match', 'Keys, such as user:*'), input('client', 'Client name or address')];
  const depth = depthSelect(), picker = nodePicker(signal);
  const partsHidden = h('small', {hidden: true}, 'The client filter hides the parts of writes across shards, because their client is unknown.');
  const onsubmit = event => {
    event.preventDefault();
    partsHidden.hidden = !model.overview.cluster || !event.target.elements.client.value.trim();
    feed.start('profile', {...Object.fromEntries(filters.map(f => [f.name, f.value.trim()])), depth: +depth.value, ...picker.selection()});
  };
  rank(null);
  return [
    card('Profiler', feed.status,
      notice('warn', 'Profiling slows the selected nodes, whatever the filter, and large values can make a full node evict keys. It stops by itself after a minute.'),
      h('form.stack', {onsubmit}, h('div.row', filters, depth, h('button.primary', 'Start'), feed.stop), picker.element)),
    h('div.split.third', card('Commands', h('small', 'newest first'), partsHidden, feed.content),
      h('div.stack', card('Most frequent key prefixes', null, prefixes), card('Most frequent commands', null, commands))),
  ];
}
