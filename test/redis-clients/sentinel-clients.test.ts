/** Sentinel clients with TLS and a password keep writing when their master is killed, and lose no acknowledged write. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Redis as Redis5 } from 'ioredis';
import { Redis as Redis6 } from 'ioredis6';
import { createSentinel as createSentinel5 } from 'redis5';
import { createSentinel as createSentinel6 } from 'redis6';
import { expect, test } from 'vitest';
import { parseAddress } from '../../src/base/address.js';
import { untilRedundant } from '../process/ecc-scenario.js';
import { runScenario, readAll, SCENARIO_TIMEOUT_MS, type Scenario } from '../process/harness.js';
import { makeCertificates, shows } from '../process/tls-scenario.js';
import { RedisSocket } from '../support/redis-socket.js';
import { SHAPES } from './redis-cluster.js';

const NAME = 'mymaster';
const USER = { username: 'shop', password: 'only-the-shop-knows-it' };
const PREFIX = 'cart:';
/** Each client has this many writes acknowledged before the kill, and again after it. */
const WRITES = 50;

interface Target {
  readonly sentinels: { host: string; port: number }[];
  readonly ca: string;
}

interface Client {
  set(key: string, value: string): Promise<unknown>;
  close(): unknown;
}

type Open = (target: Target) => Promise<Client>;

function viaIoredis(Redis: typeof Redis5): Open {
  return async ({ sentinels, ca }) => {
    const client = new Redis({
      sentinels,
      name: NAME,
      ...USER,
      tls: { ca },
      enableTLSForSentinelMode: true,
      sentinelUsername: USER.username,
      sentinelPassword: USER.password,
      sentinelTLS: { ca },
      lazyConnect: true,
    });
    client.on('error', () => undefined); // The commands report their own failures.
    await client.connect();
    return { set: (key, value) => client.set(key, value), close: () => client.disconnect() };
  };
}

function viaNodeRedis(createSentinel: typeof createSentinel5): Open {
  return async ({ sentinels, ca }) => {
    const client = createSentinel({
      name: NAME,
      sentinelRootNodes: sentinels,
      nodeClientOptions: { ...USER, socket: { tls: true, ca, reconnectStrategy: false } },
      sentinelClientOptions: { ...USER, socket: { tls: true, ca } },
    });
    client.on('error', () => undefined); // The commands report their own failures.
    await client.connect();
    return { set: (key, value) => client.set(key, value), close: () => client.destroy() };
  };
}

const CLIENTS: readonly [name: string, open: Open][] = [
  ['ioredis 5', viaIoredis(Redis5)],
  ['ioredis 6', viaIoredis(Redis6 as unknown as typeof Redis5)],
  ['node-redis 5', viaNodeRedis(createSentinel5)],
  ['node-redis 6', viaNodeRedis(createSentinel6 as unknown as typeof createSentinel5)],
];

/** Writes one new key after another, with the key as its value. */
class Writer {
  readonly name: string;
  readonly acknowledged: string[] = [];
  private readonly client: Client;
  private isStopped = false;

  constructor(name: string, client: Client) {
    this.name = name;
    this.client = client;
    void this.write();
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    await this.client.close();
  }

  private async write(): Promise<void> {
    for (let i = 0; !this.isStopped; i++) {
      const key = `${PREFIX}${this.name}:${i}`;
      const reply = await this.client.set(key, key).catch(() => undefined);
      if (reply === 'OK') this.acknowledged.push(key);
      // A client that rejects without any I/O must not starve the event loop.
      else await new Promise(setImmediate);
    }
  }
}

