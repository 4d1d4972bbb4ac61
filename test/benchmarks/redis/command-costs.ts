/** Measures the CPU time that all nodes of a cluster spend on a command, in alternating rounds with SET. */
import type { Redis } from 'ioredis';
import { Prng } from '../../../src/base/prng.js';
import { runLanes } from '../../../src/bench/measure/load.js';
import { cpuSecondsOf } from '../../../src/bench/measure/proc.js';
import { median } from '../../../src/bench/measure/statistics.js';
import { eccShape, RS_2_1 } from '../ecc/shapes.js';
import { BenchCluster } from '../shared/bench-cluster.js';

const CONNECTIONS = 48;
const COMMANDS_PER_ROUND = 6_000;
const WARM_UP_ROUNDS = 2;
/** Each command uses this many keys, which fall into all partitions. */
const KEYS = 6;
const ELEMENTS = 20_000;

const prng = new Prng(1);
const key = (name: string): string => `${name}:${prng.below(KEYS)}`;
let counter = 0;

const COMMANDS: Readonly<Record<string, () => readonly (string | number)[]>> = {
  SET: () => ['set', key('string'), 'x'.repeat(100)],
  'SETBIT, 12 kB': () => ['setbit', key('small'), prng.below(96_000), prng.below(2)],
  'SETBIT, 8 MB': () => ['setbit', key('large'), prng.below(64e6), 1],
  'APPEND, 1 MB': () => ['append', key('log'), 'x'.repeat(20)],
  PFCOUNT: () => ['pfcount', key('sketch')],
  HEXPIRE: () => ['hexpire', key('hash'), 1e6 + counter++, 'fields', 1, prng.below(ELEMENTS)],
};

async function fill(client: Redis): Promise<void> {
  const numbers = Array.from({ length: ELEMENTS }, (_, i) => i);
  for (let i = 0; i < KEYS; i++) {
    await client.setbit(`small:${i}`, 96_000, 1);
    await client.setbit(`large:${i}`, 64e6, 1);
    await client.set(`log:${i}`, 'x'.repeat(1e6));
    await client.pfadd(`sketch:${i}`, ...numbers);
    await client.hset(`hash:${i}`, ...numbers.flatMap((number) => [number, number]));
  }
}

/** @param depth The number of commands that each connection has in flight. */
export async function costsInCluster(rounds: number, depth: number): Promise<Record<string, Record<string, number>>> {
  const cluster = await BenchCluster.start(eccShape(RS_2_1), { compression: 'off' });
  const clients = cluster.connectRedis(CONNECTIONS);
  const samples = new Map(Object.keys(COMMANDS).map((name) => [name, [] as number[]]));
  try {
    if (clients[0] !== undefined) await fill(clients[0]);
    for (let round = -WARM_UP_ROUNDS; round < rounds; round++) {
      for (const [name, command] of Object.entries(COMMANDS)) {
        const before = cpuSecondsOf(cluster.pids);
        let left = COMMANDS_PER_ROUND;
        await runLanes({ lanes: CONNECTIONS * depth, until: () => left-- <= 0 }, (lane) =>
          clients[Math.floor(lane / depth)]!.call(...(command() as [string, ...(string | number)[]])),
        );
        if (round >= 0) samples.get(name)?.push((1e6 * (cpuSecondsOf(cluster.pids) - before)) / COMMANDS_PER_ROUND);
      }
    }
  } finally {
    await cluster.stop();
  }
  const setCost = median(samples.get('SET') ?? []);
  return Object.fromEntries(
    [...samples].map(([name, micros]) => [
      name,
      { µs: Math.round(median(micros)), 'times a SET': Number((median(micros) / setCost).toFixed(1)) },
    ]),
  );
}
