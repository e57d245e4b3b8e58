const { RedisVectorStore } = require('@langchain/redis');
const { createClient } = require(require.resolve('redis', { paths: [require.resolve('@langchain/redis')] }));
const { url, report, searchable } = require('./harness.cjs');

const embed = (text) => [1, 2, 3, 5, 7, 11, 13, 17].map((n) => Math.sin(Math.sqrt(n) * Number(text)));
const embeddings = { embedQuery: async (text) => embed(text), embedDocuments: async (texts) => texts.map(embed) };

createClient({ url }).on('error', report).connect().then((redisClient) => {
  const vectors = new RedisVectorStore(embeddings, { redisClient, indexName: 'jobs' });
  return searchable({
    // The library numbers keys from num_docs, so a stale count would overwrite a job.
    store: (job) => vectors.addDocuments([{ pageContent: String(job), metadata: { kind: 'a job to do' } }]), // it escapes the quotes, which join the outer words
    find: async (job) => (await vectors.similaritySearch(String(job), 3, ['job']))[0]?.pageContent === String(job),
  });
});
