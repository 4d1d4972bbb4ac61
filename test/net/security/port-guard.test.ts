/** Tests which connections a port guard admits, and the identity that it establishes for them. */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { connect as connectTls } from 'node:tls';
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { clientDialer, type TlsOptions } from '../../../src/net/security/client-dialer.js';
import { PLAIN, type Dialer } from '../../../src/net/security/dialer.js';
import {
  type NodeSecurity,
  createSecurity,
  type NodeAuth,
  type PortProtocol,
  type Security,
  type SecurityOptions,
} from '../../../src/net/security/node-security.js';
import type { PortGuard } from '../../../src/net/security/port-guard.js';
import type { Identity } from '../../../src/service/access.js';
import { TestCa } from '../../support/certificates.js';
import { waitFor } from '../../support/wait-for.js';

const PROTOCOL: PortProtocol = { protocols: [], refusal: 'this port requires TLS' };

let authority: TestCa;
let untrustedCa: TestCa;
const servers: Server[] = [];
const sockets: Socket[] = [];
const guarded: Security[] = [];
const refused: string[] = [];

beforeAll(async () => {
  [authority, untrustedCa] = await Promise.all([TestCa.make(), TestCa.make()]);
});
afterEach(() => {
  for (const socket of sockets.splice(0)) socket.destroy();
  for (const server of servers.splice(0)) server.close();
  for (const security of guarded.splice(0)) security.close();
  refused.length = 0;
});
afterAll(() => {
  authority.remove();
  untrustedCa.remove();
});

function secretFile(name: string, text: string): string {
  const path = join(authority.folder, name);
  writeFileSync(path, `${text}\n`);
  return path;
}

function security(options: SecurityOptions): Security {
  const made = createSecurity(options, {
    logger: NULL_LOGGER,
    onRefused: (reason) => refused.push(reason),
  });
  guarded.push(made);
  return made;
}

/** Starts a listener that sends each connection its identity, and resolves with the port. */
async function open(guard: PortGuard): Promise<number> {
  const accept = guard.watch((socket, { node, certificateName = '-' }: Identity) => {
    sockets.push(socket);
    socket.on('error', () => undefined);
    socket.write(`${node} ${certificateName}`);
  });
  const server = createServer(accept).listen(0, '127.0.0.1');
  servers.push(server);
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
}

/** Returns the port's reply to a client that sends first, or the reason why there was none. */
async function ask(dialer: Dialer, port: number, host = '127.0.0.1'): Promise<string> {
  const socket = dialer.connect({ host, port });
  sockets.push(socket);
  return new Promise((resolve) => {
    socket.on('data', (bytes) => resolve(String(bytes)));
    socket.on('error', ({ message }) => resolve(`error: ${message}`));
    socket.on('close', () => resolve('closed'));
    socket.write('hello');
  });
}

async function withCertificates(name: string, takesPlain = false): Promise<SecurityOptions> {
  const files = await authority.files(name);
  return { takesPlain, clients: files, nodes: { by: 'certificate', files, hasOwnAuthority: false } };
}

describe('a port for nodes that share a secret', () => {
  const proof = (name: string, text: string): NodeAuth => ({ by: 'secret', file: secretFile(name, text) });
  const options = (name: string, text: string, takesPlain = false): SecurityOptions => {
    return { takesPlain, clients: undefined, nodes: proof(name, text) };
  };
  const SECRET = 'a secret of more than thirty-two characters';

  test('accepts a peer that knows it', async () => {
    const one = security(options('s1', SECRET));
    const port = await open(one.guardNodes(PROTOCOL));
    expect(await ask(one.dialer, port)).toBe('proven -');
  });

  test('logs a repeatedly refused peer once, however many others are refused', async () => {
    const lines: unknown[] = [];
    const logger = { ...NULL_LOGGER, warn: (fields: unknown) => void lines.push(fields) };
    const made = createSecurity(options('s1', SECRET), {
      logger,
      onRefused: () => undefined,
    });
    guarded.push(made);
    const accept = made.guardNodes(PROTOCOL).watch(() => undefined);
    const connectFrom = async (remoteAddress: string): Promise<void> => {
      const socket = Object.assign(new PassThrough(), { remoteAddress });
      accept(socket as unknown as Socket);
      socket.write('plain text');
      await once(socket.resume(), 'end');
    };
    for (let i = 0; i < 1_100; i++) await connectFrom(`10.0.${i >> 8}.${i & 255}`);
    for (let i = 0; i < 5; i++) await connectFrom('10.1.0.0');
    expect(lines).toHaveLength(1_101);
  });

  test('refuses another secret, plaintext, and a certificate', async () => {
    const port = await open(security(options('s1', SECRET)).guardNodes(PROTOCOL));
    const other = security(options('s2', `${SECRET}!`));
    expect(await ask(other.dialer, port)).toMatch(/^error|^closed/);
    expect(await ask(PLAIN, port)).toBe('this port requires TLS');
    const node = await authority.sign('n1', { isNode: true });
    expect(await ask(clientDialer({ tls: { ...node, ca: authority.caText } }), port)).toMatch(/^error|^closed/);
    expect(refused).toContain('plain');
    expect(refused).toContain('handshake');
  });

  test('recognizes nodes on a client port, where clients need no TLS', async () => {
    const one = security(options('s1', SECRET));
    const port = await open(one.guardClients(PROTOCOL));
    expect(await ask(one.dialer, port)).toBe('proven -');
    expect(await ask(PLAIN, port)).toBe('no -');
    expect(await ask(clientDialer({ tls: { clusterSecret: SECRET } }), port)).toBe('proven -');
  });

  test('refuses a guessable secret', () => {
    expect(() => security(options('short', 'hunter2'))).toThrow(/32 characters/);
  });
});

