const { RedisStore } = require('@langchain/langgraph-checkpoint-redis/store');
const { createClient } = require(require.resolve('redis', { paths: [require.resolve('@langchain/langgraph-checkpoint-redis')] }));
const { url, report, searchable } = require('./harness.cjs');

createClient({ url }).on('error', report).connect().then(async (client) => {
  const items = new RedisStore(client);
  await items.setup();
  await searchable({
    store: (job) => items.put(['jobs', 'open'], `job-${job}`, { job }),
    find: async (job) => (await items.get(['jobs', 'open'], `job-${job}`))?.value.job === job,
  });
});
