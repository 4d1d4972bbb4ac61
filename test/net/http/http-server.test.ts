import { createHash } from 'node:crypto';
import { request } from 'node:http';
import { connect } from 'node:net';
import { afterEach, describe, expect, test } from 'vitest';
import { DcacheError } from '../../../src/base/errors.js';
import {
  ROUTES,
  startHttpServer,
  type Health,
  type HttpServer,
  type HttpServerOptions,
} from '../../../src/net/http/http-server.js';
import { OPEN_PORT } from '../../../src/net/security/port-guard.js';
import { withAuthRule } from '../../../src/node/exposure.js';
import { Access } from '../../../src/service/access.js';
import type { KeyPreview } from '../../../src/service/key-lookup.js';
import type { Overview } from '../../../src/service/reports/status/overview.js';
import { recordingLogger } from '../../support/recording-logger.js';

const servers: HttpServer[] = [];
const logger = recordingLogger();

async function start(options: Partial<HttpServerOptions> = {}): Promise<HttpServer> {
  const server = await startHttpServer({
    port: 0,
    health: () => ({ ready: true }),
    readiness: () => ({ ready: true }),
    overview: () => Promise.reject(new Error('unexpected request')),
    metrics: () => Promise.resolve({ contentType: 'text/plain; version=0.0.4', body: 'dcache_raft_term 3\n' }),
    logger,
    ...options,
  });
  servers.push(server);
  return server;
}

afterEach(async () => {
  for (const server of servers.splice(0)) await server.close();
  logger.records.length = 0;
});

const get = (server: HttpServer, path: string, method = 'GET'): Promise<Response> =>
  fetch(`http://127.0.0.1:${server.port}${path}`, { method, headers: { connection: 'close' } });

test("/metrics returns the node's metrics, with their content type", async () => {
  const response = await get(await start(), '/metrics');
  expect(response.status).toBe(200);
  expect(response.headers.get('content-type')).toBe('text/plain; version=0.0.4');
  expect(await response.text()).toBe('dcache_raft_term 3\n');
});

describe.each([
  ['/healthz', 'health'],
  ['/readyz', 'readiness'],
] as const)('%s', (path, query) => {
  test('is 200 while no problem is reported', async () => {
    const response = await get(await start({ [query]: () => ({ ready: true, details: { role: 'leader' } }) }), path);
    expect(response.status).toBe(200);
    expect(await response.json()).toEqual({ status: 'ready', role: 'leader' });
  });

  test("is 503 with the reason during a problem, and tracks the node's state", async () => {
    let health: Health = { ready: false, reason: '1 of 3 nodes up, 2 needed' };
    const server = await start({ [query]: () => health });
    const before = await get(server, path);
    expect(before.status).toBe(503);
    expect(await before.json()).toEqual({ status: 'not ready', reason: '1 of 3 nodes up, 2 needed' });
    health = { ready: true };
    expect((await get(server, path)).status).toBe(200);
  });
});

test('a node that serves while it resyncs is healthy but not ready', async () => {
  const server = await start({ readiness: () => ({ ready: false, reason: 'in sync in 1 of 3 groups' }) });
  expect((await get(server, '/healthz')).status).toBe(200);
  expect((await get(server, '/readyz')).status).toBe(503);
});

test('/livez is 200 also while the node does not serve', async () => {
  const response = await get(await start({ health: () => ({ ready: false, reason: 'no leader' }) }), '/livez');
  expect(response.status).toBe(200);
});

