// The producers of defaults_test.go on ioredis. The arguments are the port and the lists.
const { setTimeout: sleep } = require('node:timers/promises');
const Redis = require('ioredis');

const client = new Redis(Number(process.argv[2]), '127.0.0.1');

async function produce(key) {
  for (let job = 0; ; job++) {
    const began = Date.now();
    const outcome = await client.rpush(key, job).then(() => 'ok', () => 'error');
    process.stdout.write(`${key} ${job} ${began} ${outcome}\n`);
    await sleep(50);
  }
}

process.argv.slice(3).forEach(produce);
