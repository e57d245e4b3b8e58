// The Indexes page: the list of search indexes, and a query box beside the definition of one.
import {indexList} from './activity.js';
import {call, latestOnly} from './api.js';
import {attempt, card, empty, failures, fill, h, notice, pager, select, table} from './dom.js';
import * as fmt from './format.js';
import {valuePanel} from './value.js';

const maxColumns = 12;
const dialects = [[0, 'Default dialect'], ...[1, 2, 3, 4].map(n => [n, `Dialect ${n}`])];
const code = text => h('code', text);

function definition(d, keyColumn) {
  return [
    h('p', `${fmt.plural(d.documents, 'document')} from ${d.key_type === 'JSON' ? 'JSON' : 'hash'} keys`,
      d.prefixes && d.prefixes !== '""' && [' with the prefix ', code(d.prefixes)], d.filter && [', if ', code(d.filter)]),
    table([
      {title: 'Field', value: f => [code(`@${f.name}`), f.source !== f.name && h('p.muted', 'from ', code(f.source))]},
      {title: 'Type', value: f => f.type},
      {title: 'Options', value: f => code(f.options)},
    ], d.fields, 'The index has no fields.'),
    !d.failures ? h('small', 'No key has failed to be indexed.') : notice('warn',
      `${fmt.plural(d.failures, 'indexing failure')}. Queries do not find such keys. The last one was `, keyColumn.value(d.last_error_key), ': ', code(d.last_error)),
  ];
}

function queryPanel(index, signal) {
  const results = h('div.stack.tall.hits', empty('Enter a query, or search for * to see all documents.'));
  const details = h('div.stack', empty('Loading…')), total = h('small'), restart = latestOnly(signal);
  let repeat, indexed = [];
  const {panel, keyColumn} = valuePanel(signal, {onChange: () => repeat?.()}), dialect = select('Dialect', dialects);
  const text = h('input.grow', {name: 'query', value: '*', ariaLabel: 'Query', spellcheck: false, placeholder: '@name:ada @age:[30 40]'});

  const show = (request, trail) => attempt(results, async () => {
    const running = restart();
    repeat = () => show(request, trail);
    fill(total);
    await describe();
    const page = await call('search', {...request, offset: trail.at(-1), indexed: indexed.map(f => f.identifier)}, running);
    const found = new Set(page.hits.flatMap(hit => (hit.fields ?? []).map(([name]) => name)));
    const first = new Set(indexed.map(f => f.source).filter(name => found.has(name)));
    const names = [...first.union(found)], columns = Math.max(first.size, maxColumns);
    fill(total, fmt.plural(page.total, 'result'), (names.length > columns || page.hits.some(hit => hit.more)) && ', with some of their fields');
    fill(results, failures(page.hits.map(hit => ({addr: hit.name, error: hit.error}))), table([keyColumn, ...names.slice(0, columns).map(name =>
      ({title: code(name), value: hit => h('span.cell', code(hit.fields?.find(f => f[0] === name)?.[1]))}))], page.hits, 'No document matches.'),
    pager(trail, page.next, next => show(request, next)));
  });
  const describe = () => attempt(details, async () => {
    const described = await call('index', {index: index.key}, signal);
    indexed = described.fields.filter(f => f.type !== 'VECTOR'); // a vector is not readable
    fill(details, definition(described, keyColumn));
  });
  function onsubmit(event) {
    event.preventDefault();
    show({index: index.key, query: text.value, dialect: +dialect.value}, [0]);
  }
  describe();
  return h('div.split.third', card(['Query ', code(index.name)], total, h('form.row.query', {onsubmit}, text, dialect, h('button.primary', 'Search')), results),
    h('div.stack', card('Definition', null, details), panel));
}

export function indexesPage(signal) {
  const restart = latestOnly(signal);
  return [indexList(signal, index => queryPanel(index, restart())), h('small', 'Select an index to query it and to see its definition.')];
}
