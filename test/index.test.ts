/** Tests what an application loads with the built package. */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { expect, test } from 'vitest';

const ROOT = join(import.meta.dirname, '..');
const SERVER = /^dist\/(node|cli\/|redis|bench|actors|core\/(raft|replication|recovery)|platform\/(?!system))/;

test('an import loads three files, and no other package', async () => {
  const { metafile } = await build({
    absWorkingDir: ROOT,
    stdin: { contents: "export * from 'dcache'; export * from 'dcache/keyv';", resolveDir: ROOT },
    bundle: true,
    platform: 'node',
    format: 'esm',
    write: false,
    metafile: true,
  });
  const files = ['<stdin>', 'bundle/esm/index.js', 'bundle/esm/keyv.js', 'dist/base/errors.js'];
  expect(Object.keys(metafile.inputs).sort()).toEqual(files);
});

test.each(['esm', 'commonjs'])('the %s library has only the loader of the server', (format) => {
  const text = readFileSync(join(ROOT, 'bundle', format, 'index.js'), 'utf8');
  const modules = [...new Set(text.match(/(?<=^\/\/ )dist\/\S+$/gm))];
  expect(modules.filter((path) => SERVER.test(path)).sort()).toEqual([
    'dist/node/embedded-node.js',
    'dist/node/start-embedded.js',
  ]);
  expect(text.length).toBeLessThan(1_600_000);
});

test('import, require, the Keyv store and an embedded node share their classes', async () => {
  const program = `import('dcache').then(async ({ DcacheClient, DcacheError, startNode }) => console.log(
    require('dcache').DcacheClient === DcacheClient,
    new (require('dcache/keyv').KeyvDcache)().client instanceof DcacheClient,
    await startNode({ mode: 'unknown' }).catch((error) => error instanceof DcacheError && /mode/.test(error.message)),
  ));`;
  const { stdout } = await promisify(execFile)(process.execPath, ['--eval', program], { cwd: ROOT, env: {} });
  expect(stdout).toBe('true true true\n');
});

test('the Keyv store accepts the client of another copy, and leaves it open', async () => {
  const program = `import('dcache/keyv').then(async ({ KeyvDcache }) => {
    const client = new (require('./bundle/commonjs/index.js').DcacheClient)();
    client.close = () => console.log('closed');
    const store = new KeyvDcache(client);
    await store.disconnect();
    console.log(store.client === client);
  });`;
  const { stdout } = await promisify(execFile)(process.execPath, ['--eval', program], { cwd: ROOT, env: {} });
  expect(stdout).toBe('true\n');
});

test('startNode refuses fake timers, and checks its options', async () => {
  const program = `import('dcache').then(async ({ startNode }) => {
    const { timers } = require('node:test').mock;
    const attempt = (options) => startNode(options).catch(({ code, message }) => console.log(code, message));
    timers.enable({ apis: ['setInterval'] });
    await attempt({});
    timers.reset();
    await attempt({ maxMemry: '64mb' });
    await attempt({ 'max-memory': 'plenty' });
  });`;
  const { stdout } = await promisify(execFile)(process.execPath, ['--eval', program], { cwd: ROOT, env: {} });
  expect(stdout.trimEnd().split('\n')).toEqual([
    expect.stringMatching(/^CONFIG_INVALID a node cannot start under fake timers \(setInterval\)/),
    'CONFIG_INVALID startNode: unknown field "maxMemry"; did you mean maxMemory?',
    expect.stringMatching(/^CONFIG_INVALID --max-memory is "plenty"/),
  ]);
});
