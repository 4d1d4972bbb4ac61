/** Tests the built bundle that `bin/dcache` runs. */
import { isAscii } from 'node:buffer';
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from 'vitest';
import { requireBuild } from '../support/dist.js';

const ROOT = join(import.meta.dirname, '../..');

beforeAll(requireBuild);

describe('bundle/', () => {
  test('has every command at its manifest path', () => {
    const manifest = JSON.parse(readFileSync(join(ROOT, 'oclif.manifest.json'), 'utf8')) as {
      commands: Record<string, { relativePath: string[] }>;
    };
    const files = Object.values(manifest.commands).map(({ relativePath }) => relativePath.join('/'));
    expect(files.length).toBeGreaterThan(10);
    for (const file of files) expect(file).toMatch(/^bundle\//);
    expect(files.filter((file) => !existsSync(join(ROOT, file)))).toEqual([]);
  });

  test('has the threads at the paths from which they are started', () => {
    for (const file of [
      'bundle/node/control-thread.js',
      'bundle/node/log-thread.js',
      'bundle/node/backup/conversion-thread.js',
      'bundle/platform/threads/codec-pool/worker.js',
      'bundle/platform/threads/dictionary-trainer/worker.js',
    ]) {
      expect([file, existsSync(join(ROOT, file))]).toEqual([file, true]);
    }
  });

  test('gives a module a URL with the same path to the project root as its source', () => {
    const { stdout, stderr } = spawnSync(process.execPath, ['bin/dcache', '--version'], {
      cwd: ROOT,
      encoding: 'utf8',
    });
    const { version } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as { version: string };
    expect(stderr).toBe('');
    expect(stdout).toContain(`dcache/${version} `);
  });

  test('does not load the compiler to look for sources, though NODE_ENV is "test"', () => {
    const probeScript = `import { createRequire } from 'node:module';
      const { cache } = createRequire('file:///');
      process.on('exit', () => console.log(JSON.stringify(Object.keys(cache))));`;
    const watched = ['--import', `data:text/javascript,${encodeURIComponent(probeScript)}`];
    const { stdout, stderr } = spawnSync(
      process.execPath,
      [...watched, 'bin/dcache', 'kv', 'get', 'fruit', '--endpoints', '127.0.0.1:1'],
      { cwd: ROOT, encoding: 'utf8', env: { ...process.env, NODE_ENV: 'test' } },
    );
    expect(stderr).toContain('no node is reachable at 127.0.0.1:1');
    const loaded = JSON.parse(stdout) as string[];
    expect(loaded.filter((file) => file.includes('/node_modules/typescript/'))).toEqual([]);
  });

  test('keeps constants constant, and mutable bindings mutable', () => {
    const start = readFileSync(join(ROOT, 'bundle/cli/commands/node/start.js'), 'utf8');
    expect(start).toMatch(/\bconst\sPROBE_MS=\s?\d+;/);
    expect(start).toMatch(/\bconst\sReceiver=\s?class\b/);
    expect(start).toMatch(/\bvar\slastAddress=/);
  });

  test('is ASCII, which V8 keeps with one byte per character', () => {
    const files = readdirSync(join(ROOT, 'bundle')).filter((file) => file.endsWith('.js'));
    expect(files.length).toBeGreaterThan(0);
    expect(files.filter((file) => !isAscii(readFileSync(join(ROOT, 'bundle', file))))).toEqual([]);
  });

  test('has the notices of bundled packages, also of those in the web pages and those without a licence file', () => {
    const notices = readFileSync(join(ROOT, 'bundle/THIRD-PARTY-NOTICES.txt'), 'utf8');
    for (const name of ['@grpc/grpc-js', '@oclif/core', 'pino', 'uplot', 'zod'])
      expect(notices).toContain(readFileSync(join(ROOT, 'node_modules', name, 'LICENSE'), 'utf8').trim());
    for (const holder of ['Buf Technologies', 'Google Inc.', 'Meta Platforms']) expect(notices).toContain(holder);
  });

  describe('imports only Node built-ins and', () => {
    const { dependencies, optionalDependencies, devDependencies } = JSON.parse(
      readFileSync(join(ROOT, 'package.json'), 'utf8'),
    ) as Record<'dependencies' | 'optionalDependencies' | 'devDependencies', Record<string, string>>;
    const installed = Object.keys({ ...dependencies, ...optionalDependencies });
    let texts: readonly string[] = [];

    beforeAll(() => {
      const files = readdirSync(join(ROOT, 'bundle'), { recursive: true, encoding: 'utf8' });
      texts = files
        .filter((file) => file.endsWith('.js'))
        .map((file) => readFileSync(join(ROOT, 'bundle', file), 'utf8'));
    });

    /** Returns the package names that the pattern matches in any file. */
    const named = (pattern: RegExp): readonly string[] => {
      const names = texts.flatMap((text) => [...text.matchAll(pattern)].map(([, name = '']) => name));
      return [...new Set(names)].filter((name) => !isBuiltin(name)).sort();
    };

    test('its installed dependencies, at startup', () => {
      const names = named(/\bimport\b[^;"]*from\s*"([^".][^"]*)"/g);
      expect(names).toContain('lmdb');
      expect(names.filter((name) => !installed.includes(name))).toEqual([]);
    });

    test('those and the memcached client, a development dependency, on demand', () => {
      const names = named(/\bimport\(\s*"([^".][^"]*)"/g).filter((name) => !installed.includes(name));
      expect(names).toEqual(['memjs']);
      expect(Object.keys(devDependencies)).toEqual(expect.arrayContaining(names));
    });
  });
});