test('/ is a page that is restricted to fetching its own data', async () => {
  const response = await get(await start(), '/');
  const page = await response.text();
  expect(response.headers.get('content-type')).toBe('text/html; charset=utf-8');
  const policy = response.headers.get('content-security-policy') ?? '';
  expect(policy).toContain("default-src 'none'");
  const [, script = ''] = /<script>(.*)<\/script>/s.exec(page) ?? [];
  expect(policy).toContain(createHash('sha256').update(script).digest('base64'));
  expect(page).not.toMatch(/<link(?! rel="icon" href="data:,")|<script src|@import|url\(/);
});

test('/overview.json returns data newer than the given time, and rejects an invalid time', async () => {
  const requested: number[] = [];
  const server = await start({
    overview: (sinceMs) => {
      requested.push(sinceMs);
      return Promise.resolve({ summary: 'serving' } as Overview);
    },
  });
  expect(await (await get(server, '/overview.json?since=5000')).json()).toEqual({ summary: 'serving' });
  expect((await get(server, '/overview.json')).status).toBe(200);
  for (const since of ['soon', '-1', '1e99'])
    expect((await get(server, `/overview.json?since=${since}`)).status).toBe(400);
  expect(requested).toEqual([5_000, 0]);
});

test('a query string is ignored', async () => {
  expect((await get(await start(), '/livez?verbose=1')).status).toBe(200);
});

test('HEAD is GET without the body', async () => {
  const response = await get(await start(), '/metrics', 'HEAD');
  expect(response.headers.get('content-length')).toBe('19');
  expect(await response.text()).toBe('');
});

test('an unknown page is 404 and names the known ones', async () => {
  const response = await get(await start(), '/nowhere');
  expect(response.status).toBe(404);
  expect(await response.text()).toContain('/metrics, /healthz');
});

test('other methods are 405', async () => {
  const response = await get(await start(), '/metrics', 'POST');
  expect(response.status).toBe(405);
  expect(response.headers.get('allow')).toBe('GET, HEAD');
});

describe('keys', () => {
  const keys = {
    find: (_: unknown, key: string) => Promise.resolve({ key } as KeyPreview),
    list: (_: unknown, prefix: string) => Promise.resolve({ keys: [], next: prefix.length }),
  };
  const access = new Access();

  function ask(
    server: HttpServer,
    path: string,
    query: string,
    headers: object = {},
    method = 'POST',
  ): Promise<number | string> {
    return new Promise((resolve, reject) => {
      const options = { host: '127.0.0.1', port: server.port, path, method };
      const all = { 'content-type': 'application/json', connection: 'close', ...headers };
      const requested = request({ ...options, headers: all }, (response) => {
        if (response.statusCode !== 200) return resolve(response.statusCode ?? 0);
        response.setEncoding('utf8').once('data', (body: string) => resolve(body.trim()));
      });
      requested.on('error', reject);
      requested.end(query);
    });
  }

  test('are requested only in a JSON request body', async () => {
    const server = await start({ keys, access });
    expect(await ask(server, '/key.json', '{"key": "fruit"}')).toBe('{"key":"fruit"}');
    expect(await ask(server, '/keys.json', '{"prefix": "user:"}')).toBe('{"keys":[],"next":5}');
    expect(await ask(server, '/key.json', '{"key": "fruit"}', { 'content-type': 'text/plain' })).toBe(415);
    for (const query of ['', 'fruit', '[]', '{}', '{"key": ""}', '{"key": 7}'])
      expect(await ask(server, '/key.json', query)).toBe(400);
    expect(await ask(server, '/keys.json', '{"from": -1}')).toBe(400);
    expect(await ask(server, '/key.json', ' '.repeat(500_000))).toBe(413);
    expect((await get(server, '/key.json?key=fruit')).status).toBe(405);
  });

  test('are not shown under a foreign host name unless users authenticate', async () => {
    const server = await start({ keys, access, hostNames: ['cache.example.com'] });
    const as = (host: string): Promise<number | string> => ask(server, '/key.json', '{"key": "fruit"}', { host });
    expect(await as('evil.example.org:7401')).toBe(403);
    for (const host of ['127.0.0.1:7401', '[::1]:7401', 'localhost:7401', 'n1', 'cache.example.com'])
      expect(await as(host)).toBe('{"key":"fruit"}');
  });

  test.each([
    ['there are no users', []],
    [
      'the default user has no password',
      [{ name: 'default', role: 'read', prefixes: [], passwords: [], needsNoPassword: true }],
    ],
  ] as const)('are named by no route under a foreign host name while %s', async (_, users) => {
    const anonymous = new Access();
    anonymous.setUsers(users);
    const overview: HttpServerOptions['overview'] = (_, viewer) =>
      Promise.resolve({ atMs: viewer ? 1 : 0 } as Overview);
    const server = await start({ keys, access: anonymous, overview });
    const foreign = { host: 'other.example', authorization: 'Basic ZGVmYXVsdDp4' };
    expect(await ask(server, '/overview.json', '', {}, 'GET')).toBe('{"atMs":1}');
    expect(await ask(server, '/overview.json', '', foreign, 'GET')).toBe('{"atMs":0}');
    for (const path of ['/key.json', '/keys.json']) expect(await ask(server, path, '{}', foreign)).toBe(403);
  });

  test.each([true, false])(
    'and all else but the probes are refused beyond loopback (users known: %s)',
    async (isKnown) => {
      const guard = withAuthRule({ isInsecure: false }, '10.0.0.1:7401', OPEN_PORT);
      const server = await start({ keys, access: new Access(undefined, isKnown), guard });
      const served: string[] = [];
      for (const [path, { method }] of Object.entries(ROUTES))
        if ((await get(server, path, method)).status !== 401) served.push(path);
      expect(served).toEqual(['/healthz', '/readyz', '/livez']);
    },
  );

  test('are not logged on failure', async () => {
    const server = await start({
      access,
      keys: { ...keys, find: () => Promise.reject(new DcacheError('NO_LEADER', 'x')) },
    });
    expect(await ask(server, '/key.json', '{"key": "secret"}')).toBe(503);
    expect(logger.records).toEqual([]);
  });
});

test('a failing collector gives 500, and only the log has the reason', async () => {
  const server = await start({ metrics: () => Promise.reject(new Error('inner detail')) });
  const response = await get(server, '/metrics');
  expect(response.status).toBe(500);
  expect(await response.text()).not.toContain('inner detail');
  expect(logger.records).toMatchObject([{ level: 'error', fields: { path: '/metrics', error: 'inner detail' } }]);
});

describe('an unavailable port', () => {
  test('is PORT_IN_USE with the port and flag if another process listens there', async () => {
    const { port } = await start();
    await expect(start({ port })).rejects.toMatchObject({
      code: 'PORT_IN_USE',
      message: expect.stringMatching(new RegExp(`HTTP port ${port} on 127.0.0.1.*--http-listen`)) as string,
    });
  });

  test('is CONFIG_INVALID when the host is not a local address', async () => {
    await expect(start({ host: '192.0.2.1' })).rejects.toMatchObject({ code: 'CONFIG_INVALID' });
  });
});

test('listens on loopback by default', async () => {
  expect((await start()).host).toBe('127.0.0.1');
});

test('refuses headers beyond 8 KiB', async () => {
  const { port } = await start();
  const status = await new Promise((resolve, reject) => {
    const sent = request({ port, host: '127.0.0.1', path: '/livez', headers: { x: 'y'.repeat(9_000) } }, (response) => {
      response.resume();
      resolve(response.statusCode);
    });
    sent.on('error', reject);
    sent.end();
  });
  expect(status).toBe(431);
});

describe('close', () => {
  test('lets a request in flight complete', async () => {
    let finish = (): void => undefined;
    const requested = new Promise<void>((resolveRequested) => {
      void start({
        metrics: () =>
          new Promise((resolve) => {
            finish = () => resolve({ contentType: 'text/plain', body: 'late' });
            resolveRequested();
          }),
      });
    });
    await expect.poll(() => servers.length).toBe(1);
    const [server] = servers.splice(0);
    if (server === undefined) throw new Error('the server has not started');
    const response = get(server, '/metrics');
    await requested;
    const closed = server.close();
    finish();
    expect(await (await response).text()).toBe('late');
    await closed;
    await expect(get(server, '/livez')).rejects.toThrow('fetch failed');
  });

  test('does not wait for a client that never finishes its request', async () => {
    const [server] = [await start()];
    const socket = connect(server.port, '127.0.0.1');
    const closed = new Promise((resolve) => socket.on('close', resolve));
    await new Promise<void>((resolve) => socket.write('GET /livez HTTP/1.1\r\nhost: x\r\n', () => resolve()));
    servers.splice(0);
    await server.close();
    await closed;
  });
});

test('idle connections do not block a health check', async () => {
  const server = await start();
  const idle = Array.from({ length: 64 }, () => connect(server.port, '127.0.0.1').on('error', () => undefined));
  await Promise.all(idle.map((socket) => new Promise((resolve) => socket.once('connect', resolve))));
  expect((await get(server, '/healthz')).status).toBe(200);
  for (const socket of idle) socket.destroy();
});
