/**
 * `npm run bench -- follow` measures the write rate that `dcache migrate --follow` can apply to five nodes with RS(3,2).
 * The command is suspended while its source takes the writes of a round, and is then timed until the cluster has them
 * all. The first round includes the warm-up. It needs Linux.
 *
 *   --writes=200000     SETs of new keys in each round
 *   --value-bytes=200
 *   --rounds=3
 *   --valkey=PATH       by default VALKEY_9_SERVER, or else valkey-server
 *   --program=PATH      the bin/dcache of another build
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { amount } from '../../src/base/amounts.js';
import { freePorts } from '../../src/bench/cluster/free-ports.js';
import { runLanes } from '../../src/bench/measure/load.js';
import { cpuSecondsOf } from '../../src/bench/measure/proc.js';
import { plainTable } from '../../src/cli/tables/tables.js';
import { Child } from '../support/child.js';
import { eccShape, RS_3_2 } from './ecc/shapes.js';
import { BenchCluster } from './shared/bench-cluster.js';
import { MACHINE_LINE, parseFlags, positive, print } from './shared/command-line.js';

const POLL_MS = 100;

const flags = parseFlags({
  writes: '200000',
  'value-bytes': '200',
  rounds: '3',
  valkey: process.env.VALKEY_9_SERVER ?? 'valkey-server',
  program: undefined,
});
const writes = Math.ceil(positive('writes', flags.writes));
const value = randomBytes(positive('value-bytes', flags['value-bytes']));
const rounds = positive('rounds', flags.rounds);

async function measure(round: number, source: Redis, target: Redis, command: Child): Promise<string[]> {
  command.signal('SIGSTOP');
  let sent = 0;
  await runLanes({ lanes: 500, until: () => sent >= writes }, () => source.set(`key:${round}:${sent++}`, value));
  const keys = await source.dbsize();
  const totals = (): number[] => [performance.now() / 1000, cpuSecondsOf(cluster.pids), cpuSecondsOf([command.pid])];
  const before = totals();
  command.signal('SIGCONT');
  for (; (await target.dbsize()) < keys; await sleep(POLL_MS)) if (!command.running) throw new Error(command.output);
  const [seconds = 0, ...cpuSeconds] = totals().map((total, i) => total - (before[i] ?? 0));
  return [String(round), amount(sent / seconds), ...cpuSeconds.map((each) => ((1e6 * each) / sent).toFixed(1))];
}

const cluster = await BenchCluster.start({ ...eccShape(RS_3_2), program: flags.program });
const [port = 0] = await freePorts(1);
const settings = ['--port', String(port), '--bind', '127.0.0.1', '--save', '', '--repl-diskless-sync-delay', '0'];
const server = new Child('valkey', [...settings, '--client-output-buffer-limit', 'replica 0 0 0'], {
  cwd: cluster.folder,
  program: flags.valkey,
});
const source = new Redis({ host: '127.0.0.1', port, lazyConnect: true, enableAutoPipelining: true });
let command: Child | undefined;
try {
  await server.waitForOutput('Ready to accept');
  const args = ['--from', `redis://127.0.0.1:${port}`, '--follow', '--endpoints', cluster.endpoints.join(',')];
  command = cluster.spawn('migrate', ['migrate', ...args, '--timeout', '60s'], {}, flags.program);
  await command.waitForOutput('in sync');
  const target = cluster.connectRedis(1)[0]!;
  const rows: string[][] = [];
  for (let round = 1; round <= rounds; round++) {
    const row = await measure(round, source, target, command);
    rows.push(row);
    print(row.join(' | '));
  }
  const head = ['round', 'writes/s', 'CPU µs per write, nodes', 'command'];
  process.stdout.write(`Values of ${value.length} bytes; ${MACHINE_LINE}\n${plainTable(head, rows)}\n`);
} finally {
  source.disconnect();
  await Promise.all([command?.kill(), server.kill()]);
  await cluster.stop();
}
