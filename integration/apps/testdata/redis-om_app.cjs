const { Repository, Schema } = require('redis-om');
const { createClient } = require(require.resolve('redis', { paths: [require.resolve('redis-om')] }));
const { url, report, searchable } = require('./harness.cjs');

createClient({ url }).on('error', report).connect().then(async (client) => {
  const schema = new Schema('job', { number: { type: 'number', sortable: true }, title: { type: 'text' }, tags: { type: 'string[]' }, open: { type: 'boolean' } });
  const jobs = new Repository(schema, client);
  await jobs.createIndex();
  await searchable({
    store: (number) => jobs.save({ number, title: 'painting chairs', tags: ['a-1', 'b'], open: true }),
    find: async (number) => {
      const query = jobs.search().where('number').eq(number).and('title').matches('chair').and('tags').contains('a-1').and('open').true();
      return (await query.sortDescending('number').return.all()).length === 1;
    },
  });
});