describe('a port with certificates', () => {
  let port: number;
  let nodes: Security;
  const client = (tls: TlsOptions): Dialer => clientDialer({ tls });

  const start = async (only: 'nodes' | 'clients'): Promise<void> => {
    nodes = security(await withCertificates('n1'));
    port = await open(only === 'nodes' ? nodes.guardNodes(PROTOCOL) : nodes.guardClients(PROTOCOL));
  };

  test('distinguishes nodes, clients with a certificate and those without', async () => {
    await start('clients');
    const ca = authority.caText;
    expect(await ask(nodes.dialer, port)).toBe('proven n1');
    expect(await ask(client({ ca, ...(await authority.sign('shop')) }), port)).toBe('no shop');
    expect(await ask(client({ ca }), port)).toBe('no -');
    expect(await ask(PLAIN, port)).toBe('this port requires TLS');
  });

  test('accepts only nodes on a peer port', async () => {
    await start('nodes');
    const ca = authority.caText;
    expect(await ask(nodes.dialer, port)).toBe('proven n1');
    expect(await ask(client({ ca, ...(await authority.sign('shop')) }), port)).toMatch(/^error|^closed/);
    expect(await ask(client({ ca }), port)).toMatch(/^error|^closed/);
    await expect.poll(() => refused).toEqual(['not-a-node', 'not-a-node']);
  });

  test('refuses certificates of another CA, and expired ones', async () => {
    await start('clients');
    const ca = authority.caText;
    expect(await ask(client({ ca, ...(await untrustedCa.sign('n1', { isNode: true })) }), port)).toMatch(
      /^error|^closed/,
    );
    expect(await ask(client({ ca, ...(await authority.sign('n1', { isNode: true, days: -1 })) }), port)).toMatch(
      /^error|^closed/,
    );
    await expect.poll(() => refused).toEqual(['certificate', 'certificate']);
  });

  test('is refused by a client that trusts another CA or expects another name', async () => {
    await start('clients');
    expect(await ask(client({ ca: untrustedCa.caText }), port)).toMatch(/^error: .*certificate/);
    expect(await ask(client({ ca: authority.caText, serverName: 'cache.example.com' }), port)).toMatch(/altnames/);
    expect(await ask(client({ ca: authority.caText }), port, 'localhost')).toBe('no -');
  });

  test('does not start with a certificate that no other node would trust', async () => {
    const files = await authority.files('shop', { isNode: false });
    const options = (hasOwnAuthority: boolean): SecurityOptions => {
      return { takesPlain: false, clients: files, nodes: { by: 'certificate', files, hasOwnAuthority } };
    };
    expect(() => security(options(false))).toThrow(/shop\.pem is not a node certificate: .* dcache-node/);
    expect(security(options(true)).daysLeft(Date.now())).toBeGreaterThan(0);
  });

  test('is refused by all peers when its own certificate has expired', async () => {
    const files = await authority.files('old', { days: -1 });
    const old = security({
      takesPlain: false,
      clients: files,
      nodes: { by: 'certificate', files, hasOwnAuthority: false },
    });
    const ended = await open(old.guardClients(PROTOCOL));
    expect(await ask(client({ ca: authority.caText }), ended)).toBe('error: certificate has expired');
    expect(old.daysLeft(Date.now())).toBeLessThan(0);
  });

  test('presents new certificates as soon as they change, and closes no connection', async () => {
    await start('clients');
    const files = { cert: join(authority.folder, 'n1.pem'), key: join(authority.folder, 'n1-key.pem') };
    expect(await ask(client({ ca: authority.caText }), port)).toBe('no -');
    const [, established] = sockets;
    await authority.files('n1', { hosts: ['renewed.example.com'] });
    (nodes as NodeSecurity).reload();
    const renewed = client({ ca: authority.caText, serverName: 'renewed.example.com' });
    expect(await ask(renewed, port)).toBe('no -');
    expect(established?.destroyed).toBe(false);

    // If only one file of the pair has changed, the last matching pair stays in use.
    writeFileSync(files.key, (await authority.sign('n1')).key);
    (nodes as NodeSecurity).reload();
    expect(await ask(renewed, port)).toBe('no -');
  });

  test('with their own CA, node certificates need no marker', async () => {
    const files = await untrustedCa.files('n1', { isNode: false, hosts: ['127.0.0.1'] });
    const own = security({
      takesPlain: false,
      clients: await authority.files('n1'),
      nodes: { by: 'certificate', files, hasOwnAuthority: true },
    });
    const both = await open(own.guardClients(PROTOCOL));
    expect(await ask(client({ ca: authority.caText, ...(await authority.sign('n2', { isNode: true })) }), both)).toBe(
      'no n2',
    );
    expect(await ask(client({ ca: authority.caText, ...(await untrustedCa.sign('n2')) }), both)).toBe('proven n2');
  });
});

