/** Starts clusters that run every command as a staged batch, and writes to their keys concurrently. */
import { expect } from 'vitest';
import { STAGE_EVERYTHING_VARIABLE } from '../../src/node/config/stage-everything.js';
import { type ClusterShape, ProcessCluster } from '../support/process-cluster.js';
import { lastReply } from '../support/redis-replies.js';
import type { RedisSocket } from '../support/redis-socket.js';

export interface StagingCluster {
  readonly cluster: ProcessCluster;
  /** The Redis ports that stage every command. */
  readonly staging: readonly string[];
  /** A Redis port whose small commands take their usual routes. */
  readonly ordinary: string;
}

export async function startStaging(shape: ClusterShape): Promise<StagingCluster> {
  const cluster = new ProcessCluster(shape);
  cluster.environmentOf = (id) => ({ [STAGE_EVERYTHING_VARIABLE]: id === 'n1' ? 'steps' : '1' });
  try {
    await cluster.startAll();
  } catch (error) {
    await cluster.stop();
    throw error;
  }
  const [ordinary = '', ...staging] = cluster.founders.map((id) => cluster.planOf(id).redis);
  return { cluster, staging, ordinary };
}

/** Contends for the key like any write, but never meets its condition, so neither WATCH nor events reveal it. */
export function noOpWrite(key: string): readonly string[] {
  return ['PEXPIREAT', key, '1', 'GT'];
}

const REWRITE = `local dump, at = redis.call('DUMP', KEYS[1]), redis.call('PEXPIRETIME', KEYS[1])
  if dump then redis.call('RESTORE', KEYS[1], math.max(at, 0), dump, 'REPLACE', 'ABSTTL') end return 0`;

/** Replaces a value with itself, which erases or corrupts the writes of a batch from which it is not isolated. */
export function rewrite(key: string): readonly string[] {
  return ['EVAL', REWRITE, '1', key];
}

/** Repeats the writes, each of which must reply 0, until `work` has ended. */
export async function withConcurrentWriter<Result>(
  writer: RedisSocket,
  writes: readonly (readonly string[])[],
  work: Promise<Result>,
): Promise<Result> {
  let isRunning = true;
  const repeat = async (): Promise<void> => {
    for (let i = 0; ; i++) {
      const write = writes[i % writes.length];
      if (write === undefined || !isRunning) return;
      expect(await lastReply(writer, write)).toBe(0);
    }
  };
  const [result] = await Promise.all([work.finally(() => (isRunning = false)), repeat()]);
  return result;
}
