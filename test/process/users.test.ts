/** Tests user management through the CLI, and what the cluster stores about users. */
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { RedisSocket, request } from '../support/redis-socket.js';
import { runInProcess } from '../support/run-in-process.js';
import { scenario, type Scenario } from './harness.js';

const PASSWORD = 'only-the-shop-knows-it';

async function usersAt(scenario: Scenario, id: string): Promise<unknown> {
  const { stdout } = await scenario.cli(['user', 'list', '--json', '--endpoints', scenario.planOf(id).client]);
  return JSON.parse(stdout);
}

function filesUnder(folder: string): string[] {
  return readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((file) => file.isFile())
    .map((file) => join(file.parentPath, file.name));
}

/** @param login The flags of the user `shop`. */
async function expectBackupsToNeedAnAdmin(scenario: Scenario, login: readonly string[]): Promise<void> {
  const backup = ['backup', join(scenario.folder, 'all.rdb'), '--json', '--endpoints', scenario.endpoints.join(',')];
  const socket = await RedisSocket.open(scenario.planOf('n1').redis);
  expect(await socket.ask('SAVE')).toBe('+OK\r\n');
  await socket.ask('AUTH', 'shop', PASSWORD);
  for (const name of ['SAVE', 'BGSAVE', 'LASTSAVE', 'SYNC']) expect(await socket.ask(name)).toMatch(/^-NOPERM/);
  expect((await runInProcess([...backup, ...login])).stdout).toContain('NOT_ALLOWED');
  await scenario.cli(['user', 'set', 'shop', '--role', 'admin']);
  await scenario.until('the request is denied by the key prefixes', async () => {
    const refusals = [await socket.ask('SYNC'), (await runInProcess([...backup, ...login])).stdout];
    return refusals.every((text) => text.includes('restricted to key prefixes'));
  });
  socket.close();
}

scenario(
  'users are the same at every node, outlive a restart of all, and their passwords are nowhere',
  async (scenario) => {
    const secret = join(scenario.folder, 'secret');
    writeFileSync(secret, randomBytes(32).toString('hex'));
    const protectedNodes = { 'cluster-secret-file': secret };
    await scenario.startAll(protectedNodes);
    await scenario.until(
      'the cluster supports users',
      async () => (await scenario.cli(['user', 'list'])).exitCode === 0,
    );
    const file = join(scenario.folder, 'password.txt');
    writeFileSync(file, `${PASSWORD}\n`);
    const shop = ['user', 'set', 'shop', '--role', 'write', '--prefix', 'cart:', '--new-password-file', file];

    expect(await scenario.cli(shop)).toMatchObject({
      exitCode: 2,
      stderr: expect.stringContaining('the first user must be an admin') as string,
    });
    expect(await scenario.cli(['user', 'set', 'default', '--role', 'admin', '--no-password'])).toMatchObject({
      exitCode: 0,
    });
    expect(await scenario.cli([...shop, '--channel', 'news.*'])).toMatchObject({
      exitCode: 0,
      stdout: 'shop may read and write keys that begin with cart:, and channels like news.*\n',
    });

    const users = {
      users: [
        { name: 'default', role: 'admin', prefixes: [], passwords: 0, needsNoPassword: true },
        {
          name: 'shop',
          role: 'write',
          prefixes: ['cart:'],
          channels: ['news.*'],
          passwords: 1,
          needsNoPassword: false,
        },
      ],
    };
    for (const id of ['n1', 'n2', 'n3']) expect(await usersAt(scenario, id)).toEqual(users);

    const nodes = ['n1', 'n2', 'n3'].map((id) => scenario.node(id));
    const reported = nodes.map((node) => node.stdout + node.stderr).join('');
    expect(reported).toContain('user list loaded');
    await Promise.all(nodes.map((node) => node.kill()));
    const kept = filesUnder(scenario.folder).filter((path) => path !== file);
    expect(kept.length).toBeGreaterThan(0);
    expect(kept.filter((path) => readFileSync(path).includes(PASSWORD))).toEqual([]);
    expect(reported).not.toContain(PASSWORD);

    await scenario.startAll(protectedNodes);
    await scenario.leader();
    expect(await scenario.cli(['kv', 'mset', 'cart:1=a', 'cart:2=b', 'other=c'])).toMatchObject({ exitCode: 0 });
    expect(await scenario.cli(['kv', 'clear', '--yes', '--user', 'shop', '--password-file', file])).toMatchObject({
      exitCode: 0,
      stdout: '2 keys deleted\n',
    });
    expect(await scenario.cli(['kv', 'clear', '--yes'])).toMatchObject({ exitCode: 0, stdout: '1 key deleted\n' });
    expect(await usersAt(scenario, 'n2')).toEqual(users);
    await expectBackupsToNeedAnAdmin(scenario, ['--user', 'shop', '--password-file', file]);
    expect(await scenario.cli(['user', 'remove', 'shop'])).toMatchObject({ exitCode: 0 });
    expect(await scenario.cli(['user', 'remove', 'shop'])).toMatchObject({ exitCode: 1 });
  },
);

scenario('no write of a user follows its removal', async (scenario) => {
  const [secret, file] = [join(scenario.folder, 'secret'), join(scenario.folder, 'password.txt')];
  writeFileSync(secret, randomBytes(32).toString('hex'));
  writeFileSync(file, PASSWORD);
  await scenario.startAll({ 'cluster-secret-file': secret });
  const user = (...args: string[]) => runInProcess(['user', ...args, '--endpoints', scenario.planOf('n2').client]);
  await user('set', 'default', '--role', 'admin', '--no-password');
  await user('set', 'shop', '--role', 'write', '--new-password-file', file);
  const [writer, admin] = [
    await RedisSocket.open(scenario.planOf('n1').redis),
    await RedisSocket.open(scenario.planOf('n1').redis),
  ];
  expect(await writer.ask('AUTH', 'shop', PASSWORD)).toBe('+OK\r\n');
  const id = (await writer.ask('CLIENT', 'ID')).slice(1, -2);
  const write = request('EVAL', "for i = 1, 50000 do end return redis.call('incr', KEYS[1])", '1', 'k');
  writer.send(Buffer.concat(Array<Buffer>(1_000).fill(write)));
  await writer.reply();
  expect(await user('remove', 'shop')).toMatchObject({ exitCode: 0 });
  expect(await admin.ask('DEL', 'k')).toBe(':1\r\n');
  await admin.ask('CLIENT', 'KILL', 'ID', id);
  expect(await admin.ask('EXISTS', 'k')).toBe(':0\r\n');
  for (const socket of [writer, admin]) socket.close();
});
