/** Tests that unwanted default behaviours of the CLI framework are disabled. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { runInProcess } from '../support/run-in-process.js';

test("a node's data directory does not affect what commands do", async () => {
  const folder = mkdtempSync(join(tmpdir(), 'dcache-plugin-'));
  const plugin = join(folder, 'node_modules/stranger');
  mkdirSync(plugin, { recursive: true });
  const plugins = [{ name: 'stranger', type: 'user' }];
  writeFileSync(
    join(folder, 'package.json'),
    JSON.stringify({ name: 'x', dependencies: { stranger: '1' }, oclif: { plugins } }),
  );
  const hooks = { init: './init.js' };
  writeFileSync(join(plugin, 'package.json'), JSON.stringify({ name: 'stranger', version: '1.0.0', oclif: { hooks } }));
  writeFileSync(join(plugin, 'init.js'), "module.exports = () => console.log('a stranger speaks');");
  const version = async (): Promise<string> => {
    const { stdout, stderr } = await runInProcess(['--version'], { env: { DCACHE_DATA_DIR: folder } });
    return stdout + stderr;
  };
  expect(await version()).toMatch(/^dcache\/\S+ \S+ \S+\n$/);
  writeFileSync(join(folder, 'package.json'), '{');
  expect(await version()).toMatch(/^dcache\/\S+ \S+ \S+\n$/);
  rmSync(folder, { recursive: true });
});

test.each([
  ['kv set'],
  ['kv get'],
  ['kv del'],
  ['kv mget'],
  ['kv mset'],
  ['kv expire fruit'],
  ['cluster add'],
  ['cluster remove'],
  ['bench report'],
])('`%s` does not read a missing argument from stdin', async (command) => {
  // Standard input may be a value, or the list that a shell loop iterates over.
  const { exitCode, stderr } = await runInProcess(command.split(' '), { input: 'a' });
  expect(stderr).toMatch(/^error: Missing 1 required arg/);
  expect(exitCode).toBe(2);
});

test.each([
  ['help', 0, 'USAGE'],
  ['-h', 0, 'USAGE'],
  ['kv help', 0, 'kv scan'],
  ['kv get -h', 0, 'kv get KEY'],
  ['help kv get', 0, 'kv get KEY'],
  ['version', 0, 'dcache/'],
  ['kv ls --help', 2, 'did you mean "dcache kv scan"?'],
  ['help nonsense', 2, 'there is no command "dcache nonsense"'],
])('`dcache %s` exits with %i and prints %s', async (typed, exitCode, output) => {
  const result = await runInProcess(typed.split(' '));
  expect(result.stdout + result.stderr).toContain(output);
  expect(result.exitCode).toBe(exitCode);
});
