/**
 * Tests the package as a dependency outside the clone. It is installed in every way, each with a node and a client, and
 * used by every kind of application. Packages come from npm's cache where possible.
 */
import { execFile } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { withoutTypeCheck } from '../../bin/tooling/releases.mjs';
import type { Finding } from '../../src/cli/doctor/finding.js';
import { Child } from '../support/child.js';
import { freePorts } from '../support/free-ports.js';

const ROOT = join(import.meta.dirname, '../..');
const NPM = ['--no-audit', '--no-fund', '--prefer-offline', '--loglevel=error'];

interface Outcome {
  readonly exitCode: number | null;
  readonly output: string;
}

/** The directory of an application that depends on dcache. */
class Project {
  readonly folder: string;

  constructor(name: string) {
    this.folder = join(outsideDir, name);
    mkdirSync(join(this.folder, 'node_modules'), { recursive: true });
    this.write('package.json', '{ "private": true }');
  }

  write(path: string, text: string): void {
    writeFileSync(join(this.folder, path), text);
  }

  /** Links development tools of the clone into the project. */
  linkTools(...names: string[]): void {
    for (const name of names) {
      if (existsSync(join(this.folder, 'node_modules', name))) continue;
      mkdirSync(join(this.folder, 'node_modules', name, '..'), { recursive: true });
      symlinkSync(join(ROOT, 'node_modules', name), join(this.folder, 'node_modules', name));
    }
  }

  npm(...args: string[]): Promise<Outcome> {
    return this.run(npmScript, ...args, ...NPM);
  }

  /** Runs a script with Node. */
  async run(script: string, ...args: string[]): Promise<Outcome> {
    // npm may need them for its registry.
    const env = { NODE_EXTRA_CA_CERTS: process.env.NODE_EXTRA_CA_CERTS ?? '' };
    const child = new Child(script, [script, ...args], { cwd: this.folder, env });
    const { exitCode } = await child.exited;
    return { exitCode, output: child.stdout + child.stderr };
  }

  tool(path: string, ...args: string[]): Promise<Outcome> {
    return this.run(join(ROOT, 'node_modules', path), ...args);
  }

  get dcache(): string {
    return realpathSync(join(this.folder, 'node_modules/.bin/dcache'));
  }
}

let outsideDir: string;
let npmScript: string;
let packed: string;
/** A project with the packed file installed, shared by the tests that do not modify it. */
let installed: Project;
/** Returns the flags of a node of the installed package. */
let address: string;
const nodes: Child[] = [];

beforeAll(async () => {
  outsideDir = realpathSync(mkdtempSync(join(tmpdir(), 'dcache-package-')));
  npmScript = realpathSync(join(process.execPath, '../npm'));
  const packing = new Project('packing');
  expect(await packing.npm('pack', ROOT)).toMatchObject({ exitCode: 0 });
  packed = join(packing.folder, readdirSync(packing.folder).find((name) => name.endsWith('.tgz')) ?? '');
  installed = new Project('installed');
  expect(await installed.npm('install', packed)).toMatchObject({ exitCode: 0 });
  address = await startNode(installed);
});

afterAll(async () => {
  for (const node of nodes) {
    node.signal('SIGTERM');
    await node.exited;
  }
  rmSync(outsideDir, { recursive: true, force: true });
});

/**
 * Starts a node of the installed package, and sets the key fruit to cherry.
 * @returns Its address.
 */
