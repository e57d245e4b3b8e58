// The protocol between the Node.js applications and apps_test.go.
const fs = require('node:fs');
const path = require('node:path');
const { setTimeout: sleep } = require('node:timers/promises');

const file = (name) => path.join(process.env.APP_DIR, name);
const record = (name, job) => fs.appendFileSync(file(name), `${job}\n`);
const report = (error) => console.log(String(error));

async function produce(submit) {
  for (let job = 1; ; job++) {
    await sleep(20);
    if (fs.existsSync(file('pause'))) {
      record('paused', job);
      continue;
    }
    try {
      await submit(job);
      record('accepted', job);
    } catch (error) {
      report(error);
      record('failed', job);
    }
  }
}

const url = process.env.REDIS_URL;
const { hostname: host, port } = new URL(url);

// Runs an application with a search index. A job is accepted once a query has found it, and the worker finds it again.
async function searchable({ store, find }) {
  if (process.argv[2] === 'produce') {
    await produce(async (job) => {
      await store(job);
      if (!(await find(job))) throw new Error(`job ${job} is not found`);
    });
  }
  for (const job of fs.readFileSync(file('accepted'), 'utf8').trim().split('\n')) {
    if (await find(Number(job))) record('done', job);
  }
}

module.exports = { searchable, url, host, port, record, report, produce, sleep };
