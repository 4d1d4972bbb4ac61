/** Tests the package dcache-client as a dependency outside the clone. */
import { execFile } from 'node:child_process';
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startStoreNode } from '../client/store-node.js';

const ROOT = join(import.meta.dirname, '../..');
let folder: string;

async function run(program: string, ...args: string[]): Promise<string> {
  return (await promisify(execFile)(program, args, { cwd: folder })).stdout;
}

function runScript(name: string, text: string, ...flags: string[]): Promise<string> {
  writeFileSync(join(folder, name), text);
  return run(process.execPath, ...flags, name);
}

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'dcache-client-test-'));
  writeFileSync(join(folder, 'package.json'), '{ "private": true }');
  await run(process.execPath, join(ROOT, 'bin/package-client.mjs'), folder);
  const packed = readdirSync(folder).filter((name) => name.endsWith('.tgz'));
  await run('npm', 'install', '--offline', '--no-audit', '--no-fund', `./${packed.join()}`);
}, 300_000);

afterAll(() => rmSync(folder, { recursive: true, force: true }));

test('it installs one package of at most 2 MiB, without scripts and with its notices', () => {
  const installed = join(folder, 'node_modules/dcache-client');
  const files = readdirSync(installed, { recursive: true, encoding: 'utf8' });
  expect(files.reduce((sum, path) => sum + statSync(join(installed, path)).size, 0)).toBeLessThan(2 * 1024 * 1024);
  const manifest = JSON.parse(readFileSync(join(installed, 'package.json'), 'utf8')) as object;
  expect(Object.keys(manifest).filter((name) => /^scripts$|ependencies$/.test(name))).toEqual([]);
  const notices = readFileSync(join(installed, 'THIRD-PARTY-NOTICES.txt'), 'utf8');
  for (const name of ['@grpc/grpc-js', '@bufbuild/protobuf']) expect(notices).toContain(name);
});

test.each([
  ['import', 'app.mjs', 'await import', []],
  ['require', 'app.cjs', 'require', []],
  ['the CommonJS copy', 'app.cjs', 'require', ['--no-experimental-require-module']],
])('the client and the Keyv store work through %s', async (_, name, load, flags) => {
  const { node } = await startStoreNode();
  const script = `(async () => {
    const [{ DcacheClient }, { KeyvDcache }] = [${load}('dcache-client'), ${load}('dcache-client/keyv')];
    const client = new DcacheClient({ url: 'dcache://${node.address}', timeoutMs: 60000 });
    await new KeyvDcache(client).set('fruit', 'cherry');
    console.log(await client.get('keyv::fruit'));
    await client.close();
  })()`;
  expect(await runScript(name, script, ...flags)).toBe('cherry\n');
});

test('its types compile without any other package than those of Node', async () => {
  mkdirSync(join(folder, 'node_modules/@types'));
  symlinkSync(join(ROOT, 'node_modules/@types/node'), join(folder, 'node_modules/@types/node'));
  const source = `import { DcacheClient, jsonCodecOf } from 'dcache-client';
    import { KeyvDcache } from 'dcache-client/keyv';
    const client = new DcacheClient({ codec: jsonCodecOf<{ age: number }>() });
    export const age: Promise<number | undefined> = client.get('a').then((user) => user?.age);
    // @ts-expect-error
    void client.set('a', { age: 'old' });
    export const store = new KeyvDcache(new DcacheClient());`;
  for (const name of ['app.mts', 'app.cts']) writeFileSync(join(folder, name), source);
  const flags = ['--noEmit', '--strict', '--module', 'nodenext', '--target', 'esnext', '--types', 'node'];
  await run(process.execPath, join(ROOT, 'node_modules/typescript7/bin/tsc'), ...flags, 'app.mts', 'app.cts');
  const types = readFileSync(join(folder, 'node_modules/dcache-client/esm/index.d.ts'), 'utf8');
  expect(types).not.toMatch(/KvRequest|Requester/);
});

test('an application can use it together with the whole package', async () => {
  symlinkSync(ROOT, join(folder, 'node_modules/dcache'));
  const script = `import * as small from 'dcache-client';
    import * as whole from 'dcache';
    const errors = await Promise.all([small, whole].map((each) => new each.DcacheClient().get('').catch((error) => error)));
    const classes = [small.DcacheError, whole.DcacheError, small.DcacheBatchError];
    console.log(errors.map((error) => classes.map((each) => error instanceof each)).join(' '));`;
  expect(await runScript('both.mjs', script)).toBe('true,true,false true,true,false\n');
});
