const RedisSMQ = require('rsmq');
const { host, port, record, report, produce, sleep } = require('./harness.cjs');

const queue = new RedisSMQ({ host, port }).on('error', report);
const qname = 'jobs';

async function work() {
  for (;;) {
    const { id, message } = await queue.receiveMessageAsync({ qname, vt: 3 });
    if (id) {
      record('done', message);
      await queue.deleteMessageAsync({ qname, id });
    } else {
      await sleep(50);
    }
  }
}

if (process.argv[2] === 'produce') {
  queue.createQueueAsync({ qname }).then(() => produce((job) => queue.sendMessageAsync({ qname, message: String(job) })));
} else {
  work();
}
