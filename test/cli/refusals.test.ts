/** Tests usage errors that are detected before any cluster is contacted: the message, and the exit code for scripts. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { freePorts } from '../support/free-ports.js';
import { runInProcess, type CommandOptions } from '../support/run-in-process.js';

let folder: string;
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'dcache-refusals-'));
});
afterAll(() => rmSync(folder, { recursive: true }));

/** The command fails with this message on stderr and nothing else, and without a stack trace. */
async function expectFailure(
  args: readonly string[],
  exitCode: number,
  message: string | RegExp,
  env: CommandOptions['env'] = {},
): Promise<void> {
  const answer = await runInProcess(args, { cwd: folder, env });
  const output = args.join(' ');
  expect(answer.stderr, output).toMatch(message);
  expect(answer.exitCode, `${output}: ${answer.stderr}`).toBe(exitCode);
  expect(answer.stdout, output).toBe('');
  expect(answer.stderr, output).not.toMatch(/^ {4}at /m);
}

test('suggests the intended command', async () => {
  await expectFailure(
    ['kv', 'gte', 'fruit'],
    2,
    'error: there is no command "dcache kv gte"; did you mean "dcache kv get"?\n',
  );
  await expectFailure(['clutser', 'status'], 2, 'did you mean "dcache cluster status"?');
  await expectFailure(['kv', 'frobnicate'], 2, /available: .*kv del, .*kv get, .*kv set/);
});

test('reports the invalid flag or argument, and the allowed values', async () => {
  await expectFailure(['kv', 'get', 'fruit', '--tiemout', '5s'], 2, '--tiemout');
  await expectFailure(
    ['kv', 'get', 'fruit', '--timeout', '5'],
    2,
    'error: --timeout is "5"; it must be a number with a unit: ms, s, m, h or d, like 500ms or 5s\n',
  );
  await expectFailure(['kv', 'get'], 2, 'Missing 1 required arg');
  await expectFailure(['node', 'start', '--nodes', 'three'], 2, /--nodes.*\n?.*three/);
  await expectFailure(['node', 'start', '--mode', 'rafft'], 5, 'error: --mode is "rafft"; it must be raft or ecc\n');
  await expectFailure(
    ['node', 'start', '--listen', 'here'],
    5,
    'error: --listen is "here"; it must be host:port, like 127.0.0.1:7101\n',
  );
});

test('reads flags from the environment, and reports the source of an invalid one', async () => {
  await expectFailure(['node', 'start'], 5, '--log-level is "loud"', { DCACHE_LOG_LEVEL: 'loud' });
});

test('reports which constraint an erasure code violates, and options of the other mode', async () => {
  for (const [flags, reason] of [
    ['--mode ecc --k 2 --m 2', 'error: RS(2, 2): k must be a majority of the 4 nodes: choose m below k'],
    ['--mode raft --k 2 --m 1', 'error: --k is "2"; it must be omitted in raft mode: it applies to --mode ecc'],
  ] as const) {
    await expectFailure(['node', 'start', ...flags.split(' ')], 5, reason);
    await expectFailure(['cluster', 'start', ...flags.split(' ')], 5, reason);
  }
  for (const [flags, reason] of [
    ['--k 3 --m 2 --nodes 4', 'needs 5 nodes, there are 4'],
    ['--k 0 --m 0', 'k must be a positive integer'],
    ['--k 3', 'given together with --m'],
    ['--k 3 --m 2 --max-memory 1mb', '15mb at least for RS(3, 2)'],
    ['--lease-ms 700', 'heartbeatTimeoutMs'],
  ] as const) {
    await expectFailure(['node', 'start', '--mode', 'ecc', ...flags.split(' ')], 5, reason);
  }
});

test('reports the file, line, field and allowed values for an invalid configuration file', async () => {
  const tryFile = async (text: string, message: string | RegExp): Promise<void> => {
    writeFileSync(join(folder, 'dcache.yaml'), text);
    await expectFailure(['node', 'start', '--config', 'dcache.yaml'], 5, message);
  };
  await tryFile(
    'mode: raft\nlissten: 127.0.0.1:1\n',
    /^error: dcache\.yaml, line 2: unknown field "lissten"; .*listen/,
  );
  await tryFile('mode: raft\n\ntickMs: soon\n', 'error: dcache.yaml, line 3: tickMs must be a whole number\n');
  await tryFile('mode: [raft\n', /^error: dcache\.yaml, line \d+: /);
  await tryFile(
    'logLevel: loud\n',
    'error: dcache.yaml, line 1: logLevel is "loud"; it must be debug, info, warn, error or fatal\n',
  );
  await expectFailure(['node', 'start', '--config', 'absent.yaml'], 5, 'error: the configuration file cannot be read:');
});

test('reports how many nodes responded when none does', async () => {
  const addresses = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const env = { DCACHE_ENDPOINTS: addresses.join(',') };
  await expectFailure(['kv', 'get', 'fruit'], 3, `error: none of 2 nodes is reachable: ${addresses.join(', ')}`, env);
  await expectFailure(['cluster', 'status'], 3, `no node is reachable at ${addresses.join(', ')}`, env);
});

test('shows the stack trace with --debug', async () => {
  const { stderr } = await runInProcess(['node', 'start', '--mode', 'mirror', '--debug']);
  expect(stderr).toMatch(/^ {4}at /m);
});

test('reports errors in JSON for scripts', async () => {
  const { exitCode, stdout } = await runInProcess(['node', 'start', '--mode', 'mirror', '--json']);
  expect(exitCode).toBe(5);
  expect(JSON.parse(stdout)).toMatchObject({
    error: { code: 'CONFIG_INVALID', outcome: 'not-done', retryable: false },
  });
});
