/** Tests which results of getOrSet are stored across bulk invalidations and the loss of a node (I14). */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { FEATURE_VERSIONS } from '../../src/base/features.js';
import { DcacheClient } from '../../src/client/client.js';
import { versionOriginOf } from '../../src/core/cluster/version-origin.js';
import { beginComputation } from '../support/computations.js';
import { isRedundant, ProcessCluster } from '../support/process-cluster.js';
import { RedisSocket } from '../support/redis-socket.js';
import { runInProcess } from '../support/run-in-process.js';
import { MAX_WAIT_MS } from '../support/until.js';

/** Enough keys to reach every partition. */
const keysOf = (prefix: string): string[] => Array.from({ length: 24 }, (_, i) => `${prefix}${i}`);

describe.each(['ecc', 'raft'] as const)('in %s mode', (mode) => {
  let cluster: ProcessCluster;
  let first: DcacheClient;
  let second: DcacheClient;

  beforeAll(async () => {
    cluster = await ProcessCluster.start({ mode, nodes: 3 });
    if (mode === 'ecc') await cluster.until('it is redundant', async () => isRedundant(await cluster.untilServing()));
    first = new DcacheClient({ endpoints: cluster.endpoints, timeoutMs: MAX_WAIT_MS });
    second = new DcacheClient({ endpoints: cluster.endpoints, timeoutMs: MAX_WAIT_MS });
  });

  afterAll(async () => {
    await Promise.all([first.close(), second.close()]);
    await cluster.stop();
  });

  async function begin(client: DcacheClient, keys: readonly string[]): Promise<(value: string) => Promise<unknown>> {
    const computations = await Promise.all(keys.map((key) => beginComputation(client, key)));
    return (value) => Promise.all(computations.map((finish) => finish(value)));
  }

  async function redis(node: string, ...commands: string[][]): Promise<void> {
    const socket = await RedisSocket.open(cluster.planOf(node).redis);
    for (const command of commands) expect(await socket.ask(...command)).toBe('+OK\r\n');
    socket.close();
  }

  async function clear(node: string, ...prefix: string[]): Promise<void> {
    const env = { DCACHE_ENDPOINTS: cluster.planOf(node).client };
    expect((await runInProcess(['kv', 'clear', ...prefix, '--yes'], { env })).exitCode).toBeLessThan(2);
  }

  test.for<[string, (node: string) => Promise<unknown>]>([
    ['kv clear of an empty cluster', (node) => clear(node)],
    ['kv clear of a prefix without keys', (node) => clear(node, 'a:')],
    ['kv clear of a prefix with keys', (node) => second.set('a:old', '').then(() => clear(node, 'a:'))],
    ['a flush by prefix', () => second.flush({ prefix: 'a' })],
    ['SWAPDB', (node) => redis(node, ['SWAPDB', '1', '0'])],
    ['FLUSHDB', (node) => redis(node, ['FLUSHDB'])],
    ['FLUSHALL', (node) => redis(node, ['SELECT', '2'], ['FLUSHALL'])],
  ])('%s rejects the earlier results, and not the later ones', async ([, invalidate]) => {
    const keys = keysOf('a:');
    for (const node of cluster.founders) {
      const finishStale = await begin(first, keys);
      await invalidate(node);
      const finishFresh = await begin(second, keys);
      await finishStale('stale');
      await finishFresh('fresh');
      expect(await first.mget(keys)).toEqual(keys.map(() => 'fresh'));
      await first.mdel(keys);
    }
  });

  test("the versions of every partition begin after the cluster's origin", async () => {
    const origin = versionOriginOf((await cluster.untilServing()).clusterId, FEATURE_VERSIONS.versionOrigins);
    const versions = await first.mset(keysOf('v:').map((key) => [key, '']));
    expect(versions.filter((version) => version <= origin || version > origin + 1_000_000)).toEqual([]);
  });

  test('invalidations of other keys, and plain scans, reject nothing', async () => {
    const keys = keysOf('b:');
    const finish = await begin(first, keys);
    await clear('n1', 'b:x');
    await redis('n2', ['SWAPDB', '1', '2'], ['SELECT', '3'], ['FLUSHDB']);
    expect(await second.count({ prefix: 'b:' })).toBe(0);
    await finish('made');
    expect(await first.mget(keys)).toEqual(keys.map(() => 'made'));
  });

  test('the computations that begin after a graceful stop are stored, although earlier ones end meanwhile', async () => {
    const keys = keysOf('c:');
    const finishEarlier = await begin(first, keys);
    const stopped = cluster.node(await cluster.leader());
    stopped.signal('SIGTERM');
    await stopped.exited;
    const finishLater = await begin(second, keys);
    await finishEarlier('made');
    await finishLater('made');
    expect(await first.mget(keys)).toEqual(keys.map(() => 'made'));
  });
});
