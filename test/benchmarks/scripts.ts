/**
 * `npm run bench -- scripts` compares typical rate limiter and lock scripts with INCR, alternating between them, on
 * three nodes in each mode. Options:
 *
 *   --rounds=5 --seconds=1     of each
 *   --connections=50           spread over all nodes
 *   --mode=ecc                 one mode alone
 */
import { createHash } from 'node:crypto';
import Table from 'cli-table3';
import { isMode, type Mode } from '../../src/base/ids.js';
import { runLanes } from '../../src/bench/measure/load.js';
import { cpuSecondsOf } from '../../src/bench/measure/proc.js';
import { median } from '../../src/bench/measure/statistics.js';
import { RedisSocket } from '../support/redis-socket.js';
import { startDcache } from './redis/systems.js';
import { parseFlags } from './shared/command-line.js';

const flags = parseFlags({ rounds: '5', seconds: '1', connections: '50', mode: undefined });
const [rounds, seconds, connections] = [flags.rounds, flags.seconds, flags.connections].map(Number);
if (!(rounds && seconds && connections))
  throw new RangeError('--rounds, --seconds and --connections are numbers above 0');
if (flags.mode !== undefined && !isMode(flags.mode)) throw new RangeError('--mode is ecc or raft');

/** Names, scripts and arguments; without a script it is INCR. */
const WORK: readonly (readonly [name: string, script?: string, ...args: string[]])[] = [
  ['INCR'],
  [
    'count, and begin a window',
    `local hits = redis.call('INCR', KEYS[1]) local left = redis.call('PTTL', KEYS[1])
     if left < 0 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) left = tonumber(ARGV[1]) end return {hits, left}`,
    '600000',
  ],
  [
    'release a lock that is not mine',
    `if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0`,
    'mine',
  ],
];
const KEYS_PER_CLIENT = 100;

interface Lap {
  readonly perSecond: number;
  readonly micros: number;
}

/** @param isHot Whether all requests use one key. */
async function runLap(
  sockets: readonly RedisSocket[],
  pids: readonly number[],
  work: number,
  isHot: boolean,
): Promise<Lap> {
  const [, script, ...args] = WORK[work] ?? ['INCR'];
  const digest = createHash('sha1')
    .update(script ?? '')
    .digest('hex');
  const command = script === undefined ? ['INCR'] : ['EVALSHA', digest, '1'];
  const endMs = performance.now() + Number(seconds) * 1000;
  const cpuBefore = cpuSecondsOf(pids);
  let done = 0;
  await runLanes({ lanes: sockets.length, until: () => performance.now() >= endMs }, async (lane, i) => {
    const key = isHot ? `${work}` : `${work}:${lane}:${i % KEYS_PER_CLIENT}`;
    const reply = await sockets[lane]!.ask(...command, key, ...args);
    if (reply.startsWith('-')) throw new Error(reply);
    done++;
  });
  return { perSecond: done / Number(seconds), micros: ((cpuSecondsOf(pids) - cpuBefore) * 1e6) / done };
}

async function measure(mode: Mode): Promise<void> {
  const system = await startDcache(mode);
  const { endpoints, pids } = system;
  try {
    const addresses = endpoints.map(({ port }) => `127.0.0.1:${port}`);
    const lanes = Array.from({ length: Number(connections) }, (_, i) =>
      RedisSocket.open(addresses[i % addresses.length] ?? ''),
    );
    const sockets = await Promise.all(lanes);
    for (const [, script] of WORK) if (script !== undefined) await sockets[0]?.ask('SCRIPT', 'LOAD', script);
    const table = new Table({ head: [mode, 'many keys', 'one key'], style: { head: [], border: [], compact: true } });
    const laps = WORK.map(() => [[], []] as [Lap[], Lap[]]);
    for (let round = -1; round < Number(rounds); round++) {
      for (const [work, [spread, hot]] of laps.entries()) {
        for (const [to, isHot] of [
          [spread, false],
          [hot, true],
        ] as const) {
          const lap = await runLap(sockets, pids, work, isHot);
          if (round >= 0) to.push(lap);
        }
      }
    }
    for (const [work, of] of laps.entries()) {
      const shown = of.map((some) => {
        const [perSecond, micros] = [median(some.map((lap) => lap.perSecond)), median(some.map((lap) => lap.micros))];
        return `${Math.round(perSecond)}/s, ${Math.round(micros)} µs`;
      });
      table.push([WORK[work]?.[0] ?? '', ...shown]);
    }
    process.stdout.write(`${table.toString()}\n`);
    for (const socket of sockets) socket.close();
  } finally {
    await system.stop();
  }
}

for (const mode of ['ecc', 'raft'] as const) if (flags.mode === undefined || flags.mode === mode) await measure(mode);
process.stdout.write('Throughput (ops/s), and CPU time of all nodes for each.\n');
