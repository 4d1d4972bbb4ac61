/** Tests that a Redis client which does not read its replies harms only itself (I68 h and i, I120 d). */
import { randomBytes } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../support/process-cluster.js';
import { RedisSocket, request } from '../support/redis-socket.js';
import { MAX_WAIT_MS } from '../support/until.js';

const MIB = 1024 ** 2;
/** It exceeds the kernel's buffers. */
const VALUE = randomBytes(6 * MIB);
const READS = 5;
const NODES = ['n1', 'n2', 'n3'];
const POLL = { timeout: MAX_WAIT_MS, interval: 10 };

describe.each(['ecc', 'raft'] as const)('in %s mode', (mode) => {
  let cluster: ProcessCluster;
  beforeAll(async () => void (cluster = await ProcessCluster.start({ mode, nodes: 3 })));
  afterAll(() => cluster.stop());

  async function connect(node = 'n1'): Promise<RedisSocket> {
    const socket = await RedisSocket.open(cluster.planOf(node).redis);
    onTestFinished(() => socket.close());
    return socket;
  }

  /** Sends the reads and then a write of their key, and resolves once replies wait for the client. */
  async function stall(node: string, read: readonly string[], write: readonly string[]) {
    const [reader, admin] = [await connect(node), await connect(node)];
    const id = (await reader.ask('CLIENT', 'ID')).slice(1, -2);
    const heldBytes = async (): Promise<number> =>
      Number(/omem=(\d+)/.exec(await admin.ask('CLIENT', 'LIST', 'ID', id))?.[1]);
    reader.socket.pause();
    reader.send(Buffer.concat([...Array<Buffer>(READS).fill(request(...read)), request(...write)]));
    await expect.poll(heldBytes, POLL).toBeGreaterThan(MIB);
    return { reader, admin, id, heldBytes };
  }

  test.each([
    ['n1', 'GET k'],
    ['n2', 'GET k'],
    ['n3', 'MGET k none'],
    ['n1', 'GETRANGE k 0 -1'],
    ['n2', 'DUMP k'],
  ])('at %s, a pipeline of %s holds one reply, and the write behind it obeys a pause', async (node, read) => {
    await (await connect()).ask('SET', 'k', VALUE);
    const { reader, admin, heldBytes } = await stall(node, read.split(' '), ['DEL', 'k']);
    expect(await admin.ask('CLIENT', 'PAUSE', '600000', 'WRITE')).toBe('+OK\r\n');
    expect(await heldBytes()).toBeLessThan(2 * VALUE.length + MIB);
    reader.socket.resume();
    const lengths = [(await reader.reply()).length];
    expect(await admin.ask('EXISTS', 'k')).toBe(':1\r\n');
    await admin.ask('CLIENT', 'UNPAUSE');
    while (lengths.length < READS) lengths.push((await reader.reply()).length);
    expect(Math.min(...lengths)).toBeGreaterThan(VALUE.length);
    expect(await reader.reply()).toBe(':1\r\n');
  });

  test.each([false, true])('CLIENT KILL ends a stalled reader, and no write follows (paused: %s)', async (isPaused) => {
    const other = await connect();
    for (const node of NODES) await other.ask('SET', node, VALUE);
    const stalled = await Promise.all(NODES.map((node) => stall(node, ['MGET', node, 'none'], ['DEL', node])));
    if (isPaused) await other.ask('CLIENT', 'PAUSE', '600000', 'WRITE');
    const kills = stalled.map(({ admin, id }) => admin.ask('CLIENT', 'KILL', 'ID', id));
    expect(await Promise.all(kills)).toEqual(NODES.map(() => ':1\r\n'));
    await other.ask('CLIENT', 'UNPAUSE');
    for (const { admin, id } of stalled)
      await expect.poll(() => admin.ask('CLIENT', 'LIST', 'ID', id), POLL).toMatch(/^\$0/);
    expect(await other.ask('EXISTS', ...NODES)).toBe(isPaused ? ':3\r\n' : ':0\r\n');
  });
});
