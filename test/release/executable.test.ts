/** Tests the single executable from an empty directory, without Node or anything else on the PATH. */
import { execFileSync, spawnSync, type SpawnSyncReturns } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { defaultNode } from '../../src/core/cluster/default-layout.js';
import { takeDefaultPorts } from '../process/default-ports.js';
import { Child } from '../support/child.js';
import { NEEDS_LINUX, needs } from '../support/requirements.js';
import { until } from '../support/until.js';

const ROOT = join(import.meta.dirname, '../..');
const NODES = 5;

let folder: string;
let program: string;

beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'dcache-executable-'));
  for (const name of ['home', 'empty']) mkdirSync(join(folder, name));
  execFileSync(process.execPath, [join(ROOT, 'bin/package.mjs')], { stdio: 'pipe' });
  const [made = ''] = readdirSync(join(ROOT, 'package')).filter((name) => name.endsWith(`-linux-${process.arch}`));
  program = join(ROOT, 'package', made, 'dcache');
});
// Other test files may use the ports while the executable is built.
beforeAll(takeDefaultPorts);
afterAll(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));

const call = (...args: string[]): Child =>
  new Child(`dcache ${args.join(' ')}`, args, {
    program,
    cwd: join(folder, 'empty'),
    env: { PATH: '', HOME: join(folder, 'home') },
  });

async function answer(...args: string[]): Promise<string> {
  const child = call(...args);
  await child.exited;
  return child.output;
}

// `npm run package` makes executables for Linux.
test('an incomplete extraction is extracted again', NEEDS_LINUX, async () => {
  const cache = join(folder, 'home/.cache/dcache');
  expect(await answer('--version')).toMatch(/^dcache\//);
  const [release = ''] = readdirSync(cache);
  rmSync(join(cache, release, 'bundle/cli'), { recursive: true });
  expect(await answer('--version')).toMatch(/^dcache\//);
  expect(readdirSync(cache)).toEqual([release]);
  expect(readdirSync(join(cache, release))).not.toContain('old');
});

test('it uses the native Zstandard library, and has no other build of it', NEEDS_LINUX, async () => {
  const { findings } = JSON.parse(await answer('doctor', '--json')) as { findings: unknown[] };
  for (const check of ['zstandard', 'crc32'])
    expect(findings).toContainEqual(expect.objectContaining({ check, state: 'ok' }));
  const cache = join(folder, 'home/.cache/dcache');
  const packages = join(cache, readdirSync(cache)[0] ?? '', 'node_modules');
  const files = readdirSync(packages, { recursive: true, encoding: 'utf8' });
  expect(files.filter((path) => /^@cloudpss.*\.(js|node)$/.test(path)).sort()).toEqual([
    expect.stringMatching(`^@cloudpss/zstd/prebuilds/linux-${process.arch}/.*glibc`),
  ]);
});

test('the notices of Node, the bundle and the native libraries lie beside it', NEEDS_LINUX, () => {
  const notices = readFileSync(join(program, '../THIRD-PARTY-NOTICES.txt'), 'utf8');
  for (const name of ['Node.js contributors', '@oclif/core', 'Zstandard', 'OpenLDAP', '@ronomon/reed-solomon'])
    expect(notices).toContain(name);
});

test('without a writable directory, it lists the directories that it tried', NEEDS_LINUX, async () => {
  const child = new Child('dcache', ['--version'], {
    program,
    cwd: join(folder, 'empty'),
    env: { DCACHE_UNPACK_DIR: '/dev/full' },
  });
  expect((await child.exited).exitCode).toBe(5);
  expect(child.stderr).toContain('Name a folder that it may write to by DCACHE_UNPACK_DIR');
  expect(child.stderr).toContain('/dev/full/');
});

test('a cluster of five survives a kill, serves Redis and native clients, and stops', NEEDS_LINUX, async () => {
  const cluster = call('cluster', 'start', '--nodes', String(NODES));
  await cluster.waitForOutput('The cluster is running.');
  // The suggested command kills n1.
  const { redisListen } = defaultNode(2);
  const redis = new Redis(Number(redisListen.split(':')[1]));
  expect(await redis.set('fruit', 'cherry')).toBe('OK');
  const [, pid = ''] = /kill -9 (\d+)/.exec(cluster.stdout) ?? [];
  process.kill(Number(pid), 'SIGKILL');
  expect(await answer('kv', 'get', 'fruit')).toBe('cherry');
  await until('the cluster detects a node as down', async () =>
    (await answer('cluster', 'status')).includes('1 more node may fail'),
  );
  const findings = await answer('doctor', '--json');
  expect(findings).toContain('"check": "reed-solomon"');
  expect(findings).toContain('nodes return free memory to the operating system');
  expect(await redis.get('fruit')).toBe('cherry');
  redis.disconnect();
  cluster.signal('SIGINT');
  expect(await cluster.exited).toEqual({ exitCode: 0, signal: null });
});

const MAY_MOUNT = spawnSync('unshare', ['--mount', 'true']).status === 0;

test('a noexec mount is reported as the cause, or skipped', needs('root, for a mount namespace', MAY_MOUNT), () => {
  const mount = join(folder, 'noexec');
  mkdirSync(mount);
  const onNoexec = (variable: string): SpawnSyncReturns<string> => {
    const script = `mount -t tmpfs -o noexec,mode=700 none "$0" && ${variable}="$0" exec "$1" --version`;
    const env = { PATH: process.env.PATH, HOME: join(folder, 'home') };
    return spawnSync('unshare', ['--mount', 'sh', '-c', script, mount, program], { env, encoding: 'utf8' });
  };
  const named = onNoexec('DCACHE_UNPACK_DIR');
  expect(named.status).toBe(5);
  expect(named.stderr).toContain('mounted noexec');
  expect(onNoexec('XDG_CACHE_HOME').status).toBe(0);
});
