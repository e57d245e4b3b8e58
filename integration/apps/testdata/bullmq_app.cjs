const { Queue, Worker } = require('bullmq');
const { url, record, report, produce } = require('./harness.cjs');

const options = { connection: { url } };

if (process.argv[2] === 'produce') {
  const queue = new Queue('jobs', options).on('error', report);
  produce((job) => queue.add('work', job));
} else {
  new Worker('jobs', async ({ data }) => record('done', data), options).on('error', report);
}