async function startNode(project: Project, redisAddress = 'off'): Promise<string> {
  const [client, control] = await freePorts(2);
  const address = `127.0.0.1:${client}`;
  const installations = [
    '--listen',
    address,
    '--control-listen',
    `127.0.0.1:${control}`,
    '--peers',
    `n1=127.0.0.1:${control}`,
  ];
  // These default to fixed ports, which other test files use.
  const unused = ['http', 'redis-cluster', 'sentinel'].flatMap((port) => [`--${port}-listen`, 'off']);
  const others = [...unused, '--redis-listen', redisAddress, '--data-dir', join(project.folder, 'data')];
  const args = [project.dcache, 'node', 'start', '--mode', 'raft', '--id', 'n1', ...installations, ...others];
  const node = new Child('node', args, { cwd: project.folder });
  nodes.push(node);
  for (;;) {
    const { exitCode, output } = await project.run(project.dcache, 'kv', 'set', 'fruit', 'cherry', '-e', address);
    if (exitCode === 0) return address;
    if (!node.running) throw new Error(`${output}\n${node.tail}`);
  }
}

const CHERRY: Outcome = { exitCode: 0, output: 'cherry\n' };

const CLIENT = (address: string): string => `
  const client = new DcacheClient({ endpoints: ['${address}'] });
  client.get('fruit').then((value) => { console.log(value); return client.close(); });`;

/**
 * The development dependencies that a build needs. npm would install all of them, which takes minutes for the test
 * tools.
 */
const BUILD_TOOLS = ['@types/cli-progress', '@types/node', 'esbuild', 'typescript7', 'uplot'];

/**
 * Creates a repository of this project that lists only those dependencies, and no addon that has to be compiled. The
 * packed file covers the addon.
 */
async function repository(): Promise<string> {
  const folder = join(outsideDir, 'repository');
  const git = async (...args: string[]): Promise<void> => void (await promisify(execFile)('git', args));
  await git('clone', '--quiet', '--depth=1', `file://${ROOT}`, folder);
  const manifest = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as Record<string, unknown>;
  const tools = Object.entries(manifest['devDependencies'] as Record<string, string>);
  manifest['devDependencies'] = Object.fromEntries(tools.filter(([name]) => BUILD_TOOLS.includes(name)));
  delete (manifest['optionalDependencies'] as Record<string, string>)['@ronomon/reed-solomon'];
  writeFileSync(join(folder, 'package.json'), JSON.stringify(manifest));
  withoutTypeCheck(folder);
  const author = ['-c', 'user.name=test', '-c', 'user.email=test@localhost'];
  await git('-C', folder, ...author, 'commit', '--quiet', '--all', '--message=Only the tools of a build');
  return folder;
}

describe('installed from', () => {
  const read = async (project: Project, from: string): Promise<Outcome> => {
    project.write('main.mjs', `import { DcacheClient } from 'dcache'; ${CLIENT(from)}`);
    return project.run('main.mjs');
  };

  test('the tarball, it has a working node and client', async () => {
    expect(await read(installed, address)).toEqual(CHERRY);
  });

  test.each([
    ['the packed file, with install scripts blocked', () => Promise.resolve([packed, '--ignore-scripts'])],
    ['a git address', async () => [`git+file://${await repository()}`]],
  ])('%s, it has a working node and client', async (name, what) => {
    const project = new Project(name.replaceAll(/\W+/g, '-'));
    expect(await project.npm('install', ...(await what()))).toMatchObject({ exitCode: 0 });
    expect(await read(project, await startNode(project))).toEqual(CHERRY);
  });

  test('a git URL with install scripts blocked, it prints a remedy', async () => {
    const project = new Project('blocked');
    // npm then leaves the files of the package, without the build output.
    const files = join(project.folder, 'node_modules/dcache');
    cpSync(join(installed.folder, 'node_modules/dcache'), files, { recursive: true });
    for (const made of ['bundle', 'dist']) rmSync(join(files, made), { recursive: true });
    const { exitCode, output } = await project.run(join(files, 'bin/dcache'), 'kv', 'get', 'fruit');
    expect(exitCode).toBe(5);
    expect(output).toMatch(/^dcache was installed .* blocked.*: install it again with `--ignore-scripts=false`.*\n$/);
  });
});

