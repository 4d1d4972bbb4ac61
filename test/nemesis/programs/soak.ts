/**
 * `npm run nemesis -- --programs` has a job queue add and process jobs while the leading server is killed repeatedly,
 * and all servers once. No worker is restarted.
 */
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { freePorts } from '../../../src/bench/cluster/free-ports.js';
import { EXIT_CODES, type SoakArguments } from '../arguments.js';
import { VerdictError, verdictOf } from '../verdict.js';
import { isInstalled, JobProcess, type Program } from './job-program.js';
import { startBalancer, type Servers, startDcache, startSentinel } from './servers.js';
import { type Tally, tally, verdictOn } from './tally.js';

/** dcache's flags, as in docs/guides/queues.md. */
const FLAGS = { bullmq: [], celery: ['--redis-hang-up'], rq: ['--redis-hang-up'], sidekiq: [] } as const;

/** Adding the jobs takes at least this long, so that there are at least five kills. */
const ADDING_SECONDS = 125;
const WORKERS = 2;
const KILL_EVERY_MS = 20_000;
const DOWN_MS = 4_000;
/** The number of the kill that hits all servers. */
const KILL_ALL_ROUND = 3;
/** This share of the jobs is added after the last kill, to show which workers still work. */
const LAST_JOBS = 0.12;
/** The timeout without any job being added or processed. RQ waits a minute for a job that a worker may have taken. */
const MAX_WAIT_MS = { bullmq: 40_000, celery: 40_000, rq: 100_000, sidekiq: 40_000 } as const;
const CHECK_INTERVAL_MS = 1_000;

/** Returns the exit code. */
export async function soak(
  { programs, servers, jobs, output }: SoakArguments,
  out: (line: string) => void,
): Promise<number> {
  const codes: number[] = [];
  // Child processes are stopped when this process exits, but not when a signal kills it.
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(EXIT_CODES.defect));
  for (const program of programs) {
    if (!isInstalled(program)) {
      out(`${program} is not installed: left out`);
      continue;
    }
    const folder = join(output ?? join('dist', 'nemesis'), `${program}-${servers}`);
    rmSync(folder, { recursive: true, force: true });
    mkdirSync(folder, { recursive: true });
    const [port = 0] = await freePorts(1);
    const started = await (servers === 'dcache' ? startDcache(folder, FLAGS[program]) : startSentinel(folder));
    const run = new Soak({ program, servers: started, port, jobs, folder });
    try {
      const found = await run.play(MAX_WAIT_MS[program]);
      out(`${program} on ${servers}, ${run.kills} kills: ${describe(found)}; logs: ${folder}`);
      codes.push(EXIT_CODES[verdictOn(found)]);
    } catch (error) {
      out(`${program} on ${servers}: ${String(error)}; logs: ${folder}`);
      codes.push(EXIT_CODES[verdictOf(error).type]);
    } finally {
      await started.stop();
    }
  }
  return codes.find((code) => code !== EXIT_CODES.passed) ?? codes[0] ?? EXIT_CODES.usage;
}

function describe({ acknowledged, lost, left, repeated, stoppedWorkers }: Tally): string {
  const jobSummary = `${lost} lost, ${left} left in the queue, ${repeated} worked once more`;
  return `${acknowledged} jobs acknowledged, ${jobSummary}; ${stoppedWorkers} of ${WORKERS} workers have stopped`;
}

interface SoakDeps {
  readonly program: Program;
  readonly servers: Servers;
  readonly port: number;
  readonly jobs: number;
  readonly folder: string;
}

class Soak {
  kills = 0;
  private readonly deps: SoakDeps;
  private readonly processes: JobProcess[] = [];

  constructor(deps: SoakDeps) {
    this.deps = deps;
  }

  async play(maxWaitMs: number): Promise<Tally> {
    const { servers, port, jobs } = this.deps;
    const balancer = await startBalancer(servers, port);
    try {
      const workers = Array.from({ length: WORKERS }, (_, i) => this.start('work', `worker-${i + 1}`));
      const producer = this.start('add');
      let [firstAfterKills, killAtMs] = [0, performance.now() + KILL_EVERY_MS];
      const check = (left: readonly number[]): Tally => {
        const [acknowledged = [], ...processed] = [producer, ...workers].map((one) => one.jobs());
        return tally({ acknowledged, processed, left, firstAfterKills });
      };
      for (let [before, movedAtMs] = ['', performance.now()]; performance.now() - movedAtMs < maxWaitMs;) {
        await pause(CHECK_INTERVAL_MS);
        const { acknowledged, lost: unprocessed } = check([]);
        if (!producer.running && unprocessed === 0) break;
        if (before !== `${acknowledged} ${unprocessed}`)
          [before, movedAtMs] = [`${acknowledged} ${unprocessed}`, performance.now()];
        if (performance.now() < killAtMs || !producer.running || acknowledged > jobs * (1 - LAST_JOBS)) continue;
        killAtMs += KILL_EVERY_MS;
        await this.kill();
        firstAfterKills = producer.jobs().at(-1) ?? 0;
      }
      if (producer.exitCode !== 0) throw new VerdictError('stuck', `not all jobs were added:\n${producer.tail()}`);
      const lister = this.start('left');
      await lister.exited;
      if (lister.exitCode !== 0) throw new VerdictError('stuck', `the queue cannot be read:\n${lister.tail()}`);
      return check(lister.jobs());
    } finally {
      await Promise.all(this.processes.map((one) => one.kill()));
      balancer.close();
    }
  }

  private async kill(): Promise<void> {
    const { servers } = this.deps;
    const dead = servers.names.map((name) => servers.processOf(name)).find(({ running }) => !running);
    if (dead !== undefined) throw new VerdictError('defect', `${dead.name} ${await dead.exited}:\n${dead.tail()}`);
    const victims = ++this.kills === KILL_ALL_ROUND ? servers.names : [await servers.leader()];
    await Promise.all(victims.map((name) => servers.processOf(name).kill()));
    await pause(DOWN_MS);
    for (const name of victims) servers.start(name);
  }

  private start(role: 'add' | 'work' | 'left', name: string = role): JobProcess {
    const started = new JobProcess(role, name, {
      ...this.deps,
      perSecond: this.deps.jobs / ADDING_SECONDS,
      recovers: true,
    });
    this.processes.push(started);
    return started;
  }
}
