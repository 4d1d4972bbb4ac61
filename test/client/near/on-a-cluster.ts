/** Defines tests of clients with a near cache, to run against an existing cluster. */
import { afterEach, expect, test, vi } from 'vitest';
import { bufferCodec, DcacheClient, type DcacheClientOptions } from '../../../src/index.js';
import type { Mode } from '../../../src/base/ids.js';
import type { ProcessCluster } from '../../support/process-cluster.js';

export function testNearCache(cluster: () => ProcessCluster, mode: Mode): void {
  const open: { close(): Promise<void> }[] = [];
  afterEach(() => Promise.all(open.splice(0).map((client) => client.close())));

  function connect<V = string>(options: DcacheClientOptions<V> = {}): DcacheClient<V> {
    const client = new DcacheClient({ endpoints: cluster().endpoints, ...options });
    open.push(client);
    return client;
  }

  /**
   * Returns the result of `read` once it needs no request. In raft mode it always needs one, so this returns at once.
   */
  async function near<V, Answer>(client: DcacheClient<V>, read: () => Promise<Answer>): Promise<Answer> {
    const { answer } = await cluster().until('the read is served from the near cache', async () => {
      await read();
      const before = client.nearStatistics()?.hits;
      const found = { answer: await read() };
      return (client.nearStatistics()?.hits !== before) === (mode === 'ecc') && found;
    });
    return answer;
  }

  test("another client's change to a key is visible as soon as it is acknowledged", async () => {
    const [reader, writer] = [connect({ nearCache: '1mb' }), connect()];
    const changes = [
      [() => writer.set('näh', 'größer'), 'größer'],
      [() => writer.transaction().append('näh', '!').execute(), 'größer!'],
      [() => writer.expireAt('näh', 1), undefined],
      [() => writer.increment('näh'), '1'],
      [() => writer.flush(), undefined],
    ] as const;
    for (const [change, value] of changes) {
      await change();
      expect(await reader.get('näh')).toBe(value);
      expect(await near(reader, () => reader.mget(['näh', Buffer.from('näh')]))).toEqual([value, value]);
    }
  });

  test('a copy is not served after a suspend, which only the wall clock shows, until its hold is renewed', async () => {
    const client = connect({ nearCache: '1mb' });
    await client.set('asleep', 'a');
    await near(client, () => client.get('asleep'));
    const before = client.nearStatistics()?.hits;
    const wallClock = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 5_000);
    const read = client.get('asleep');
    wallClock.mockRestore();
    expect([await read, client.nearStatistics()?.hits]).toEqual(['a', before]);
    expect(await near(client, () => client.get('asleep'))).toBe('a');
  });

  test('each reader gets its own copy, and calls are rejected as without a near cache', async () => {
    const client = connect({ nearCache: 100_000, codec: bufferCodec });
    const { version } = await client.set('own', Buffer.from('a'));
    (await near(client, () => client.getOrSet('own', () => Buffer.from('made')))).fill(0);
    expect(await near(client, () => client.getWithVersion('own'))).toEqual({ value: Buffer.from('a'), version });
    await expect(client.get('own', { timeoutMs: -1 })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    await expect(client.get('own', { signal: AbortSignal.abort() })).rejects.toMatchObject({ outcome: 'not-done' });
    await client.set('own', Buffer.alloc(200_000));
    expect(await client.get('own')).toHaveLength(200_000);
    await client.close();
    await expect(client.get('own')).rejects.toMatchObject({ code: 'SHUTTING_DOWN' });
    expect(() => connect({ nearCache: 'much' })).toThrow('a size like');
  });

  test('concurrent readers of a changing key see nothing older than an acknowledged write, each in its own buffer', async () => {
    const [reader, writer] = [connect({ nearCache: '1mb', codec: bufferCodec }), connect()];
    let answered = await writer.increment('busy');
    await near(reader, () => reader.get('busy'));
    const read = async (): Promise<void> => {
      while (answered < 200) {
        const minimum = answered;
        const value = await reader.get('busy');
        if (!(Number(value) >= minimum)) expect.unreachable(`${String(value)} was read after ${minimum}`);
        value?.fill(0);
      }
    };
    const write = async (): Promise<void> => {
      while (answered < 200) answered = await writer.increment('busy');
    };
    await Promise.all([write(), ...Array.from({ length: 20 }, read)]);
    expect(Number(await reader.get('busy'))).toBe(200);
  });

  test('a loop of reads yields to the event loop', async () => {
    const client = connect({ nearCache: '1mb' });
    await near(client, () => client.get('hot'));
    const iteration = { hasRun: false };
    setImmediate(() => (iteration.hasRun = true));
    let reads = 0;
    for (; !iteration.hasRun; reads++) await client.get('hot');
    // This is more than any machine serves in a millisecond, and less than it serves within one lease.
    expect(reads).toBeLessThan(100_000);
  });
}
