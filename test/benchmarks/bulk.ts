/**
 * `npm run bench -- bulk` loads five nodes with RS(3,2), and measures `dcache backup`, FLUSHALL and `dcache restore`
 * without other clients. Valkey then loads the same file, and saves it with BGSAVE. Both must have the keys afterwards.
 *
 * Figures per GiB refer to the bytes of the values. A step starts once the nodes are idle, and FLUSHALL lasts until the
 * stores have freed all but 1% of their memory and 4 MiB each. Network bytes are those of the loopback interface, so the machine should be
 * otherwise idle. It needs Linux.
 *
 *   --mib=400           bytes of values in the cluster; a list runs each size
 *   --value-bytes=4096
 *   --compressible      JSON sessions instead of random bytes
 *   --steps=backup,flush,restore,valkey   `save` is SAVE on a node; `restore` and `valkey` need `backup`
 *   --valkey=PATH       by default VALKEY_9_SERVER, or else valkey-server
 *   --program=PATH      the bin/dcache of another build
 */
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { formatBytes } from '../../src/base/amounts.js';
import { cpuSecondsOf, residentBytesOf } from '../../src/bench/measure/proc.js';
import { versionOf } from '../../src/bench/rivals/rival.js';
import { plainTable } from '../../src/cli/tables/tables.js';
import { Child } from '../support/child.js';
import { DataSet } from './bulk/data-set.js';
import { eccShape, RS_3_2 } from './ecc/shapes.js';
import { BenchCluster, totalOf } from './shared/bench-cluster.js';
import { loopbackBytes } from './shared/bystander.js';
import { MACHINE_LINE, parseFlags, positive, print, refuse } from './shared/command-line.js';

const STEPS = ['backup', 'save', 'flush', 'restore', 'valkey'];
const FILE = 'bulk.rdb';
const POLL_MS = 250;
const DEADLINE_MS = 3_600_000;
/** Nodes count as idle when all together take less than this share of a core. */
const IDLE_SHARE = 0.6;
const IDLE_MS = 2_000;
/** A flushed node keeps its open segments and some spare memory. */
const KEPT_BYTES = 4 * 2 ** 20;
/** A flush that frees nothing for this long is reported as incomplete. */
const STALL_MS = 20_000;

const flags = parseFlags({
  mib: '400',
  'value-bytes': '4096',
  compressible: false,
  steps: 'backup,flush,restore,valkey',
  valkey: process.env.VALKEY_9_SERVER ?? 'valkey-server',
  program: undefined,
});
const sizesMib = flags.mib.split(',').map((mib) => positive('mib', mib));
const valueBytes = positive('value-bytes', flags['value-bytes']);
const steps = new Set(flags.steps.split(','));
if (![...steps].every((step) => STEPS.includes(step))) refuse(`--steps takes some of ${STEPS.join(', ')}`);
if (!steps.has('backup') && (steps.has('restore') || steps.has('valkey'))) refuse('--steps needs backup for the file');
if (steps.has('valkey') && versionOf(flags.valkey) === undefined)
  refuse(`${flags.valkey} cannot be run; pass --valkey=PATH, or --steps without valkey`);

/** Returns the CPU time of those children of a process that have exited (proc(5), cutime and cstime). */
function childCpuSeconds(pid: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return (Number(fields[13]) + Number(fields[14])) / 100;
}

class BulkRun {
  readonly rows: string[][] = [];
  private readonly cluster: BenchCluster;
  private readonly data: DataSet;
  private readonly redis: Redis;

  constructor(cluster: BenchCluster, data: DataSet) {
    this.cluster = cluster;
    this.data = data;
    this.redis = cluster.connectRedis(1)[0]!;
  }

  async run(): Promise<void> {
    const { cluster, data, redis } = this;
    await this.onNodes('Load', () => data.load(cluster).then(() => ''));
    await this.onNodes('Idle', () => sleep(IDLE_MS * 2, 'the other steps include this rate'));
    if (steps.has('backup')) await this.onNodes('Backup', () => this.backUp());
    if (steps.has('save')) await this.onNodes('SAVE', () => redis.save().then(() => ''));
    if (steps.has('flush')) await this.onNodes('FLUSHALL', () => this.flush());
    if (steps.has('restore')) {
      await this.onNodes('Restore', () => this.command('restore', FILE, '--replace'));
      await data.check('the restored cluster', redis);
    }
    if (steps.has('valkey')) await this.runValkey();
  }

  private async backUp(): Promise<string> {
    const stored = formatBytes(await this.storeBytes());
    const note = await this.command('backup', FILE);
    return `${note}, stores ${stored}, file ${formatBytes(statSync(join(this.cluster.folder, FILE)).size)}`;
  }

