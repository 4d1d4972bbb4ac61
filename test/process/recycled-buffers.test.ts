/** Checks I120 on nodes in this process, whose pools overwrite every buffer that is released. */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { BufferPool } from '../../src/base/buffer-pool.js';
import { freePorts } from '../../src/bench/cluster/free-ports.js';
import { SlabPool } from '../../src/core/store/segments/slab-pool.js';
import { bufferCodec, DcacheClient } from '../../src/index.js';
import { type StartedNode, startNode } from '../../src/node/start-node.js';
import { TestCa } from '../support/certificates.js';
import { POISON } from '../support/poisoning-buffer-pool.js';
import { RedisSocket, request } from '../support/redis-socket.js';
import { until } from '../support/until.js';
import { waitFor } from '../support/wait-for.js';

const KIB = 1024;
const SIZES = [100, 5 * KIB, 20 * KIB, 70 * KIB, 300 * KIB, 1_200 * KIB];
const NOISE = randomBytes(2_048 * KIB);
/** A loaded machine must not cause a failover. */
const PATIENT = { hangMs: 120_000, leaseMs: 20_000, heartbeatTimeoutMs: 30_000, linkTimeoutMs: 60_000 };

let offset = 0;
const newValue = (bytes: number): Buffer => NOISE.subarray(++offset, offset + bytes);
const bulk = (value: Buffer): string => `$${value.length}\r\n${value.toString('latin1')}\r\n`;

let poisoned = 0;
const recycle = Reflect.get(BufferPool.prototype, 'recycle') as (this: BufferPool, buffer: ArrayBuffer) => void;
beforeAll(() => {
  Reflect.set(BufferPool.prototype, 'recycle', function (this: BufferPool, buffer: ArrayBuffer) {
    poisoned++;
    new Uint8Array(buffer).fill(POISON);
    recycle.call(this, buffer);
  });
  return () => Reflect.set(BufferPool.prototype, 'recycle', recycle);
});

/** Writes and reads values of all sizes in one pipeline, and returns them. */
async function roundTrip(client: RedisSocket, prefix: string): Promise<Buffer[]> {
  const values = SIZES.map(newValue);
  for (const [i, value] of values.entries()) client.send(request('SET', prefix + i, value));
  for (const i of values.keys()) client.send(request('GET', prefix + i));
  for (const _ of values) expect(await client.reply()).toBe('+OK\r\n');
  for (const value of values) expect((await client.reply()) === bulk(value), `${value.length} bytes`).toBe(true);
  return values;
}

