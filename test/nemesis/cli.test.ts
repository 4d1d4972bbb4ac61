import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { historyHeader } from '../checker/history-file.js';
import { parseArguments, type RunArguments } from './arguments.js';
import { nemesis } from './cli.js';
import { isOutage } from './faults.js';

let folder = '';
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'dcache-nemesis-test-'));
});
afterAll(() => rmSync(folder, { recursive: true }));

function runOf(...args: string[]): RunArguments {
  const parsed = parseArguments(args);
  if (typeof parsed === 'string' || parsed.type !== 'run') throw new Error(`${args.join(' ')} is not understood`);
  return parsed.run;
}

test('omitted options use their defaults', () => {
  expect(runOf()).toMatchObject({
    shape: { mode: 'ecc', nodes: 5, code: { k: 3, m: 2 } },
    protocol: 'grpc',
    seed: 1,
    firstRound: 1,
    lengthMs: 60_000,
    redundancyBoundMs: 120_000,
  });
  expect(runOf('--nodes', '3').shape.code).toEqual({ k: 2, m: 1 });
  expect(runOf('--mode', 'raft', '--minutes', '0.5')).toMatchObject({ shape: { nodes: 3 }, lengthMs: 30_000 });
  expect(runOf('--only', 'pause,kill').kinds).toEqual(['kill', 'pause']);
  expect(runOf('--network', 'namespaces').kinds).not.toContain('slow');
  expect(runOf().kinds).not.toContain('flap');
  expect(runOf('--gray', '--only', 'flap,kill').kinds).toEqual(['kill', 'flap']);
});

test('all nodes are killed under default settings, but neither without a journal nor in a combined run', () => {
  expect(runOf().persist).toBeUndefined();
  const outagesOf = (...args: string[]): readonly string[] => runOf(...args).kinds.filter(isOutage);
  for (const args of [[], ['--mode', 'raft'], ['--persist', 'always'], ['--network', 'namespaces']])
    expect(outagesOf(...args)).toEqual(['crash-many', 'crash-all']);
  for (const args of [['--persist', 'stop'], ['--persist', 'off'], ['--combined']])
    expect(outagesOf(...args)).toEqual([]);
});

test.each([
  [['--mode', 'both'], /--mode is raft or ecc/],
  [['--protocol', 'http'], /--protocol is grpc, redis or redis-cluster/],
  [['--seed', '1.5'], /--seed is a whole number/],
  [['--round', '0'], /--round is an integer from 1/],
  [['--minutes', '0'], /--minutes is a number above 0/],
  [['--whole-within', 'soon'], /--whole-within is a number/],
  [['--network', 'wires'], /--network is proxies or namespaces/],
  [['--network', 'namespaces', '--only', 'slow'], /"slow" is none/],
  [['--only', 'kill,flood'], /"flood" is none/],
  [['--mode', 'raft', '--nodes', '2'], /tolerates no failure/],
  [['--nodes', '4', '--k', '2', '--m', '2'], /k must be a majority/],
  [['--programs', '--only', 'kill'], /--only takes bullmq, celery, rq/],
  [['--programs', '--jobs', '0'], /--jobs is an integer/],
  [['--combined', '--nodes', '3'], /--nodes is at least 4/],
  [['--combined', '--channels'], /--combined excludes/],
  [['--persist', 'sometimes'], /everysec/],
  [['--mode', 'raft', '--persist', 'always'], /needs ecc mode/],
  [['--full'], /needs --combined/],
  [['--hours', '1'], /--hours/],
])('%j is refused with the reason', (args, reason) => {
  expect(parseArguments(args)).toMatch(reason);
});

/** A history in which "b" was acknowledged, and `read` was read afterwards. */
function saved(read: string): string {
  const lines = [
    historyHeader('kv'),
    '{"type":"invoke","id":0,"client":"c0","key":"k","input":{"type":"set","value":"b"},"timeMs":1}',
    '{"type":"done","id":0,"result":{"type":"set","applied":true,"version":5},"timeMs":2}',
    '{"type":"invoke","id":1,"client":"c1","key":"k","input":{"type":"get"},"timeMs":3}',
    `{"type":"done","id":1,"result":{"type":"get","value":${read},"version":5},"timeMs":4}`,
  ];
  const file = join(folder, 'history.jsonl');
  writeFileSync(file, `${lines.join('\n')}\n`);
  return file;
}

test('a saved history is rechecked', async () => {
  const out: string[] = [];
  expect(await nemesis(['--judge', saved('"b"')], (line) => out.push(line))).toBe(0);
  expect(await nemesis(['--judge', saved('null')], (line) => out.push(line))).toBe(1);
  expect(out.join('\n')).toMatch(/linearizable[^]*key k: these answers contradict each other/);
  expect(await nemesis(['--judge', join(folder, 'missing')], (line) => out.push(line))).toBe(2);
});
