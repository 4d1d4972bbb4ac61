import { afterEach, beforeEach, expect, test } from 'vitest';
import { DcacheError } from '../../../src/base/errors.js';
import { LIMITS } from '../../../src/base/limits.js';
import { NULL_LOGGER } from '../../../src/base/log.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import type { KvRequest } from '../../../src/protocol/requests.js';
import { ClientServer } from '../../../src/net/grpc/client-server.js';
import { SessionClient } from '../../../src/net/grpc/session/session-client.js';
import { FakeCache, NO_ADMIN } from '../../support/fake-cache.js';

const MIB = 1024 * 1024;
const key = (text: string): Uint8Array => new TextEncoder().encode(text);
const get = (text: string): KvRequest => ({ type: 'get', key: key(text) });

/** Answers each get with as many bytes as its key says. */
class SizedCache extends FakeCache {
  executed = 0;

  constructor() {
    const values = new Map<number, Uint8Array>();
    super((request: KvRequest): Promise<KvReply> => {
      this.executed++;
      if (request.type !== 'get') return Promise.reject(new DcacheError('INTERNAL', 'only gets here'));
      const bytes = Number(new TextDecoder().decode(request.key));
      const value = values.get(bytes) ?? new Uint8Array(bytes);
      values.set(bytes, value);
      return Promise.resolve({ type: 'get', value, version: 1 });
    });
  }
}

let cache: SizedCache;
let server: ClientServer;
let address: string;

beforeEach(async () => {
  cache = new SizedCache();
  server = new ClientServer(cache.service, NO_ADMIN, NULL_LOGGER);
  address = `127.0.0.1:${await server.listen('127.0.0.1:0')}`;
});

afterEach(() => server.close(0));

test('the largest value fits its message, whatever else is answered in the same iteration', async () => {
  const client = new SessionClient(address);
  const replies = await Promise.all(
    [MIB - 1, LIMITS.maxValueBytes].map((bytes) => client.execute(get(String(bytes)), 20_000, false)),
  );
  const lengths = replies.map((reply) => (reply.type === 'get' ? reply.value?.length : undefined));
  expect(lengths).toEqual([MIB - 1, LIMITS.maxValueBytes]);
  client.close();
});

test('a session that was closed before it was connected stays closed', async () => {
  const closed = new SessionClient(address);
  const refused = expect(closed.execute(get('1'), 1000, false)).rejects.toMatchObject({ code: 'UNREACHABLE' });
  closed.close();
  await refused;
  const other = new SessionClient(address);
  await other.execute(get('1'), 1000, false);
  expect(cache.sessions).toBe(1);
  other.close();
});
