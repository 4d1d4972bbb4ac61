/**
 * Tries every gRPC call, Redis command and HTTP route as an unauthorized client. They are taken from the tables that
 * define the listeners, so new ones are covered automatically.
 */
import { Client, credentials, Metadata, status, type ServiceError } from '@grpc/grpc-js';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { NULL_LOGGER } from '../../../src/base/log.js';
import type { Role, User } from '../../../src/core/cluster/users/users.js';
import { openChannel } from '../../../src/net/grpc/channel.js';
import { ClientServer } from '../../../src/net/grpc/client-server.js';
import { ClusterDefinition } from '../../../src/net/grpc/generated/dcache/v1/cluster.js';
import { KvDefinition } from '../../../src/net/grpc/generated/dcache/v1/kv.js';
import { SessionClient } from '../../../src/net/grpc/session/session-client.js';
import { ROUTES, startHttpServer, type HttpServer } from '../../../src/net/http/http-server.js';
import { COMMANDS } from '../../../src/redis/commands/command-table.js';
import { FakeCache, NO_ADMIN } from '../../support/fake-cache.js';
import { FakeRedisPort } from '../../support/fake-redis-port.js';
import type { RedisSocket } from '../../support/redis-socket.js';

const ROOT: User = { name: 'root', role: 'admin', prefixes: [], passwords: [], needsNoPassword: false };
const anonymous = (role: Role): User => ({ ...ROOT, name: 'default', role, needsNoPassword: true });
const answered = (): Promise<never> => Promise.reject(new Error('it got through'));

const cache = new FakeCache(answered);
const { access } = cache.service;

beforeEach(() => access.setUsers([ROOT]));

describe('gRPC', () => {
  const server = new ClientServer(cache.service, NO_ADMIN, NULL_LOGGER);
  let client: Client;
  let address: string;

  beforeAll(async () => {
    address = `127.0.0.1:${await server.listen('127.0.0.1:0')}`;
    client = openChannel(address, 1024 * 1024);
  });
  afterAll(async () => {
    client.close();
    await server.close(0);
  });

  /** Returns the status of a call with an empty request. */
  function call(service: string, method: { readonly name: string; readonly responseStream: boolean }): Promise<status> {
    const asIs = (bytes: Buffer): Buffer => bytes;
    const path = `/${service}/${method.name}`;
    const deadline = Date.now() + 20_000;
    return new Promise((resolve) => {
      const onError = (error: ServiceError | null): void => resolve(error?.code ?? status.OK);
      if (!method.responseStream) {
        client.makeUnaryRequest(path, asIs, asIs, Buffer.alloc(0), new Metadata(), { deadline }, onError);
        return;
      }
      const stream = client.makeServerStreamRequest(path, asIs, asIs, Buffer.alloc(0), new Metadata(), { deadline });
      stream.on('error', onError);
      stream.on('data', () => resolve(status.OK));
    });
  }

  const kv = Object.values(KvDefinition.methods).filter(({ requestStream }) => !requestStream);
  const cluster = Object.values(ClusterDefinition.methods);

  test.each(kv)('Kv.$name requires authentication', async (method) => {
    expect(await call(KvDefinition.fullName, method)).toBe(status.UNAUTHENTICATED);
  });

  test.each(cluster)('Cluster.$name requires authentication', async (method) => {
    expect(await call(ClusterDefinition.fullName, method)).toBe(status.UNAUTHENTICATED);
  });

  test.each(cluster)('Cluster.$name requires an administrator, or only reports status', async (method) => {
    access.setUsers([ROOT, anonymous('write')]);
    const isReadOnly = ['Status', 'NodeStatus', 'Activity', 'NodeActivity', 'Map'].includes(method.name);
    const found = await call(ClusterDefinition.fullName, method);
    if (isReadOnly) expect([status.OK, status.INTERNAL, status.UNKNOWN]).toContain(found);
    else expect(found).toBe(status.PERMISSION_DENIED);
  });

  test('each request of a session is authorized', async () => {
    const session = new SessionClient(address);
    const get = { type: 'get', key: Buffer.from('a') } as const;
    await expect(session.execute(get, 10_000, false)).rejects.toMatchObject({ code: 'NOT_AUTHENTICATED' });
    await expect(session.execute(get, 10_000, true)).rejects.toMatchObject({ code: 'NOT_ALLOWED' });
    access.setUsers([ROOT, anonymous('read')]);
    const remove = { type: 'delete', key: Buffer.from('a'), condition: { type: 'always' } } as const;
    await expect(session.execute(remove, 10_000, false)).rejects.toMatchObject({ code: 'NOT_ALLOWED' });
    session.close();
  });

  test('an unknown password is refused', async () => {
    const userClient = new Client(address, credentials.createInsecure(), { 'grpc.enable_http_proxy': 0 });
    const metadata = new Metadata();
    metadata.set('authorization', `Basic ${Buffer.from('root:guess').toString('base64')}`);
    const asIs = (bytes: Buffer): Buffer => bytes;
    const code = await new Promise((resolve) =>
      userClient.makeUnaryRequest('/dcache.v1.Cluster/Status', asIs, asIs, Buffer.alloc(0), metadata, (error) =>
        resolve(error?.code),
      ),
    );
    expect(code).toBe(status.UNAUTHENTICATED);
    userClient.close();
  });
});

describe('the Redis port', () => {
  let port: FakeRedisPort;
  let socket: RedisSocket;

  beforeAll(async () => {
    port = await FakeRedisPort.open(answered, access);
    socket = await port.connect();
  });
  afterAll(() => port.close());

  const commands = [...COMMANDS.values()].filter(({ name }) => name !== 'quit');
  /** Returns as many arguments as the command needs. */
  const words = (name: string, arity: number): string[] => [name, ...Array<string>(Math.abs(arity) - 1).fill('1')];

  test.each(commands)('$name requires authentication', async ({ name, arity, flags }) => {
    const reply = await socket.ask(...words(name, arity));
    if (flags.includes('no_auth')) expect(reply).not.toMatch(/^-NOPERM/);
    else expect(reply).toMatch(/^-NOAUTH/);
  });

  test.each(commands.filter(({ flags }) => flags.includes('write')))(
    '$name is denied to readers',
    async ({ name, arity }) => {
      access.setUsers([ROOT, anonymous('read')]);
      expect(await socket.ask(...words(name, arity))).toMatch(/^-NOPERM/);
    },
  );
});

describe('HTTP', () => {
  let server: HttpServer;

  beforeAll(async () => {
    server = await startHttpServer({
      port: 0,
      access,
      health: () => ({ ready: true }),
      readiness: () => ({ ready: true }),
      overview: () => Promise.reject(new Error('unexpected request')),
      metrics: () => Promise.resolve({ contentType: 'text/plain', body: '' }),
      logger: NULL_LOGGER,
    });
  });
  afterAll(() => server.close());

  test.each(Object.entries(ROUTES))(
    '%s requires authentication, unless it is for probes',
    async (path, { needs, method = 'GET' }) => {
      const { status: code } = await fetch(`http://127.0.0.1:${server.port}${path}`, { method });
      expect(code).toBe(needs === undefined ? 200 : 401);
      expect(needs === undefined).toBe(['/healthz', '/readyz', '/livez'].includes(path));
    },
  );
});
