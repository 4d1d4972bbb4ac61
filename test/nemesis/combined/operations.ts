/** Defines the administrative operations of a combined run. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Prng } from '../../../src/base/prng.js';
import { freePorts } from '../../../src/bench/cluster/free-ports.js';
import { NodeProcess } from '../../../src/bench/cluster/node-process.js';
import type { SpawnedCluster } from '../../../src/bench/cluster/spawned-cluster.js';
import type { Code } from '../../../src/core/cluster/code-layout.js';
import { hasRejoined } from '../../../src/core/cluster/redundancy.js';
import { lastReply, scalarsOf } from '../../support/redis-replies.js';
import { RedisSocket } from '../../support/redis-socket.js';
import { until } from '../../support/until.js';
import type { Nemesis } from '../nemesis.js';
import type { RetainedValues } from '../retained-values.js';
import { type OnRefusal, type Operation, reshape, type Routine } from '../routine.js';
import { VerdictError } from '../verdict.js';
import type { Memory } from './memory.js';

const REST_MS = 10_000;
const BACKUP_FILE = 'backup.rdb';

export interface OperationDeps {
  readonly cluster: SpawnedCluster;
  readonly nemesis: Nemesis;
  readonly memory: Memory;
  readonly retained: RetainedValues;
  readonly prng: Prng;
  readonly folder: string;
}

/** Membership changes and reshapes take turns, because a live node cannot be removed during a reshape. */
export function topologyCycle(deps: OperationDeps, reshapeTo: Code | undefined): Operation[] {
  const { cluster, memory } = deps;
  const { code } = cluster.shape;
  const onRefusal: OnRefusal = (output, routine) => memory.maybeRaise(output, routine).then(() => false);
  const codes = code === undefined || reshapeTo === undefined ? [] : [reshapeTo, code];
  const membership = { kind: 'membership', perform: (routine: Routine) => removeAndAdd(deps, routine) };
  return [membership, ...codes.map((to) => reshape(to, onRefusal))].map(({ kind, perform }) => ({
    kind,
    restMs: 2 * REST_MS,
    perform: (routine) => perform(routine).then(() => memory.restoreLimit(routine)),
  }));
}

export function maintenanceCycle(deps: OperationDeps): Operation[] {
  const backup: Operation = { kind: 'backup', restMs: 2 * REST_MS, perform: (routine) => backUp(deps, routine) };
  const compression = (value: string): Operation => ({
    kind: 'setting',
    restMs: REST_MS,
    perform: (routine) => routine.dcache(['cluster', 'config', 'compression', value]),
  });
  return [compression('on'), backup, backup, compression('off')];
}

/** Removes a live node from the cluster, and adds it again with an empty data directory. */
async function removeAndAdd({ cluster, nemesis, memory, prng }: OperationDeps, routine: Routine): Promise<void> {
  await memory.prepareRemoval(routine);
  let node = '';
  await routine.until(() => nemesis.tryReserve((node = prng.pick(cluster.nodeIds))));
  const others = (): ReturnType<SpawnedCluster['report']> => cluster.report(new Set([node]));
  const episode = nemesis.timeline.begin('membership', `remove and add ${node}`, [node], performance.now());
  await routine.dcache(['cluster', 'remove', node], async (output) => {
    await memory.maybeRaise(output, routine);
    return (await others())?.nodes.every(({ nodeId }) => nodeId !== node) === true;
  });
  await nemesis.whileDown([node], 0, async () => {
    await cluster.processOf(node).kill();
    rmSync(cluster.dataDirOf(node), { recursive: true });
    await routine.dcache(['cluster', 'add', node]);
  });
  await routine.until(async () => {
    const report = await others();
    return report?.nodes.some((row) => row.nodeId === node && hasRejoined(report, row)) === true;
  });
  episode.healedAtMs = performance.now();
  nemesis.release();
}

/** Takes a backup, and checks in Redis that it has the preloaded keys and no part of a transaction. */
async function backUp({ folder, retained }: OperationDeps, routine: Routine): Promise<void> {
  await routine.dcache(['backup', join(folder, BACKUP_FILE)]);
  const [port] = await freePorts(1);
  const flags = [
    '--bind',
    '127.0.0.1',
    '--port',
    `${port}`,
    '--dir',
    folder,
    '--dbfilename',
    BACKUP_FILE,
    '--save',
    '',
  ];
  const logFile = join(folder, 'redis.log');
  rmSync(logFile, { force: true });
  const redis = new NodeProcess('redis-server', ['redis-server', ...flags], logFile);
  let socket: RedisSocket | undefined;
  try {
    await until('Redis has loaded the backup', () => !redis.running || redis.tail().includes('Ready to accept'));
    if (!redis.running)
      throw new VerdictError('defect', `redis-server ${await redis.exited} with ${BACKUP_FILE}:\n${redis.tail()}`);
    socket = await RedisSocket.open(`127.0.0.1:${port}`);
    const kept = scalarsOf(await lastReply(socket, 'KEYS kept*')).length;
    if (kept !== retained.size)
      throw new VerdictError('violation', `${BACKUP_FILE} has ${kept} of ${retained.size} preloaded keys`);
    for (const key of scalarsOf(await lastReply(socket, 'KEYS cross-slot:*'))) {
      const keys = ['a', 'b', 'c', 'd'].map((last) => `${String(key).slice(0, -1)}${last}`);
      const values = scalarsOf(await lastReply(socket, ['MGET', ...keys]));
      if (new Set(values).size > 1)
        throw new VerdictError('violation', `${BACKUP_FILE} splits a transaction: ${keys.join()} are ${values.join()}`);
    }
  } finally {
    socket?.close();
    await redis.kill();
  }
}
