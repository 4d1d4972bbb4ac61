/**
 * `npm run bench -- redis` compares dcache's Redis listener with standalone Redis and Redis with a replica that each
 * set waits for. One load generator in a separate process sends all of them the same requests: sets and gets, singly
 * and in pipelines of 16. The systems alternate in each round. Without redis-server, only dcache is measured. Options:
 *
 *   --quick                    half a second a turn instead of two
 *   --rounds=5 --seconds=2     of each system with each kind of load
 *   --connections=50           spread over all nodes of dcache
 *   --keys=10000 --value-bytes=100
 *   --only=dcache,redis,redis-wait
 *   --mode=raft                instead of ecc mode with RS(2,1)
 *   --tls                      all systems speak TLS, with the same certificate
 */
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { isMode } from '../../src/base/ids.js';
import { redisVersion } from '../../src/bench/rivals/redis.js';
import { describeMachine } from '../../src/bench/run/machine.js';
import { untilStopped } from '../../src/bench/run/stop-signals.js';
import { checkValueBytes } from '../../src/bench/workload/entries.js';
import { TestAuthority } from '../support/certificates.js';
import { Generator, runBenchmark } from './redis/generator.js';
import { measure, type Plan, type Row } from './redis/measure.js';
import { isInstalled, startSystem, SYSTEMS, type System } from './redis/systems.js';
import { remarks, resultTable } from './redis/table.js';

const say = (line: string): void => void process.stderr.write(`${line}\n`);

function readFlags() {
  const { values: flags } = parseArgs({
    options: {
      quick: { type: 'boolean', default: false },
      rounds: { type: 'string', default: '5' },
      seconds: { type: 'string' },
      connections: { type: 'string', default: '50' },
      keys: { type: 'string', default: '10000' },
      'value-bytes': { type: 'string', default: '100' },
      only: { type: 'string', default: SYSTEMS.join(',') },
      mode: { type: 'string', default: 'ecc' },
      tls: { type: 'boolean', default: false },
    },
  });
  const countOf = (flag: 'rounds' | 'connections' | 'keys'): number => {
    const count = Number(flags[flag]);
    if (Number.isInteger(count) && count > 0) return count;
    throw new RangeError(`--${flag} is "${flags[flag]}"; it must be an integer from 1`);
  };
  const seconds = Number(flags.seconds ?? (flags.quick ? 0.5 : 2));
  if (!(seconds > 0 && seconds <= 3600)) throw new RangeError('--seconds must be above 0 and at most 3600');
  const { mode } = flags;
  if (!isMode(mode)) throw new RangeError(`--mode is "${mode}"; it must be ecc or raft`);
  const names = flags.only.split(',');
  const unknown = names.find((name) => !SYSTEMS.some((system) => system === name));
  if (unknown !== undefined) throw new RangeError(`--only takes ${SYSTEMS.join(', ')}; "${unknown}" is none of them`);
  const plan: Plan = {
    rounds: countOf('rounds'),
    lapMs: seconds * 1000,
    connections: countOf('connections'),
    keys: countOf('keys'),
    valueBytes: checkValueBytes(Number(flags['value-bytes'])),
  };
  return { plan, mode, tls: flags.tls, wanted: SYSTEMS.filter((system) => names.includes(system)) };
}

async function compare({ plan, mode, tls, wanted }: ReturnType<typeof readFlags>, signal: AbortSignal): Promise<Row[]> {
  const generator = new Generator(fileURLToPath(import.meta.url));
  const systems: System[] = [];
  const authority = tls ? await TestAuthority.make() : undefined;
  try {
    const files = await authority?.files('n1');
    for (const key of wanted) {
      signal.throwIfAborted();
      say(`starting ${key}`);
      systems.push(await startSystem(key, mode, signal, files));
    }
    return await measure(systems, plan, generator, say, signal);
  } catch (error) {
    signal.throwIfAborted(); // Ctrl-C ends nodes as well: what they say then is not the reason
    throw error;
  } finally {
    await Promise.all([generator, ...systems].map((started) => started.stop()));
    authority?.remove();
  }
}

async function main(flags: ReturnType<typeof readFlags>): Promise<void> {
  const { plan, tls, wanted } = flags;
  const there = wanted.filter(isInstalled);
  if (there.length < wanted.length) {
    const rest = there.length === 0 ? 'nothing is measured' : 'dcache is measured alone';
    say(`redis-server is not installed (Debian: apt-get install redis-server), so ${rest}`);
  }
  if (there.length === 0) return;
  const rows = await untilStopped((signal) => compare({ ...flags, wanted: there }, signal));
  const { cpus, cpuModel, node, loadAverage } = describeMachine(true);
  const redis = /v=(\S+)/.exec(redisVersion() ?? '')?.[1];
  const { rounds, lapMs, connections, keys, valueBytes } = plan;
  const lines = [
    '',
    resultTable(rows),
    '',
    ...remarks(rows),
    `Medians of ${rounds} rounds of ${lapMs / 1000} s; ${connections} connections, ${keys} keys of 16 bytes, values of ${valueBytes} bytes.`,
    'Latencies are those of a batch: one request, or a pipeline. CPU time is that of all processes of a system together.',
    ...(tls ? ['Clients and nodes, and Redis with its replica, speak TLS 1.3.'] : []),
    'WAIT 1: Redis has a replica, and each set is followed by a WAIT until the replica has it.',
    `${cpus} cores (${cpuModel}) for systems and generator, load ${loadAverage.toFixed(1)}, Node ${node}${redis === undefined ? '' : `, Redis ${redis}`}.`,
  ];
  process.stdout.write(`${lines.join('\n')}\n`);
}

await runBenchmark(readFlags, main);
