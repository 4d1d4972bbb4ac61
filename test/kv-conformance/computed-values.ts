/** Tests keys that are written while another client computes a value for them (getOrSet). */
import { expect, onTestFinished, test } from 'vitest';
import { LIMITS } from '../../src/base/limits.js';
import { DcacheClient } from '../../src/client/client.js';
import { beginComputation } from '../support/computations.js';
import { asLibrary, freshKey, type KvContext } from './context.js';
import type { KvClient } from './kv-client.js';

export function computedValues({ client, endpoints, library, singleNodeClients }: KvContext): void {
  /** Returns clients of different nodes. */
  const stranger = (number: number): KvClient => {
    const all = singleNodeClients();
    const one = all[number % all.length];
    if (one === undefined) throw new Error('no node is up');
    return one;
  };

  /**
   * Runs `duringCompute` between the miss and the end of the computation, and returns the result of getOrSet and the cached
   * value.
   */
  async function computed(key: string, value: string, duringCompute: () => Promise<unknown>): Promise<unknown[]> {
    const given = await library().getOrSet(key, async () => {
      await duringCompute();
      return value;
    });
    return [given, await client().get(key)];
  }

  const invalidations: [string, (other: KvClient, key: string) => Promise<unknown>][] = [
    ['deleted', (other, key) => other.delete(key)],
    ['set and deleted', (other, key) => other.set(key, 'new').then(() => other.delete(key))],
    ['flushed by its prefix', (other, key) => asLibrary(other).flush({ prefix: key.slice(0, -1) })],
    ['set, and its time is over', (other, key) => other.set(key, 'new').then(() => other.expireAt(key, 1))],
  ];
  test.each(invalidations)(
    'a key that another client has %s is not overwritten with the stale value',
    async (_, write) => {
      for (const number of [0, 1, 2]) {
        const key = freshKey();
        const given = await computed(key, 'old', () => write(stranger(number), key));
        expect(given).toEqual(['old', undefined]);
        // From then on it is computed and stored like any other value.
        expect(await computed(key, 'newer', () => Promise.resolve())).toEqual(['newer', 'newer']);
      }
    },
  );

  test('the same holds for large values', async () => {
    const [key, large] = [freshKey(), 'x'.repeat(LIMITS.largeValueBytes + 1)];
    expect(await computed(key, large, () => stranger(1).delete(key))).toEqual([large, undefined]);
    expect(await computed(key, large, () => Promise.resolve())).toEqual([large, large]);
  });

  test('and after a flush', async () => {
    const key = freshKey();
    expect(await computed(key, 'old', () => stranger(1).flush())).toEqual(['old', undefined]);
  });

  test('a rejected result does not keep a later computation from being stored', async () => {
    const key = freshKey();
    const stale = await beginComputation(library(), key);
    await stranger(1).delete(key);
    const other = new DcacheClient({ endpoints: endpoints() });
    onTestFinished(() => other.close());
    const fresh = await beginComputation(other, key);
    expect([await stale('old'), await fresh('new'), await client().get(key)]).toEqual(['old', 'new', 'new']);
  });

  test('renewing the TTL of the missing key has no effect', async () => {
    const key = freshKey();
    const renew = (): Promise<unknown> => Promise.all([stranger(1).expire(key, 60_000), library().persist(key)]);
    expect(await computed(key, 'made', renew)).toEqual(['made', 'made']);
  });

  test('both clients get the value that the other client has set', async () => {
    const key = freshKey();
    expect(await computed(key, 'old', () => stranger(1).set(key, 'new'))).toEqual(['new', 'new']);
  });

  test('a flush of another prefix has no effect', async () => {
    const key = freshKey();
    expect(await computed(key, 'made', () => asLibrary(stranger(1)).flush({ prefix: `${key}/` }))).toEqual([
      'made',
      'made',
    ]);
  });

  test('changes to other keys have no effect', async () => {
    const key = freshKey();
    const others = Array.from({ length: 100 }, (_, i) => `${key}/${i}`);
    expect(await computed(key, 'made', () => stranger(1).mdel(others))).toEqual(['made', 'made']);
  });
}
