// Adds jobs to a BullMQ queue and processes them. Usage: node bullmq.js PORT JOBS
const { Queue, Worker } = require('bullmq');

async function run(port, jobs) {
  const connection = { host: '127.0.0.1', port };
  const queue = new Queue('bench', { connection });
  const worker = new Worker('bench', async (job) => job.data.number, { connection, concurrency: 50 });
  let left = jobs;
  const finished = new Promise((resolve, reject) => {
    worker.on('completed', () => --left || resolve()).on('error', reject).on('failed', (_, err) => reject(err));
  });
  let next = 0;
  const produce = async () => {
    while (next < jobs) await queue.add('job', { number: next++, text: 'x'.repeat(64) }, { removeOnComplete: 1000 });
  };
  await Promise.all([finished, ...Array.from({ length: 50 }, produce)]);
  await Promise.all([worker.close(), queue.close()]);
}

run(Number(process.argv[2]), Number(process.argv[3]));
