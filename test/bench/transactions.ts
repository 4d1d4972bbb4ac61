/**
 * `npm run bench -- transactions` measures the CPU time of all three nodes of an ecc cluster for multi-key commands. The
 * plain port runs them atomically, and the Redis Cluster port of the same node key by key. The two take turns.
 */
import { Redis } from 'ioredis';
import { runLanes } from '../../src/bench/measure/load.js';
import { cpuSecondsOf } from '../../src/bench/measure/proc.js';
import { median } from '../../src/bench/measure/statistics.js';
import { startDcache } from './redis/systems.js';

const [KEYS_PER_COMMAND, CONNECTIONS, COMMANDS_PER_CONNECTION] = [100, 8, 8];
const [WARM_UP_ROUNDS, ROUNDS] = [5, 5];
const VALUE = 'v'.repeat(100);

/** In this order, so that the keys exist when they are read and deleted. */
const COMMANDS: Readonly<Record<string, (client: Redis, keys: string[]) => Promise<unknown>>> = {
  MSET: (client, keys) => client.mset(keys.flatMap((key) => [key, VALUE])),
  MGET: (client, keys) => client.mget(keys),
  MULTI: (client, keys) => client.multi(keys.map((key) => ['set', key, VALUE])).exec(),
  DEL: (client, keys) => client.del(keys),
};

const system = await startDcache('ecc');
const ports = [`127.0.0.1:${system.endpoints[0]?.port}`, system.cluster.planOf('n1').redisCluster].map((address) =>
  Array.from({ length: CONNECTIONS }, () => new Redis(`redis://${address}`)),
);
try {
  const samples = new Map(Object.keys(COMMANDS).map((name) => [name, ports.map((): number[] => [])]));
  for (let round = -WARM_UP_ROUNDS; round < ROUNDS; round++) {
    for (const [port, clients] of ports.entries()) {
      for (const [name, send] of Object.entries(COMMANDS)) {
        const before = cpuSecondsOf(system.pids);
        let next = 0;
        const nextKeys = (): string[] => Array.from({ length: KEYS_PER_COMMAND }, () => `key:${next++}`);
        const until = (sent: number): boolean => sent === COMMANDS_PER_CONNECTION;
        await runLanes({ lanes: CONNECTIONS, until }, (lane) => send(clients[lane]!, nextKeys()));
        if (round >= 0) samples.get(name)?.[port]?.push((1e6 * (cpuSecondsOf(system.pids) - before)) / next);
      }
    }
  }
  for (const [name, micros] of samples) {
    const [atomic = 0, keyByKey = 0] = micros.map(median);
    console.log(
      `${name}: ${atomic.toFixed(0)} µs a key, ${keyByKey.toFixed(0)} key by key; ratio ${(atomic / keyByKey).toFixed(1)}`,
    );
  }
} finally {
  for (const client of ports.flat()) client.disconnect();
  await system.stop();
}