describe('without addons', () => {
  const ADDONS = ['lmdb', 'reed-solomon', 'koffi', 'zstandard', 'xxhash', 'crc32'];

  /** Removes optional packages, but not the binary of lmdb, which takes minutes to compile. */
  function removeOptional(folder: string): void {
    const modules = join(folder, 'node_modules');
    const binaries = readdirSync(join(modules, '@node-rs')).filter((name) => !ADDONS.includes(name));
    for (const name of ['@ronomon', 'koffi', ...binaries.map((each) => `@node-rs/${each}`)])
      rmSync(join(modules, name), { recursive: true });
  }

  /** Runs the remedies from last to first, since those of the first checks do the most. */
  async function expectRepair(project: Project, program: string, missing: readonly string[]): Promise<void> {
    const faults = async (): Promise<readonly Finding[]> => {
      const { output } = await project.run(program, 'doctor', '--json', '-e', address, '--nodes', '1');
      const { findings } = JSON.parse(output) as { readonly findings: readonly Finding[] };
      return findings.filter(({ check, state }) => ADDONS.includes(check) && state !== 'ok');
    };
    const found = await faults();
    expect(found.map(({ check }) => check)).toEqual(missing);
    const env = { ...process.env, npm_config_audit: 'false', npm_config_prefer_offline: 'true' };
    for (const remedy of new Set(found.map(({ fix = '' }) => fix).toReversed())) {
      await promisify(execFile)('sh', ['-c', remedy], { cwd: outsideDir, env });
      expect((await faults()).map(({ fix }) => fix)).not.toContain(remedy);
    }
    expect(await faults()).toEqual([]);
  }

  test("doctor's remedies repair a project", async () => {
    const project = new Project('omitted');
    expect(await project.npm('install', packed, '--omit=optional', '--ignore-scripts')).toMatchObject({ exitCode: 0 });
    await expectRepair(project, project.dcache, ADDONS);
  });

  test("doctor's remedies repair a global installation", async () => {
    const project = new Project('global');
    const flags = ['--global', '--prefix', project.folder, '--ignore-scripts'];
    expect(await project.npm('install', packed, ...flags)).toMatchObject({ exitCode: 0 });
    removeOptional(join(project.folder, 'lib/node_modules/dcache'));
    await expectRepair(project, join(project.folder, 'bin/dcache'), ADDONS.slice(1));
  });
});

