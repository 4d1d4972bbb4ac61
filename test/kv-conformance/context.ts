/**
 * The context that the suite's tests share: the cluster under test, a client of each kind, and separate keys for each
 * test.
 */
import { randomBytes } from 'node:crypto';
import { DcacheClient, type DcacheError } from '../../src/index.js';
import { LIMITS } from '../../src/base/limits.js';
import { needs, type Requirement } from '../support/requirements.js';
import { MAX_WAIT_MS } from '../support/until.js';
import type { KvClient } from './kv-client.js';
import type { NodeAddresses } from './protocols.js';
import { RedisKvClient } from './redis-kv-client.js';

/** A running cluster, whatever its mode and size. */
export interface ClusterUnderTest {
  readonly nodes: readonly NodeAddresses[];
  /** Kills one more node, and resolves with the remaining ones as soon as they serve without it. */
  loseNode(): Promise<readonly NodeAddresses[]>;
  stop(): Promise<void>;
}

/** The sizes that the suite uses. */
export interface SuiteSizes {
  /** Size of the largest value. */
  readonly largeValueBytes: number;
  /** Keys of the largest mset. */
  readonly manyKeys: number;
}

/** Values up to the limit, and more keys than a node works on at a time. */
export const ALL: SuiteSizes = { largeValueBytes: LIMITS.maxValueBytes, manyKeys: LIMITS.maxRequestsInFlight + 100 };
/** Smaller sizes that reach the same code paths: values of several pieces, and msets of several batches. */
export const REDUCED_SIZES: SuiteSizes = { largeValueBytes: 3 * LIMITS.largeValueBytes, manyKeys: 1_500 };

export interface KvContext extends SuiteSizes {
  /** gRPC addresses of the nodes that are up. */
  readonly endpoints: () => readonly string[];
  /** A client with the string codec. */
  readonly client: () => KvClient;
  readonly bytes: () => KvClient<Buffer>;
  /**
   * Returns `client` for features that only the client library has. It throws for other protocols, for which
   * protocols.ts skips such tests.
   */
  readonly library: () => DcacheClient;
  /** Returns `client` for features that only Redis clients have. */
  readonly redis: () => RedisKvClient<string>;
  /** New clients, one for each node that is up, that know this node only. */
  readonly singleNodeClients: () => readonly KvClient[];
}

/** A key that no other test uses, so that tests need not clean up. */
export function freshKey(name = 'key'): string {
  return `${name}:${randomBytes(6).toString('hex')}`;
}

/** The DcacheError that `work` rejects with; fails when it resolves. */
export async function failure(work: Promise<unknown>): Promise<DcacheError> {
  try {
    await work;
  } catch (error) {
    return error as DcacheError;
  }
  throw new Error('expected a rejection');
}

/** Calls `ask` until its answer satisfies `isDone`. */
export async function eventually<T>(ask: () => Promise<T>, isDone: (answer: T) => boolean): Promise<T> {
  const deadline = performance.now() + MAX_WAIT_MS;
  for (;;) {
    const answer = await ask();
    if (isDone(answer)) return answer;
    if (performance.now() > deadline) throw new Error(`waited in vain: still ${JSON.stringify(answer)}`);
  }
}

export async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}

export function asLibrary(client: KvClient): DcacheClient {
  if (client instanceof DcacheClient) return client as DcacheClient;
  throw new Error('only the client library can say this: protocols.ts should leave the test out');
}

export function asRedis(client: KvClient): RedisKvClient<string> {
  if (client instanceof RedisKvClient) return client as RedisKvClient<string>;
  throw new Error("only Redis' clients can say this: protocols.ts should leave the test out");
}

/** Values of the maximum size are slow, so only the suites with `upToLimits` use them. */
export const needsFullSize = (largeValueBytes: number): Requirement =>
  needs(
    'values of the maximum size, which only one cluster of each mode gets',
    largeValueBytes >= LIMITS.maxValueBytes,
  );