/** Starts the nodes with TLS. The test is the admin by its certificate, and there is no user `default`. */
async function startWithTls(scenario: Scenario): Promise<Target> {
  await makeCertificates(scenario);
  await scenario.plan(...scenario.founders);
  await Promise.all(scenario.founders.map((id) => scenario.start(id, shows(id))));
  await scenario.untilServing();
  const admin = ['--tls-ca', 'tls/ca.pem', '--tls-cert', 'tls/admin.pem', '--tls-key', 'tls/admin-key.pem'].map(
    (word) => (word.startsWith('tls/') ? join(scenario.folder, word) : word),
  );
  const file = join(scenario.folder, 'password.txt');
  writeFileSync(file, USER.password);
  for (const user of [
    ['admin', '--role', 'admin', '--new-password-file', file],
    [USER.username, '--role', 'write', '--prefix', PREFIX, '--new-password-file', file],
  ]) {
    await scenario.until(
      `${user[0]} exists`,
      async () => (await scenario.cli(['user', 'set', ...user, ...admin])).exitCode === 0,
    );
  }
  const sentinels = scenario.founders.flatMap((id) => parseAddress(scenario.planOf(id).sentinel) ?? []);
  const ca = readFileSync(join(scenario.folder, 'tls/ca.pem'), 'utf8');
  for (const id of scenario.founders) {
    await scenario.until(`${id} knows the user`, async () => (await askSentinel(scenario, id, ca, AUTH)) === '+OK\r\n');
  }
  return { sentinels, ca };
}

const AUTH = ['AUTH', USER.username, USER.password];
const GET_MASTER = ['SENTINEL', 'GET-MASTER-ADDR-BY-NAME', NAME];

/** Returns the reply to the last command, or undefined if the Sentinel closes the connection because it knows no master yet. */
async function askSentinel(
  scenario: Scenario,
  id: string,
  ca: string,
  ...commands: string[][]
): Promise<string | undefined> {
  const socket = await RedisSocket.open(scenario.planOf(id).sentinel, ca);
  try {
    let reply;
    for (const command of commands) reply = await socket.ask(...command);
    return reply;
  } catch {
    return undefined;
  } finally {
    socket.close();
  }
}

/** Waits until all Sentinels name the same node, and returns its id. */
function agreedMaster(scenario: Scenario, ca: string): Promise<string> {
  return scenario.until('all Sentinels name one master', async () => {
    const replies = await Promise.all(scenario.founders.map((id) => askSentinel(scenario, id, ca, AUTH, GET_MASTER)));
    const isNamed = (id: string): boolean =>
      replies.every((reply) => reply?.endsWith(`\r\n${parseAddress(scenario.planOf(id).redis)?.port}\r\n`) === true);
    return scenario.founders.find(isNamed);
  });
}

async function untilEachHasWritten(scenario: Scenario, writers: readonly Writer[]): Promise<void> {
  const goals = writers.map((writer) => ({ writer, count: writer.acknowledged.length + WRITES }));
  for (const { writer, count } of goals) {
    await scenario.until(`${writer.name} writes`, () => writer.acknowledged.length >= count);
  }
}

test.each(SHAPES)('in %s', { timeout: SCENARIO_TIMEOUT_MS }, (_, shape) =>
  runScenario(async (scenario) => {
    const target = await startWithTls(scenario);
    const { ca } = target;
    if (shape.mode === 'ecc') await untilRedundant(scenario);
    await agreedMaster(scenario, ca);

    const replyTo = (...commands: string[][]): Promise<string> =>
      scenario.until('the Sentinel replies', () => askSentinel(scenario, 'n1', ca, ...commands));
    expect(await replyTo(GET_MASTER)).toMatch(/^-NOAUTH /);
    expect(await replyTo(['SUBSCRIBE', '+switch-master'])).toMatch(/^-NOAUTH /);
    expect(await replyTo(AUTH, ['SENTINEL', 'FAILOVER', NAME])).toMatch(/^-NOPERM /);

    const writers: Writer[] = [];
    try {
      for (const [name, open] of CLIENTS) writers.push(new Writer(name, await open(target)));
      await untilEachHasWritten(scenario, writers);
      const master = await agreedMaster(scenario, ca);
      await scenario.node(master).kill();
      await untilEachHasWritten(scenario, writers);

      const keys = writers.flatMap(({ acknowledged }) => acknowledged);
      await Promise.all(writers.splice(0).map((writer) => writer.stop()));
      const reader = scenario.client(...scenario.founders.filter((id) => id !== master));
      expect(await readAll(scenario, reader, keys)).toEqual(keys);
    } finally {
      await Promise.all(writers.map((writer) => writer.stop()));
    }
  }, shape),
);
