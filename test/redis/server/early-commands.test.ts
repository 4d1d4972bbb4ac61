/** Tests that no command acts on the incomplete state of a node that has not caught up (I65). */
import { afterEach, expect, test, vi } from 'vitest';
import { DcacheError } from '../../../src/base/errors.js';
import { COMMANDS } from '../../../src/redis/commands/command-table.js';
import { Access, NODE_AUTH_CONTEXT } from '../../../src/service/access.js';
import { FakeRedisPort } from '../../support/fake-redis-port.js';
import type { RedisSocket } from '../../support/redis-socket.js';

const ports: FakeRedisPort[] = [];

afterEach(async () => {
  await Promise.all(ports.splice(0).map((port) => port.close()));
});

interface Scenario {
  readonly port: FakeRedisPort;
  readonly client: RedisSocket;
  /** The type of each request that has reached the store, and whether it was a program. */
  readonly requests: string[];
  /** Resolves when a command has begun to wait. */
  readonly waiting: Promise<'waits'>;
  readonly catchUp: () => void;
}

/** Opens a port whose node is replaying its log. */
async function startingNode(): Promise<Scenario> {
  const access = new Access(undefined, false);
  const requests: string[] = [];
  const port = await FakeRedisPort.open((request) => {
    requests.push(`${request.type} ${'script' in request}`);
    return Promise.reject(new DcacheError('INVALID_ARGUMENT', 'the request reached the store'));
  }, access);
  ports.push(port);
  const onceKnown = access.onceKnown.bind(access);
  const waiting = new Promise<'waits'>((resolve) => {
    vi.spyOn(access, 'onceKnown').mockImplementation((then) => {
      resolve('waits');
      return onceKnown(then);
    });
  });
  const catchUp = (): void => access.setUsers([]);
  return { port, client: await port.connect(), requests, waiting, catchUp };
}

/** Returns a call with keys in different hash slots, if the command takes several. */
function callOf(name: string, arity: number, [, lastKey]: readonly number[]): string[] {
  const count = arity < 0 && (lastKey ?? 0) < 0 ? 2 - arity : Math.abs(arity);
  return [name, ...Array.from({ length: count - 1 }, (_, i) => String(i + 1))];
}

/** Their replies differ between any two calls, or never come. */
const UNREPEATABLE = new Set(['time', 'info', 'hello', 'lastsave', 'sync', 'psync']);

test.each([...COMMANDS.values()].map(({ name, arity, keys }) => callOf(name, arity, keys)))(
  '%s behaves at a starting node as it does afterwards',
  async (...call) => {
    const [early, late] = [await startingNode(), await startingNode()];
    const features = vi.spyOn(early.port.cache.service, 'features', 'get');
    const reply = early.client.ask(...call);
    const first = await Promise.race([reply, early.waiting]);
    expect({ requests: early.requests, features: features.mock.calls }).toEqual({ requests: [], features: [] });
    // A command that needs the admin role is refused, with an error that invites a retry.
    if (/^-(?:LOADING )?TRYAGAIN/.test(first)) return expect(first).toContain('has not caught up');
    early.catchUp();
    late.catchUp();
    const [earlyReply, lateReply] = await Promise.all([reply, late.client.ask(...call)]);
    // INFO must answer promptly, so it leaves out the key counts.
    expect(early.requests).toEqual(call[0] === 'info' ? [] : late.requests);
    if (!UNREPEATABLE.has(call[0] ?? '')) expect(earlyReply).toBe(lateReply);
  },
);

test('a transaction is aborted if one of its commands cannot wait any longer', async () => {
  const { port, client, requests, catchUp } = await startingNode();
  vi.spyOn(port.cache.service, 'untilCaughtUp').mockRejectedValueOnce(new DcacheError('NO_LEADER', 'still behind'));
  expect(await client.ask('MULTI')).toBe('+OK\r\n');
  expect(await client.ask('SET', 'a', 'b')).toMatch(/^-LOADING TRYAGAIN /);
  catchUp();
  expect(await client.ask('SET', 'c', 'd')).toBe('+QUEUED\r\n');
  expect(await client.ask('EXEC')).toMatch(/^-EXECABORT /);
  expect(requests).toEqual([]);
});

test('the features of a starting node are unknown, and a forwarded request is refused without effect', async () => {
  const { port, requests } = await startingNode();
  const { service } = port.cache;
  expect(() => service.features).toThrow('has not caught up');
  const forwarded = service.execute(NODE_AUTH_CONTEXT, { type: 'count' }, 0, true);
  await expect(forwarded).rejects.toMatchObject({ code: 'NO_LEADER', outcome: 'not-done' });
  expect(requests).toEqual([]);
});