describe('a program that is', () => {
  beforeAll(() => installed.linkTools('@types/node', 'vitest', 'keyv', 'cache-manager'));

  const body = (): string => `${CLIENT(address)} new KeyvDcache(client);`;
  const asImport = (): string =>
    `import { DcacheClient } from 'dcache'; import { KeyvDcache } from 'dcache/keyv'; ${body()}`;
  const asRequire = (): string =>
    `const { DcacheClient } = require('dcache'); const { KeyvDcache } = require('dcache/keyv'); ${body()}`;

  test('CommonJS', async () => {
    installed.write('main.cjs', asRequire());
    expect(await installed.run('main.cjs')).toEqual(CHERRY);
    installed.write(
      'both.cjs',
      "import('dcache').then((one) => console.log(one.DcacheError === require('dcache').DcacheError));",
    );
    expect(await installed.run('both.cjs')).toEqual({ exitCode: 0, output: 'true\n' });
  });

  test.each([
    ['module', 'node16', 'node16'],
    ['module', 'nodenext', 'nodenext'],
    ['module', 'es2022', 'bundler'],
    ['commonjs', 'node16', 'node16'],
    ['commonjs', 'nodenext', 'nodenext'],
    ['commonjs', 'commonjs', 'node10'],
  ])('TypeScript, type %s, module %s, moduleResolution %s', async (type, module, moduleResolution) => {
    installed.write('package.json', JSON.stringify({ type }));
    installed.write('main.ts', asImport());
    const application = readFileSync(join(ROOT, 'test/client/programs/application.ts'), 'utf8');
    installed.write('application.ts', application.replace(/^.*\/\/ refused: /gm, '// @ts-expect-error\n$&'));
    const compilerOptions = {
      strict: true,
      exactOptionalPropertyTypes: true,
      // The declarations of cache-manager need it.
      allowSyntheticDefaultImports: true,
      target: 'es2022',
      types: ['node'],
      // The compiler's own declarations: those of packages are checked.
      skipDefaultLibCheck: true,
      module,
      moduleResolution,
      outDir: 'out',
    };
    installed.write('tsconfig.json', JSON.stringify({ compilerOptions, files: ['main.ts', 'application.ts'] }));
    expect(await installed.tool('typescript/bin/tsc')).toEqual({ exitCode: 0, output: '' });
    expect(await installed.run('out/main.js')).toEqual(CHERRY);
  });

  test.each([
    ['esm', asImport],
    ['esm', asRequire],
    ['cjs', asImport],
    ['cjs', asRequire],
  ] as const)('an esbuild bundle, format %s, run elsewhere', async (format, source) => {
    installed.write('main.js', source());
    const esbuild = await import('esbuild');
    const outfile = join(outsideDir, `elsewhere-${format}-${source.name}`, format === 'esm' ? 'main.mjs' : 'main.cjs');
    const installations = { absWorkingDir: installed.folder, entryPoints: ['main.js'], outfile };
    const { warnings } = await esbuild.build({ ...installations, bundle: true, platform: 'node', format });
    expect(warnings).toEqual([]);
    expect(await installed.run(outfile)).toEqual(CHERRY);
  });

  const TEST = `
    test('reads, and refuses', async () => {
      const client = new DcacheClient({ endpoints: [ADDRESS], codec: jsonCodec });
      await client.set('user', { roles: ['reader'] });
      expect(await client.get('user')).toStrictEqual({ roles: ['reader'] });
      await expect(client.set('user', 1, { ttl: 1 })).rejects.toThrow(DcacheError);
      expect(await new KeyvDcache(client).has('user')).toBe(false);
      await client.close();
    });`;

  async function embeddingTest(dataDir: string): Promise<string> {
    const [listen, controlListen] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
    const unused = { httpListen: 'off', redisListen: 'off', redisClusterListen: 'off', sentinelListen: 'off' };
    const ports = { listen, controlListen, peers: [`n1=${controlListen}`], ...unused };
    const options = { mode: 'raft', id: 'n1', dataDir, logLevel: 'error', ...ports };
    return `
      test('embeds a node', async () => {
        const { node, closeLog } = await startNode(${JSON.stringify(options)});
        const client = new DcacheClient({ endpoints: [node.config.clientListen], timeoutMs: 300000 });
        expect(await client.increment('visits')).toBe(1n);
        await client.close();
        await node.stop();
        await closeLog();
      }, 300000);`;
  }

  test('a Jest test with the default configuration', async () => {
    const tests = new Project('jest');
    cpSync(join(installed.folder, 'node_modules'), join(tests.folder, 'node_modules'), {
      recursive: true,
      verbatimSymlinks: true,
    });
    const names = `const { DcacheClient, DcacheError, jsonCodec, startNode } = require('dcache');
      const { KeyvDcache } = require('dcache/keyv');`;
    tests.write('a.test.js', `${names} const ADDRESS = '${address}'; ${TEST} ${await embeddingTest('embedded')}`);
    const { exitCode, output } = await tests.tool('jest/bin/jest.js');
    expect(output).toContain('2 passed');
    expect(exitCode).toBe(0);
  });

  test('a Vitest test with the default configuration', async () => {
    const names = `import { expect, test } from 'vitest';
      import { DcacheClient, DcacheError, jsonCodec, startNode } from 'dcache';
      import { KeyvDcache } from 'dcache/keyv';`;
    installed.write('b.test.mjs', `${names} const ADDRESS = '${address}'; ${TEST} ${await embeddingTest('embedded')}`);
    const { exitCode, output } = await installed.tool('vitest/vitest.mjs', 'run', 'b.test.mjs');
    expect(output).toContain('2 passed');
    expect(exitCode).toBe(0);
  });
});
