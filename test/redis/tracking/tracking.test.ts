/** Tests client-side caching on one node. */
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { WorkSequence } from '../../../src/base/scheduling/work-queue.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import { Access } from '../../../src/service/access.js';
import { FakeRedisPort } from '../../support/fake-redis-port.js';
import type { RedisSocket } from '../../support/redis-socket.js';
import { waitFor } from '../../support/wait-for.js';
import { EmptyCache } from '../scripts/empty-cache.js';

let access: Access;
let port: FakeRedisPort;
let reader: RedisSocket;
let writer: RedisSocket;
/** Runs while the reply to a get is in flight. */
let duringGet: (() => Promise<unknown>) | undefined;
/** Runs while the reply to a script is in flight. */
let duringScript: typeof duringGet;

beforeEach(async () => {
  [access, duringGet, duringScript] = [new Access(), undefined, undefined];
  port = await FakeRedisPort.open(async (request): Promise<KvReply> => {
    const reply = cache.answer(request);
    if (request.type === 'get') await duringGet?.();
    if (request.type === 'transaction' && request.script !== undefined) await duringScript?.();
    return reply;
  }, access);
  const cache = new EmptyCache(undefined, port.watch);
  [reader, writer] = [await port.connect(), await port.connect()];
  await reader.ask('HELLO', '3');
});

afterEach(() => port.close());

/** Sends the lines as a pipeline, and returns everything received until they are answered, without lengths and OKs. */
async function send(socket: RedisSocket, ...lines: string[]): Promise<string> {
  const words: string[] = [];
  for (const sent of [lines, []]) {
    socket.send([...sent, 'PING end', ''].join('\r\n'));
    for (let reply = await socket.reply(); !reply.endsWith('end\r\n'); reply = await socket.reply()) {
      words.push(...reply.split('\r\n').filter((line) => /^[^*$>%~+]/.test(line)));
    }
  }
  return words.join(' ');
}

test('a key that was read is invalidated once, and nothing is tracked for a client that has stopped', async () => {
  await send(reader, 'CLIENT TRACKING ON', 'SELECT 2', 'MGET a b');
  await send(writer, 'SET b 1', 'SELECT 2', 'SET a 1', 'SET a 2', 'SET c 1');
  expect(await send(reader)).toBe('invalidate a');
  await send(reader, 'CLIENT TRACKING OFF');
  await waitFor('the sweep has had its turn', () => port.watch.isEmpty);
});

test('an invalidation never overtakes the reply with its key, and waits for no other reply', async () => {
  await send(reader, 'CLIENT TRACKING ON', 'SET a old', 'GET b');
  duringGet = () => send(writer, 'MSET a new b new');
  expect(await send(reader, 'GET a')).toBe('invalidate b old invalidate a');
  duringGet = () => send(writer, 'FLUSHALL');
  expect(await send(reader, 'GET a')).toBe('invalidate _ new invalidate _');
});

test.each([
  ['OPTIN', 'YES', 'invalidate a invalidate b'],
  ['OPTOUT', 'NO', 'invalidate c'],
])('with %s, CACHING %s applies to the next command or transaction', async (mode, answer, reported) => {
  await send(
    reader,
    `CLIENT TRACKING ON ${mode}`,
    `CLIENT CACHING ${answer}`,
    'MULTI',
    'GET a',
    'LLEN b',
    'EXEC',
    'GET c',
  );
  await send(writer, 'MSET a 1 b 1 c 1');
  expect(await send(reader)).toBe(reported);
});

test("with NOLOOP, a client's own writes are skipped", async () => {
  expect(await send(reader, 'CLIENT TRACKING ON BCAST NOLOOP', 'SET a 1')).toBe('');
  await send(writer, 'SET a 2');
  expect(await send(reader, 'CLIENT TRACKINGINFO')).toBe('invalidate a flags on bcast noloop redirect :0 prefixes');
});

test("a client's own write without an event does not suppress the invalidation of a later read", async () => {
  await send(reader, 'CLIENT TRACKING ON NOLOOP', 'SET a 1');
  await send(reader, 'GET a');
  await send(writer, 'SET a 2');
  expect(await send(reader)).toBe('invalidate a');
});

