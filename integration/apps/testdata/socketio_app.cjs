// The producer and the worker are two Socket.IO servers. A job is a broadcast from one, acknowledged by a client of the other.
const http = require('node:http');
const { createAdapter } = require('@socket.io/redis-adapter');
const Redis = require('ioredis');
const { Server } = require('socket.io');
const { io: connect } = require('socket.io-client');
const { url, record, report, produce } = require('./harness.cjs');

const publisher = new Redis(url).on('error', report);
const listener = http.createServer();
const server = new Server(listener, { adapter: createAdapter(publisher, publisher.duplicate().on('error', report)) });

if (process.argv[2] === 'produce') {
  produce(async (job) => {
    const answers = await server.timeout(2000).emitWithAck('work', job);
    if (answers.length !== 1 || answers[0] !== job) {
      throw new Error(`job ${job} was answered with [${answers}]`);
    }
  });
} else {
  listener.listen(0, '127.0.0.1', () => {
    connect(`http://127.0.0.1:${listener.address().port}`).on('work', (job, answer) => {
      record('done', job);
      answer(job);
    });
  });
}
