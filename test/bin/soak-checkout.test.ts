import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { RELEASE_CACHE } from '../../bin/tooling/releases.mjs';
import { withCheckout } from '../../bin/tooling/soak-checkout.mjs';
import { needs } from '../support/requirements.js';

let root: string;
let printed: string[];

const git = (...args: string[]): void =>
  void execFileSync('git', ['-c', 'user.name=A', '-c', 'user.email=a@example.com', ...args], { cwd: root });
const read = (tree: string, path: string): string => readFileSync(join(tree, path), 'utf8');

function write(tree: string, path: string, text: string): void {
  mkdirSync(dirname(join(tree, path)), { recursive: true });
  writeFileSync(join(tree, path), text);
}

function commit(text: string): void {
  write(root, 'code', text);
  git('add', '.');
  git('commit', '--quiet', '--no-gpg-sign', '-m', text);
}

const inCheckout = <T>(use: (checkout: string) => T | Promise<T>, revision = 'HEAD'): Promise<T> =>
  withCheckout(
    root,
    revision,
    async (checkout) => use(checkout),
    (line) => void printed.push(line),
  );

describe('the checkout of a soak run', needs('git', spawnSync('git', ['--version']).status === 0), () => {
  beforeEach(() => {
    [root, printed] = [mkdtempSync(join(tmpdir(), 'dcache-soak-')), []];
    git('init', '--quiet');
    write(root, '.gitignore', 'node_modules\n.test-runs\n');
    write(root, 'node_modules/.package-lock.json', '{}');
    write(root, 'node_modules/a/index.js', 'package');
    commit('first');
  });
  afterEach(() => rmSync(root, { recursive: true }));

  test('names uncommitted changes, and has neither them nor later ones', async () => {
    write(root, 'code', 'edited');
    await inCheckout((checkout) => {
      commit('second');
      rmSync(join(root, 'node_modules'), { recursive: true });
      expect([read(checkout, 'code'), read(checkout, 'node_modules/a/index.js')]).toEqual(['first', 'package']);
    });
    expect(printed).toContain('These uncommitted changes are not tested:\n   M code');
  });

  test('can have an earlier commit, but no unknown one', async () => {
    commit('second');
    expect(await inCheckout((checkout) => read(checkout, 'code'), 'HEAD~')).toBe('first');
    await expect(inCheckout(() => {}, 'nothing')).rejects.toThrow('needs a commit');
  });

  test('is removed after a failure', async () => {
    await expect(inCheckout(() => Promise.reject(new Error('failed')))).rejects.toThrow('failed');
    expect(readdirSync(join(root, '.test-runs'))).toEqual([]);
  });

  test('replaces that of a killed run, but not that of a running one', async () => {
    write(root, '.test-runs/soak/pid', String(spawnSync('git', ['--version']).pid));
    write(root, '.test-runs/soak/checkout/code', 'left');
    await inCheckout(async (checkout) => {
      await expect(inCheckout(() => {})).rejects.toThrow('already soaking');
      expect(read(checkout, 'code')).toBe('first');
    });
  });

  test('shares the releases that are built', async () => {
    await inCheckout((checkout) => write(checkout, `${RELEASE_CACHE}/abc/built`, ''));
    expect(await inCheckout((checkout) => existsSync(join(checkout, RELEASE_CACHE, 'abc/built')))).toBe(true);
  });
});
