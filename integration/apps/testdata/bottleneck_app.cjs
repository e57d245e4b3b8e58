const Bottleneck = require('bottleneck');
const { host, port, record, report, produce } = require('./harness.cjs');

// The producer runs its own jobs. The worker competes for the same limiter.
const limiter = new Bottleneck({ id: 'jobs', datastore: 'ioredis', clientOptions: { host, port }, maxConcurrent: 10, minTime: 5 });
limiter.on('error', report);
const limited = (run) => limiter.schedule({ expiration: 5000 }, async () => run());
if (process.argv[2] === 'produce') {
  produce((job) => limited(() => record('done', job)));
} else {
  setInterval(() => limited(Date.now).catch(report), 200);
}
