const { Queue, Worker } = require('node-resque');
const { host, port, record, report, produce } = require('./harness.cjs');

const connection = { host, port };
const jobs = { work: { perform: async (job) => record('done', job) } };
if (process.argv[2] === 'produce') {
  const queue = new Queue({ connection }, jobs).on('error', report);
  queue.connect().then(() => produce((job) => queue.enqueue('jobs', 'work', [job])));
} else {
  const worker = new Worker({ connection, queues: ['jobs'], timeout: 200 }, jobs).on('error', report);
  worker.connect().then(() => worker.start());
}