describe('while a cluster migrates to TLS', () => {
  test('both TLS and plaintext are accepted, and each end detects what the other supports', async () => {
    const changing = security(await withCertificates('n1', true));
    const port = await open(changing.guardNodes(PROTOCOL));
    expect(await ask(changing.dialer, port)).toBe('proven n1');
    expect(await ask(PLAIN, port)).toBe('believed -');

    // A node that has not been migrated yet uses plaintext, also with peers that prefer TLS.
    const old = await open({
      watch: (onConnection) => (socket) => onConnection(socket, { node: 'believed', certificateName: undefined }),
    });
    await expect.poll(() => ask(changing.dialer, old)).toBe('believed -');
  });

  test('a fully migrated node is contacted over TLS', async () => {
    const changed = security(await withCertificates('n1'));
    const port = await open(changed.guardNodes({ ...PROTOCOL, refusal: '' }));
    const changing = security(await withCertificates('n2', true));
    await expect.poll(() => ask(changing.dialer, port)).toBe('proven n2');
  });
});

test('a silent client is accepted once, after a delay', async () => {
  const both = security(await withCertificates('n1', true));
  const port = await open(both.guardClients(PROTOCOL));
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const socket = connect(port, '127.0.0.1');
  sockets.push(socket);
  let output = '';
  socket.on('data', (bytes) => (output += String(bytes)));
  await once(socket, 'connect');
  await waitFor('the guard has set its timer', () => vi.getTimerCount() > 0);
  await vi.advanceTimersByTimeAsync(10_000);
  await waitFor('the client is accepted', () => output !== '');
  expect(output).toBe('believed -');
  const taken = sockets.length;
  socket.write('at last');
  await new Promise((resolve) => setImmediate(resolve));
  expect(await ask(PLAIN, port)).toBe('believed -');
  expect(sockets.length).toBe(taken + 2);
  vi.useRealTimers();
});

test('resuming a TLS session does not authenticate a node', async () => {
  const both = security({
    takesPlain: false,
    clients: await authority.files('n1'),
    nodes: { by: 'secret', file: secretFile('s1', 'a secret of more than thirty-two characters') },
  });
  const port = await open(both.guardClients(PROTOCOL));
  const connectAgain = (session?: Buffer): Promise<{ readonly output: string; readonly session: Buffer | undefined }> =>
    new Promise((resolve) => {
      const ca = authority.caText;
      const socket = connectTls({ host: '127.0.0.1', port, ca, ...(session && { session }) });
      sockets.push(socket);
      let given: Buffer | undefined;
      socket.on('session', (next: Buffer) => (given = next));
      socket.on('data', (bytes) => setImmediate(() => resolve({ output: String(bytes), session: given })));
    });
  const first = await connectAgain();
  expect(first).toMatchObject({ output: 'no -', session: expect.any(Buffer) as Buffer });
  expect((await connectAgain(first.session)).output).toBe('no -');
});
