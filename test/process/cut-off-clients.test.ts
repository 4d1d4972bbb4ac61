/** Tests that nothing is written or popped for a client after it has gone, or after the reply that cuts it off. */
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { ProcessCluster } from '../support/process-cluster.js';
import { RedisSocket, request } from '../support/redis-socket.js';
import { NEEDS_LINUX } from '../support/requirements.js';
import { MAX_WAIT_MS } from '../support/until.js';

const SLOW_WRITE = "for i = 1, 50000 do end return redis.call('incr', KEYS[1])";
const POLL = { timeout: MAX_WAIT_MS, interval: 10 };
const repeated = (count: number, ...words: string[]): Buffer =>
  Buffer.concat(Array<Buffer>(count).fill(request(...words)));

describe.each(['ecc', 'raft'] as const)('in %s mode', (mode) => {
  let cluster: ProcessCluster;
  beforeAll(async () => void (cluster = await ProcessCluster.start({ mode, nodes: 3 })));
  afterAll(() => cluster.stop());

  async function connect(node = 'n1'): Promise<readonly [RedisSocket, id: string]> {
    const socket = await RedisSocket.open(cluster.planOf(node).redis);
    onTestFinished(() => socket.close());
    return [socket, (await socket.ask('CLIENT', 'ID')).slice(1, -2)];
  }

  const untilListed = (observer: RedisSocket, id: string, pattern: RegExp): Promise<void> =>
    expect.poll(() => observer.ask('CLIENT', 'LIST', 'ID', id), POLL).toMatch(pattern);

  test('the end of a blocked client is noticed behind megabytes of input', async () => {
    const [[worker, id], [other]] = [await connect(), await connect()];
    worker.send(request('BRPOP', 'behind', '0'));
    await untilListed(other, id, /flags=b/);
    worker.socket.end(repeated(3_000, 'SET', 'unused', 'x'.repeat(1_000)));
    await untilListed(other, id, /^\$0/);
    await other.ask('LPUSH', 'behind', 'job');
    expect(await other.ask('LLEN', 'behind')).toBe(':1\r\n');
  });

  test('no pop starts behind the backlog of a client that has gone', async () => {
    const [[worker, id], [other]] = [await connect(), await connect()];
    await other.ask('LPUSH', 'late', 'job');
    worker.socket.end(Buffer.concat([repeated(200, 'EVAL', SLOW_WRITE, '1', 'done'), request('BRPOP', 'late', '0')]));
    await untilListed(other, id, /^\$0/);
    expect([await other.ask('LLEN', 'late'), await other.ask('INCR', 'done')]).toEqual([':1\r\n', ':201\r\n']);
  });

  test('no write follows the reply to CLIENT KILL', async () => {
    const [[writer, id], [admin]] = [await connect(), await connect()];
    writer.send(Buffer.concat([request('PING'), repeated(100, 'EVAL', SLOW_WRITE, '1', 'killed')]));
    await writer.reply();
    expect(await admin.ask('CLIENT', 'KILL', 'ID', id)).toBe(':1\r\n');
    await admin.ask('DEL', 'killed');
    await untilListed(admin, id, /^\$0/);
    expect(await admin.ask('EXISTS', 'killed')).toBe(':0\r\n');
  });

  test('no write at another node follows the reply to CLIENT PAUSE', async () => {
    const [[writer, id], [neighbour], [admin]] = [await connect(), await connect(), await connect('n2')];
    writer.send(Buffer.concat([request('PING'), repeated(300, 'EVAL', SLOW_WRITE, '1', 'paused')]));
    await writer.reply();
    await admin.ask('CLIENT', 'PAUSE', '600000', 'WRITE');
    const atReply = await admin.ask('GET', 'paused');
    await neighbour.ask('CLIENT', 'KILL', 'ID', id);
    const atEnd = await admin.ask('GET', 'paused');
    await admin.ask('CLIENT', 'UNPAUSE');
    expect(atEnd).toBe(atReply);
  });

  test('a transaction that pauses all clients does not wait for itself', async () => {
    const [admin] = await connect();
    await admin.ask('MULTI');
    await admin.ask('CLIENT', 'PAUSE', '1', 'WRITE');
    expect(await admin.ask('EXEC')).toBe('*1\r\n+OK\r\n');
  });

  test('tcp-keepalive sets the timer of new connections', NEEDS_LINUX, async () => {
    const timerSeconds = async (): Promise<number> => {
      const [{ socket }] = await connect();
      const [server, client] = [socket.remotePort, socket.localPort].map((port = 0) =>
        port.toString(16).padStart(4, '0'),
      );
      const row = new RegExp(`:${server} \\w+:${client} 01 \\S+ 02:(\\w+)`, 'i');
      const ticks = (): string | undefined => row.exec(readFileSync('/proc/net/tcp', 'latin1'))?.[1];
      await expect.poll(ticks, POLL).toBeDefined();
      return parseInt(ticks() ?? '', 16) / 100;
    };
    expect(await timerSeconds()).toBeCloseTo(300, -2);
    const [admin] = await connect('n2');
    expect(await admin.ask('CONFIG', 'SET', 'tcp-keepalive', '900')).toBe('+OK\r\n');
    expect(await timerSeconds()).toBeCloseTo(900, -2);
  });
});