  private async flush(): Promise<string> {
    const [stored, resident] = [await this.storeBytes(), residentBytesOf(this.cluster.pids)];
    await this.redis.flushall();
    const wanted = stored / 100 + KEPT_BYTES * this.cluster.pids.length;
    let [left, freedAtMs] = [stored, performance.now()];
    await this.until('the memory has returned', async () => {
      const bytes = await this.storeBytes();
      if (bytes < left) [left, freedAtMs] = [bytes, performance.now()];
      return left <= wanted || performance.now() - freedAtMs > STALL_MS;
    });
    const memory = `stores ${formatBytes(left)}, resident ${formatBytes(resident)} to ${formatBytes(residentBytesOf(this.cluster.pids))}`;
    return left <= wanted ? memory : `INCOMPLETE: ${memory}`;
  }

  private async command(name: string, ...args: string[]): Promise<string> {
    const { cluster } = this;
    const command = cluster.spawn(name, [name, ...args, '--endpoints', cluster.endpoints.join(',')], {}, flags.program);
    let peak = 0;
    for (; command.running; await Promise.race([sleep(POLL_MS), command.exited]))
      peak = Math.max(peak, residentBytesOf([command.pid]));
    if ((await command.exited).exitCode !== 0) throw new Error(command.output);
    return `command's peak ${formatBytes(peak)}`;
  }

  private async runValkey(): Promise<void> {
    await this.untilIdle();
    const path = join(this.cluster.folder, 'valkey.sock');
    const args = ['--port', '0', '--unixsocket', path, '--save', '', '--dbfilename', FILE];
    const server = new Child('valkey', args, { cwd: this.cluster.folder, program: flags.valkey });
    const client = new Redis({ path, lazyConnect: true });
    const cpu = (): number => cpuSecondsOf([server.pid]) + childCpuSeconds(server.pid);
    try {
      await this.measure('Valkey, load', cpu, () =>
        server.waitForOutput('DB loaded from disk', DEADLINE_MS).then(() => ''),
      );
      await this.data.check('Valkey', client);
      await this.measure('Valkey, BGSAVE', cpu, async () => {
        await client.bgsave();
        await server.waitForOutput('Background saving terminated with success', DEADLINE_MS);
        return `file ${formatBytes(statSync(join(this.cluster.folder, FILE)).size)}`;
      });
    } finally {
      client.disconnect();
      await server.kill();
    }
  }

  private async onNodes(name: string, work: () => Promise<string>): Promise<void> {
    await this.untilIdle();
    await this.measure(name, () => cpuSecondsOf(this.cluster.pids), work);
  }

  private async measure(name: string, serverCpu: () => number, work: () => Promise<string>): Promise<void> {
    const totals = (): number[] => [
      performance.now() / 1000,
      serverCpu(),
      childCpuSeconds(process.pid),
      loopbackBytes(),
    ];
    const before = totals();
    const note = await work();
    const [seconds = 0, servers = 0, command = 0, network = 0] = totals().map((total, i) => total - (before[i] ?? 0));
    const gib = this.data.bytes / 2 ** 30;
    const times = [seconds, servers, command, seconds / gib, (servers + command) / gib].map((each) => each.toFixed(1));
    const row = [name, ...times, formatBytes(network), formatBytes(Math.round(network / gib)), note];
    this.rows.push(row);
    print(row.join(' | '));
  }

  private async storeBytes(): Promise<number> {
    return totalOf(await this.cluster.metrics(...this.cluster.founders), 'dcache_store_bytes');
  }

  /** Cleaning and compression continue after the writes that cause them. */
  private untilIdle(): Promise<void> {
    return this.until('the nodes are idle', async () => {
      const before = cpuSecondsOf(this.cluster.pids);
      await sleep(IDLE_MS);
      return cpuSecondsOf(this.cluster.pids) - before < (IDLE_SHARE * IDLE_MS) / 1000;
    });
  }

  /** Polls more slowly than tests do, because the polls count towards the nodes' CPU time. */
  private async until(what: string, isDone: () => Promise<boolean>): Promise<void> {
    for (const endMs = performance.now() + DEADLINE_MS; !(await isDone()); await sleep(POLL_MS))
      if (performance.now() > endMs) throw new Error(`timed out before ${what}`);
  }
}

const HEAD = ['', 's', 'CPU s, servers', 'CPU s, command', 's/GiB', 'CPU s/GiB', 'network', 'network/GiB', ''];
for (const mib of sizesMib) {
  const data = new DataSet(mib, valueBytes, flags.compressible);
  const cluster = await BenchCluster.start({ ...eccShape(RS_3_2), program: flags.program });
  const run = new BulkRun(cluster, data);
  await run.run().finally(() => cluster.stop());
  const values = `${data.count} ${flags.compressible ? 'compressible' : 'random'} values of ${valueBytes} bytes`;
  process.stdout.write(`${mib} MiB in ${values}; ${MACHINE_LINE}\n${plainTable(HEAD, run.rows)}\n\n`);
}
