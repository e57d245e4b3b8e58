const Queue = require('bee-queue');
const { url, record, report, produce } = require('./harness.cjs');

const queue = new Queue('jobs', { redis: { url } }).on('error', report);
if (process.argv[2] === 'produce') {
  produce((job) => queue.createJob({ job }).save());
} else {
  queue.process(async ({ data }) => record('done', data.job));
  setInterval(() => queue.checkStalledJobs().catch(report), 2000);
}
