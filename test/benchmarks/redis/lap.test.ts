import { createServer, type AddressInfo, type Socket } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { runLap, type Lap, type LapResult } from './lap.js';
import { RequestBatch, type RequestShape } from './request-batch.js';

const DEPTH = 3;
const GETS: RequestShape = { operation: 'get', valueBytes: 2, replicas: 0 };
const SETS: RequestShape = { operation: 'set', valueBytes: 2, replicas: 0 };

const closing: (() => void)[] = [];
afterEach(() => {
  for (const close of closing.splice(0)) close();
});

/** A system that gives every batch the same answer. */
async function systemThatReplies(answer: string, shape: RequestShape): Promise<{ port: number; sockets: Socket[] }> {
  const batchBytes = new RequestBatch(shape, DEPTH).bytes.length;
  const sockets: Socket[] = [];
  const server = createServer((socket) => {
    sockets.push(socket);
    let received = 0;
    socket.on('data', ({ length }) => {
      received += length;
      for (; received >= batchBytes; received -= batchBytes) socket.write(answer);
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  closing.push(() => server.close());
  return { port: (server.address() as AddressInfo).port, sockets };
}

/** Requests each of six keys once, three at a time. */
function lapOn(ports: readonly number[], shape: RequestShape, connections = 1): Promise<LapResult> {
  const endpoints = ports.map((port) => ({ host: '127.0.0.1', port }));
  const lap: Lap = { endpoints, pids: [], shape, connections, depth: DEPTH, keys: 6, random: undefined };
  return runLap(lap);
}

async function outcomeOf(
  answer: string,
  shape: RequestShape,
): Promise<Pick<LapResult, 'answered' | 'failed' | 'failure'>> {
  const { answered, failed, failure } = await lapOn([(await systemThatReplies(answer, shape)).port], shape);
  return { answered, failed, failure };
}

describe('a lap', () => {
  it('counts an error, a missing value and a value of another length as failures', async () => {
    expect(await outcomeOf('+OK\r\n+OK\r\n+OK\r\n', SETS)).toEqual({ answered: 6, failed: 0, failure: '' });
    expect(await outcomeOf('+OK\r\n-OOM full\r\n+OK\r\n', SETS)).toEqual({
      answered: 4,
      failed: 2,
      failure: 'OOM full',
    });
    const missing = { answered: 4, failed: 2, failure: 'the key is not there' };
    expect(await outcomeOf('$2\r\nab\r\n$2\r\n\r\n\r\n$-1\r\n', GETS)).toEqual(missing);
    expect(await outcomeOf('$2\r\nab\r\n$1\r\na\r\n$1\r\nb\r\n', GETS)).toMatchObject({ answered: 2, failed: 4 });
  });

  it('counts a set once, and only when its replicas have it', async () => {
    const waiting = { ...SETS, replicas: 1 };
    expect(await outcomeOf('+OK\r\n:1\r\n+OK\r\n:2\r\n+OK\r\n:1\r\n', waiting)).toMatchObject({
      answered: 6,
      failed: 0,
    });
    const unreplicated = { answered: 2, failed: 4, failure: '0 replicas have the value' };
    expect(await outcomeOf('+OK\r\n:1\r\n-ERR no\r\n:1\r\n+OK\r\n:0\r\n', waiting)).toEqual(unreplicated);
  });

  it('fails when a connection is closed, and when there are more replies than requests', async () => {
    const { port, sockets } = await systemThatReplies('', SETS);
    const lap = lapOn([port], SETS);
    const closed = expect(lap).rejects.toThrow(`127.0.0.1:${port} has closed the connection`);
    await expect.poll(() => sockets.length).toBe(1);
    sockets[0]?.destroy();
    await closed;
    await expect(outcomeOf('+OK\r\n'.repeat(4), SETS)).rejects.toThrow('unsolicited');
  });

  it('spreads its connections over the endpoints of a system', async () => {
    const systems = await Promise.all([1, 2, 3].map(() => systemThatReplies('+OK\r\n+OK\r\n+OK\r\n', SETS)));
    await lapOn(
      systems.map(({ port }) => port),
      SETS,
      6,
    );
    expect(systems.map(({ sockets }) => sockets.length)).toEqual([2, 2, 2]);
  });
});
