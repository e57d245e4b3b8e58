const Queue = require('bull');
const { url, record, report, produce } = require('./harness.cjs');

const queue = new Queue('jobs', url).on('error', report);
if (process.argv[2] === 'produce') {
  produce((job) => queue.add({ job }));
} else {
  queue.process(async ({ data }) => record('done', data.job));
}