test('invalidations are redirected to a RESP2 connection', async () => {
  const listener = await port.connect();
  const id = await send(listener, 'CLIENT ID');
  await listener.ask('SUBSCRIBE', '__redis__:invalidate');
  expect(await send(reader, `CLIENT TRACKING ON REDIRECT ${id.slice(1)}`, 'CLIENT GETREDIR', 'GET a')).toBe(`${id} _`);
  await send(writer, 'SET a 1');
  expect(await send(listener)).toBe('message __redis__:invalidate a');
});

test('no client receives the names of keys that it may not access', async () => {
  await send(reader, 'CLIENT TRACKING ON BCAST');
  access.setUsers([
    { name: 'default', role: 'read', prefixes: [Buffer.from('shop:')], passwords: [], needsNoPassword: true },
  ]);
  for (const key of ['bank:1', 'shop:1']) port.watch.onChanged(Buffer.from(key));
  expect(await send(reader)).toBe('invalidate shop:1');
});

test.each(['PREFIX a', 'BCAST OPTIN', 'BCAST PREFIX a PREFIX ab', 'REDIRECT 99', 'REDIRECT'])(
  '%s is refused',
  async (words) => {
    expect(await send(reader, `CLIENT TRACKING ON ${words}`, 'CLIENT GETREDIR')).toMatch(/^-ERR .* :-1$/);
  },
);

test('a client with replies turned off still gets push messages', async () => {
  const silent = ['CLIENT REPLY OFF', 'GET a', 'INCR a', 'NONSENSE', 'CLIENT REPLY ON'];
  expect(await send(reader, 'CLIENT TRACKING ON', ...silent)).toBe('invalidate a');
  expect(await send(reader, 'CLIENT REPLY SKIP', 'INCR a', 'INCR a')).toBe(':3');
});

test.each([false, true])('an invalidation without a turn precedes later replies (redirect: %s)', async (redirects) => {
  const id = (await reader.ask('CLIENT', 'ID')).slice(1, -2);
  if (redirects) await send(await port.connect(), `CLIENT TRACKING ON REDIRECT ${id}`, 'GET a');
  else await send(reader, 'CLIENT TRACKING ON', 'GET a');
  onTestFinished(() => void vi.restoreAllMocks());
  const add = vi.spyOn(WorkSequence.prototype, 'add').mockReturnValue();
  void port.node.pubSub.tracked.onChanged([Buffer.from('a')]);
  add.mockRestore();
  expect(await send(reader, 'ECHO later')).toBe('invalidate a later');
});

const READ_COMPUTED = `EVAL_RO "return redis.call('GET', ARGV[1])" 0 a`;

test('a computed key that changes before it is tracked is invalidated after the reply', async () => {
  await send(reader, 'CLIENT TRACKING ON', 'SET a old');
  duringScript = () => send(writer, 'SET a new');
  expect(await send(reader, READ_COMPUTED)).toBe('old invalidate a');
});

test('a script that computes more keys than its report holds invalidates everything', async () => {
  await send(reader, 'CLIENT TRACKING ON');
  const script = `EVAL_RO "for i = 1, 2000 do redis.call('GET', 'key' .. i) end return 'done'" 0`;
  expect(await send(reader, script)).toBe('done invalidate _');
});

test('with OPTIN, computed keys are tracked only on request', async () => {
  await send(reader, 'CLIENT TRACKING ON OPTIN', 'SET a 1', READ_COMPUTED);
  await send(writer, 'SET a 2');
  expect(await send(reader, 'CLIENT CACHING YES', READ_COMPUTED)).toBe('2');
  await send(writer, 'SET a 3');
  expect(await send(reader)).toBe('invalidate a');
});

test('an invalidation does not wait for a blocked XREAD of its key', async () => {
  await send(reader, 'CLIENT TRACKING ON', 'XADD s 1-1 a 1', 'XLEN s');
  reader.send('XREAD BLOCK 0 STREAMS s 1-1\r\n');
  await expect.poll(() => send(writer, 'INFO clients')).toContain('blocked_clients:1');
  await send(writer, 'XDEL s 1-1');
  expect(await reader.reply()).toContain('invalidate');
});
