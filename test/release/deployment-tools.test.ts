/** Tests both packages with the tools that prepare an application for deployment: a file tracer and a bundler. */
import { execFile } from 'node:child_process';
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { nodeFileTrace } from '@vercel/nft';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import webpack from 'webpack';
import { startStoreNode } from '../client/store-node.js';

const ROOT = join(import.meta.dirname, '../..');
let folder: string;
let project: string;

async function run(cwd: string, program: string, ...args: string[]): Promise<string> {
  return (await promisify(execFile)(program, args, { cwd })).stdout;
}

/** Copies a package with all that it depends on, because both tools would follow a link out of the project. */
function install(name: string): void {
  const [source, target] = [join(ROOT, 'node_modules', name), join(project, 'node_modules', name)];
  if (existsSync(target)) return;
  cpSync(source, target, { recursive: true });
  const { dependencies = {} } = JSON.parse(readFileSync(join(source, 'package.json'), 'utf8')) as {
    dependencies?: object;
  };
  Object.keys(dependencies).forEach(install);
}

/** Returns a program that prints `cherry`, and in which `load` stands for `require` or `await import`. */
function application(name: string, load: string, address: string): string {
  return `(async () => {
    const [{ DcacheClient }, { KeyvDcache }] = [${load}('${name}'), ${load}('${name}/keyv')];
    const client = new DcacheClient({ url: 'dcache://${address}', timeoutMs: 60000 });
    await new KeyvDcache(client).set('fruit', 'cherry');
    console.log(await client.get('keyv::fruit'));
    await client.close();
  })()`;
}

async function bundle(source: string, text: string): Promise<string> {
  writeFileSync(join(project, source), text);
  const path = mkdtempSync(join(folder, 'bundle-'));
  const output = { path, filename: 'main.js' };
  const options = { context: project, entry: `./${source}`, output, optimization: { minimize: false } };
  const compiler = webpack({ mode: 'production', target: 'node', ...options });
  const stats = await promisify(compiler.run.bind(compiler))();
  expect(stats?.toJson('errors-warnings')).toMatchObject({ errors: [], warnings: [] });
  return join(path, output.filename);
}

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'dcache-deployment-'));
  project = mkdtempSync(join(folder, 'project-'));
  writeFileSync(join(project, 'package.json'), '{ "private": true }');
  await run(project, process.execPath, join(ROOT, 'bin/package-client.mjs'), project);
  const packed = readdirSync(project).filter((name) => name.endsWith('.tgz'));
  await run(project, 'npm', 'install', '--offline', '--no-audit', '--no-fund', `./${packed.join()}`);
  for (const path of ['package.json', 'bundle/esm', 'bundle/commonjs', 'dist/base'])
    cpSync(join(ROOT, path), join(project, 'node_modules/dcache', path), { recursive: true });
  ['@grpc/grpc-js', '@bufbuild/protobuf'].forEach(install);
}, 300_000);

afterAll(() => rmSync(folder, { recursive: true, force: true }));

describe.each([
  ['dcache', 'dcache-client'],
  ['dcache-client', 'dcache'],
])('%s', (name, other) => {
  const loaders = [
    ['require', 'app.cjs'],
    ['await import', 'app.mjs'],
  ] as const;

  test.each(loaders)('works through %s among the files that @vercel/nft has found', async (load, source) => {
    const { node } = await startStoreNode();
    writeFileSync(join(project, source), application(name, load, node.address));
    const deployed = mkdtempSync(join(folder, 'deployed-'));
    const { fileList } = await nodeFileTrace([join(project, source)], { base: project });
    for (const file of fileList) cpSync(join(project, file), join(deployed, file));
    for (const flags of [[], ['--no-experimental-require-module']])
      expect(await run(deployed, process.execPath, ...flags, source)).toBe('cherry\n');
  });

  test.each(loaders)('works through %s in a webpack bundle', async (load, source) => {
    const { node } = await startStoreNode();
    const file = await bundle(source, application(name, load, node.address));
    expect(await run(folder, process.execPath, file)).toBe('cherry\n');
  });

  test('a webpack bundle that imports only DcacheError recognizes the errors of another copy', async () => {
    const text = `import { DcacheError } from '${name}'; globalThis.isOurs = (error) => error instanceof DcacheError;`;
    const file = await bundle('errors.mjs', text);
    const script = `require(${JSON.stringify(file)}); isOurs(new (require('${other}').DcacheError)('UNREACHABLE', 'x'))`;
    expect(await run(project, process.execPath, '-p', script)).toBe('true\n');
  });

  test('require and import give the same classes', async () => {
    const script = `import('${name}').then((all) => console.log(all.DcacheClient === require('${name}').DcacheClient))`;
    expect(await run(project, process.execPath, '-e', script)).toBe('true\n');
  });
});