describe.each(['ecc', 'raft'] as const)('in %s mode', (mode) => {
  let ca: TestCa;
  let nodes: StartedNode[];
  let addresses: string[];
  const clients: RedisSocket[] = [];

  async function connect(node: number, usesTls = false): Promise<RedisSocket> {
    const client = await RedisSocket.open(addresses[node]!, usesTls ? ca.caText : undefined);
    clients.push(client);
    return client;
  }

  beforeAll(async () => {
    ca = await TestCa.make();
    const files = await ca.files('node');
    addresses = (await freePorts(12)).map((port) => `127.0.0.1:${port}`);
    const ids = ['n1', 'n2', 'n3'];
    const listener = {
      onView: () => undefined,
      onObstacle: () => undefined,
      onFailure: (error: Error) => expect.fail(error.message),
    };
    const start = (id: string, i: number): Promise<StartedNode> =>
      startNode(
        {
          id,
          mode,
          dataDir: join(ca.folder, id),
          peers: ids.map((peer, j) => `${peer}=${addresses[6 + j]}`),
          redisListen: addresses[i]!,
          listen: addresses[3 + i]!,
          controlListen: addresses[6 + i]!,
          ...(mode === 'ecc' && { dataListen: addresses[9 + i]!, ...PATIENT }),
          redisClusterListen: 'off',
          httpListen: 'off',
          sentinelListen: 'off',
          logLevel: 'error',
          tlsCert: files.cert,
          tlsKey: files.key,
          tlsCa: files.ca,
          tlsMode: 'prefer',
        },
        listener,
        'dcache',
      );
    nodes = await Promise.all(ids.map(start));
    for (const i of ids.keys()) {
      const client = await connect(i);
      await until('the node serves', async () => (await client.ask('SET', 'ready', '1')) === '+OK\r\n');
    }
  });

  afterAll(async () => {
    for (const client of clients) client.close();
    await Promise.all(nodes.map(({ node }) => node.stop(true)));
    ca.remove();
  });

  test.each([
    ['plain', false],
    ['TLS', true],
  ])('a slow %s client gets its own bytes while others write, read and disconnect', async (_, usesTls) => {
    const [pins, unpins] = [vi.spyOn(SlabPool.prototype, 'pin'), vi.spyOn(SlabPool.prototype, 'unpin')];
    const before = poisoned;
    const slow = await connect(0, usesTls);
    const values = await roundTrip(slow, 'slow');
    // The replies exceed the kernel's buffers.
    const reads = Array.from({ length: 6 }, () => [...values.keys()]).flat();
    const leaving = await connect(1, usesTls);
    for (const client of [slow, leaving]) {
      client.socket.pause();
      for (const i of reads) client.send(request('GET', `slow${i}`));
    }
    const partial = await connect(2, usesTls);
    partial.send(request('SET', 'slow4', newValue(300 * KIB)).subarray(0, 200 * KIB));
    await Promise.all([0, 1, 2].map(async (node) => roundTrip(await connect(node, usesTls), `busy${node}`)));
    leaving.close();
    partial.close();
    await roundTrip(await connect(1), 'later');
    slow.socket.resume();
    for (const i of reads) expect((await slow.reply()) === bulk(values[i]!), `${SIZES[i]} bytes`).toBe(true);
    expect(poisoned).toBeGreaterThan(before);
    expect(pins).toHaveBeenCalled();
    await waitFor('no segment is pinned', () => unpins.mock.calls.length >= pins.mock.calls.length);
    vi.restoreAllMocks();
  });

  test('a client that does not read a value which has grown by appends pins none of its segments', async () => {
    const writer = await connect(0);
    const pages = Array.from({ length: 80 }, () => newValue(16 * KIB));
    // The values in between stay live, or cleaning could pack the pages, which may then be sent in place (I120 d).
    for (const [i, page] of pages.entries()) {
      writer.send(
        Buffer.concat([request('APPEND', '{a}log', page), request('SET', `{a}other${i}`, newValue(60 * KIB))]),
      );
      expect([(await writer.reply())[0], await writer.reply()]).toEqual([':', '+OK\r\n']);
    }
    const [pins, unpins] = [vi.spyOn(SlabPool.prototype, 'pin'), vi.spyOn(SlabPool.prototype, 'unpin')];
    const readers = await Promise.all([0, 1, 2].map((node) => connect(node)));
    for (const [node, reader] of readers.entries()) {
      const observer = await connect(node);
      reader.socket.pause();
      for (let i = 0; i < 8; i++) reader.send(request('GET', '{a}log'));
      await until('replies wait', async () => /omem=\d{7}/.test(await observer.ask('CLIENT', 'LIST')));
    }
    await waitFor('no segment is pinned', () => unpins.mock.calls.length >= pins.mock.calls.length);
    vi.restoreAllMocks();
    for (const reader of readers) {
      reader.socket.resume();
      for (let i = 0; i < 8; i++) expect((await reader.reply()) === bulk(Buffer.concat(pages))).toBe(true);
    }
  });

  test('the values that the Node.js client has returned stay unchanged', async () => {
    const client = new DcacheClient({ endpoints: addresses.slice(3, 6), codec: bufferCodec, timeoutMs: 60_000 });
    // Sequential requests make the client open its links.
    for (let i = 0; i < 100; i++) await client.get(`own${i}`);
    const values = [...SIZES, ...SIZES].map(newValue);
    await Promise.all(values.map((value, i) => client.set(`own${i}`, value)));
    const read = await Promise.all(values.map((_, i) => client.get(`own${i}`)));
    await client.close();
    expect(values.map((value, i) => read[i]?.equals(value))).not.toContain(false);
    expect(read.map((value) => value?.length)).toEqual([...SIZES, ...SIZES]);
  });
});
