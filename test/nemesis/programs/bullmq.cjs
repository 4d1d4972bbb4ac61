/** BullMQ as a job program; job-program.ts says how it is called. */
const { appendFileSync, existsSync } = require('node:fs');
const { setTimeout: pause } = require('node:timers/promises');
const { Queue, Worker } = require(process.env.BULLMQ ?? 'bullmq');

const [role, port, file, jobs, perSecond] = process.argv.slice(2);
const connection = { host: '127.0.0.1', port: Number(port) };
const LANES = Math.min(50, Math.ceil(Number(perSecond)));

const note = (number) => appendFileSync(file, `${number}\n`);
const complain = (error) => console.error(new Date().toISOString(), error.message);

async function add() {
  const queue = new Queue('soak', { connection }).on('error', complain);
  const startMs = performance.now();
  let next = 0;
  const lane = async () => {
    for (let number = next++; number < Number(jobs) && !existsSync(`${file}.stop`); number = next++) {
      await pause(Math.max(0, startMs + (1000 * number) / Number(perSecond) - performance.now()));
      await queue.add('job', { number }, { removeOnComplete: true }).then(
        () => note(number),
        (error) => console.error(new Date().toISOString(), 'not added:', error.message),
      );
    }
  };
  await Promise.all(Array.from({ length: LANES }, lane));
  await queue.close();
}

/** A job whose way to the worker broke is handed out again when its lock is over: sooner with RECOVER. */
function work() {
  const recovery = process.env.RECOVER ? { lockDuration: 10_000, stalledInterval: 5_000, maxStalledCount: 10 } : {};
  // A worker's scripts run one after another, so a surplus of active jobs can outwait their locks on a slow machine.
  const options = { connection, concurrency: Math.min(25, LANES), ...recovery };
  new Worker('soak', async ({ data }) => note(data.number), options).on('error', complain);
}

async function left() {
  const queue = new Queue('soak', { connection });
  for (const { data } of await queue.getJobs(['wait', 'active', 'delayed'])) note(data.number);
  await queue.close();
}

({ add, work, left, check: () => undefined })[role]();
