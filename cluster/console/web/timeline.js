// The cluster's recent history.
import {card, empty, h, patch, select} from './dom.js';
import * as fmt from './format.js';
import {model, watch} from './model.js';

const entries = () => model.overview.timeline ?? [];

const steps = list => h('ol.steps', list.map(step => h('li',
  h('code.muted', `+${((step.at - list[0].at) / 1000).toFixed(2)} s`), h('span', step.title, ' ', h('small', step.detail)))));

function timeline(list, detailed) {
  if (!list.length) return empty('Nothing since this node started.');
  return h('ol.timeline', list.map(e => h(`li.${e.level}`,
    h('p', e.steps ? h('b', e.title) : e.title),
    h('p.muted', fmt.dateTime(e.at), e.detail && ` · ${e.detail}`),
    detailed && e.steps && steps(e.steps))));
}

// recentEvents always includes the latest failover.
export function recentEvents() {
  const failover = entries().find(e => e.kind === 'failover');
  return card('Recent events', h('a', {href: '#timeline'}, 'Timeline'), timeline(entries().filter((e, i) => i < 2 || e === failover)));
}

export function timelinePage(signal) {
  const body = h('div');
  const render = () => patch(body, timeline(entries().filter(e => !kind.value || e.kind === kind.value), true));
  const kind = select('Events', [['', 'All events'], ['failover', 'Failovers'], ['slots', 'Slot moves']], render);
  watch(render, signal);
  return card(['Timeline ', h('small', `as seen by ${model.overview.nodes.find(n => n.me).addr} since it started`)], kind, body);
}
