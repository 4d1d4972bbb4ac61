/**
 * The validity of a history depends on this client: it reports "not done" only if nothing can have happened, and sends
 * no write twice.
 */
import { createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { afterEach, expect, test } from 'vitest';
import { asDcacheError, type Outcome } from '../../src/base/errors.js';
import type { KvInput } from '../checker/kv-model.js';
import { RedisAdapter } from './redis-adapter.js';
import { endOfReply } from './redis-socket.js';
import { beforeTimeout, LONG_TIMEOUT_MS, waitFor } from './wait-for.js';

const DISCONNECTS = 'hangs up';
const SILENT = 'silent';

const open: { close(): unknown }[] = [];
afterEach(async () => {
  for (const each of open.splice(0)) await each.close();
});

/** Starts a port with scripted replies, and resolves with its address. Each request is recorded in `seen`. */
async function port(answer: (request: string) => string, seen: string[] = []): Promise<string> {
  const sockets = new Set<Socket>();
  const server: Server = createServer((socket) => {
    sockets.add(socket);
    let received = Buffer.alloc(0);
    socket.on('error', () => undefined);
    socket.on('data', (bytes) => {
      received = Buffer.concat([received, bytes]);
      for (let end = endOfReply(received, 0); end !== undefined; end = endOfReply(received, 0)) {
        const request = wordsOf(received.toString('latin1', 0, end)).join(' ');
        received = received.subarray(end);
        seen.push(request);
        const reply = answer(request);
        if (reply === DISCONNECTS) socket.destroy();
        else if (reply !== SILENT) socket.write(reply);
      }
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  open.push({
    close: () => {
      for (const socket of sockets) socket.destroy();
      return new Promise((resolve) => server.close(resolve));
    },
  });
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Every other line of a request is a length. */
function wordsOf(request: string): string[] {
  return request.split('\r\n').filter((_, i) => i > 0 && i % 2 === 0);
}

function adapterOf(...addresses: string[]): RedisAdapter {
  const adapter = new RedisAdapter(addresses);
  open.push(adapter);
  return adapter;
}

const APPEND: KvInput = { type: 'append', value: 'b' };

async function outcomeOf(work: Promise<unknown>): Promise<Outcome | 'done'> {
  return work.then(
    () => 'done' as const,
    (error: unknown) => asDcacheError(error).outcome,
  );
}

test.each<[string, string, Outcome]>([
  ['TRYAGAIN', '-TRYAGAIN no leader\r\n', 'not-done'],
  ['CLUSTERDOWN', '-CLUSTERDOWN too few nodes\r\n', 'not-done'],
  ['OOM', "-OOM command not allowed when used memory > 'maxmemory'\r\n", 'not-done'],
  ['an unknown outcome', '-ERR outcome unknown: the answer was lost\r\n', 'unknown'],
  ['a connection that ends', DISCONNECTS, 'unknown'],
  ['no answer in time', SILENT, 'unknown'],
])('%s: the write is sent once, and its outcome is reported', async (_name, reply, outcome) => {
  const seen: string[] = [];
  const adapter = adapterOf(await port(() => reply, seen));
  const timeoutMs = reply === SILENT ? 200 : LONG_TIMEOUT_MS;
  expect(await beforeTimeout('the write fails', outcomeOf(adapter.ask('k', APPEND, { timeoutMs })))).toBe(outcome);
  await waitFor('the write has arrived', () => seen.length > 0);
  expect(seen).toEqual(['APPEND k b']);
});

test('a refused connection has no effect, and the next request goes to the next node', async () => {
  const closed = await port(() => SILENT);
  await open.pop()?.close();
  const adapter = adapterOf(closed, await port(() => ':1\r\n'));
  expect(await outcomeOf(adapter.ask('k', APPEND))).toBe('not-done');
  expect(await adapter.ask('k', APPEND)).toEqual({ type: 'append', length: 1 });
});

test('a redirection is followed, and remembered', async () => {
  const [first, owner] = [[], []] as [string[], string[]];
  const address = await port(() => ':1\r\n', owner);
  const adapter = adapterOf(await port(() => `-MOVED 7629 ${address}\r\n`, first));
  await adapter.ask('k', APPEND);
  await adapter.ask('k', APPEND);
  expect([first.length, owner.length]).toEqual([1, 2]);
});

test.each<[KvInput, string, string, object]>([
  [{ type: 'get' }, 'GET k', '$-1\r\n', { value: null }],
  [{ type: 'inspect' }, 'EXISTS k', ':1\r\n', { found: true }],
  [{ type: 'set', value: 'a' }, 'SET k a GET', '$1\r\nb\r\n', { applied: true, old: 'b' }],
  [
    { type: 'set', value: 'a', condition: { type: 'absent' } },
    'SET k a NX GET',
    '$-1\r\n',
    { applied: true, old: null },
  ],
  [{ type: 'set', value: 'a', condition: { type: 'absent' } }, 'SET k a NX GET', '$1\r\nb\r\n', { applied: false }],
  [{ type: 'set', value: 'a', condition: { type: 'present' } }, 'SET k a XX GET', '$-1\r\n', { applied: false }],
  [
    { type: 'set', value: 'a', condition: { type: 'present' } },
    'SET k a XX GET',
    '$0\r\n\r\n',
    { applied: true, old: '' },
  ],
  [{ type: 'delete' }, 'GETDEL k', '$1\r\nb\r\n', { deleted: true, old: 'b' }],
  [{ type: 'incr', delta: '2' }, 'INCRBY k 2', ':3\r\n', { value: '3' }],
  [{ type: 'incr', delta: '2' }, 'INCRBY k 2', '-ERR value is not an integer or out of range\r\n', { value: null }],
])('%j is "%s"', async (input, request, reply, result) => {
  const seen: string[] = [];
  const adapter = adapterOf(await port(() => reply, seen));
  expect(await adapter.ask('k', input)).toMatchObject({ type: input.type, ...result });
  expect(seen).toEqual([request]);
});
