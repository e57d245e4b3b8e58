const Queue = require('bee-queue');
const { url, record, report, produce } = require('./harness.cjs');

const open = () => new Queue('jobs', { redis: { url } }).on('error', report);
const queue = open();

// bee-queue loads its scripts only when it opens a queue, and a restarted server has none, as in Redis.
async function reloadScripts(error) {
  if (error.code === 'NOSCRIPT') await (await open().ready()).close();
  throw error;
}

if (process.argv[2] === 'produce') {
  produce((job) => queue.createJob({ job }).save().catch(reloadScripts));
} else {
  queue.process(async ({ data }) => record('done', data.job));
  setInterval(() => queue.checkStalledJobs().catch(reloadScripts).catch(report), 2000);
}
