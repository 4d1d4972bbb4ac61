/**
 * Tests the kv commands in pipes and shells, and with closed or full streams. Each command runs in its own process,
 * against a real node.
 */
import { spawn, type ChildProcess, type ChildProcessWithoutNullStreams, type StdioOptions } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { DCACHE, ProcessCluster } from '../support/process-cluster.js';
import { NEEDS_DEV_FULL, NEEDS_LINUX } from '../support/requirements.js';
import { runInProcess } from '../support/run-in-process.js';

let cluster: ProcessCluster;

beforeAll(async () => {
  cluster = await ProcessCluster.start({ mode: 'raft', nodes: 1 });
});

afterAll(() => cluster.stop());

interface Result {
  readonly exitCode: number | null;
  readonly out: string;
  readonly err: string;
}

/** Starts `dcache` with the cluster as its endpoints. */
function start(args: readonly string[]): ChildProcessWithoutNullStreams;
function start(args: readonly string[], stdio: StdioOptions): ChildProcess;
function start(args: readonly string[], stdio: StdioOptions = 'pipe'): ChildProcess {
  const env = { ...process.env, DCACHE_ENDPOINTS: cluster.endpoints.join(',') };
  return spawn(process.execPath, [DCACHE, ...args], { env, stdio });
}

/** Runs a command line in a shell. */
function shell(script: string): Promise<Result> {
  const env = { ...process.env, DCACHE_ENDPOINTS: cluster.endpoints.join(',') };
  const child = spawn('sh', ['-c', `dcache() { "${process.execPath}" "${DCACHE}" "$@"; }; ${script}`], {
    env,
    cwd: cluster.folder,
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  let out = '';
  let err = '';
  child.stdout.on('data', (text: Buffer) => (out += text.toString('latin1')));
  child.stderr.on('data', (text: Buffer) => (err += text.toString()));
  return new Promise((resolve) => child.once('close', (exitCode) => resolve({ exitCode, out, err })));
}

test('bytes round-trip unchanged, and the output for shells stays compatible', async () => {
  const script = `
    printf 'a\\000\\377\\n\\n' | dcache kv set exact && dcache kv get exact | od -An -tx1
    echo cherry | dcache kv set fruit && echo "[$(dcache kv get fruit)]"
    echo notes | gzip -c | dcache kv set notes.gz && dcache kv get notes.gz | gunzip`;
  expect((await shell(script)).out).toBe('OK\n 61 00 ff 0a 0a\nOK\n[cherry]\nOK\nnotes\n');
});

test('empty stdin does not empty a key', async () => {
  const script = `
    dcache kv set full cherry
    : | dcache kv set full; echo $?; dcache kv set full < /dev/null; echo $?; dcache kv get full; echo
    dcache kv set full ""; dcache kv get full; : > empty; dcache kv set full < empty`;
  const { out, err } = await shell(script);
  expect(out).toBe('OK\n2\n2\ncherry\nOK\nOK\n');
  expect(err).toBe('error: no value: stdin is empty. Write an empty value as ""\n'.repeat(2));
});

test("a value omitted in a loop is not read from the rest of the loop's input", NEEDS_LINUX, async () => {
  const script = `
    printf 'x1\\nx2\\nx3\\n' > names.txt
    while read -r k; do dcache kv set "$k" $VALUE; echo "$k $?"; done < names.txt
    dcache kv scan x; { read -r k; dcache kv set "$k" --file -; } < names.txt; dcache kv get x1; dcache kv set x2 < names.txt`;
  const { out, err } = await shell(script);
  expect(out).toBe('x1 2\nx2 2\nx3 2\nOK\nx2\nx3\nOK\n');
  expect(err).toContain('such as the input of a loop');
});

test('a value that is missing in a loop over a pipe causes a warning, and a usual piped value does not', async () => {
  const loop = `printf 'p1\\np2\\np3\\n' | while read -r k; do dcache kv set "$k" $VALUE; done`;
  const note = 'the value came from stdin: several lines, 6 bytes\n';
  expect(await shell(loop)).toEqual({ exitCode: 0, out: 'OK\n', err: note });
  expect((await shell(loop.replace('kv set', 'kv append'))).err).toBe(note);
  const commonUsage = `
    echo v | dcache kv set p; printf 'a\\nb' > lines; dcache kv set p < lines; cat lines | dcache kv set p --file -
    cat lines | gzip -c | dcache kv set p; cat lines | dcache kv set p --json > /dev/null; dcache kv set p "$(cat lines)"`;
  expect(await shell(commonUsage)).toEqual({ exitCode: 0, out: 'OK\n'.repeat(5), err: '' });
});

test('a command exits successfully when its output is closed', async () => {
  for (const args of ['kv scan', 'kv dump', '--help', 'cluster status --watch']) {
    const child = start(args.split(' '));
    child.stdout.once('data', () => child.stdout.destroy());
    expect(await new Promise((resolve) => child.once('exit', resolve)), args).toBe(0);
  }
});

test('a full disk behind stdout is reported, and the request is still executed', NEEDS_DEV_FULL, async () => {
  const full = openSync('/dev/full', 'w');
  const child = start(['kv', 'set', 'told', 'nobody'], ['ignore', full, 'pipe']);
  closeSync(full);
  let err = '';
  child.stderr?.on('data', (text: Buffer) => (err += text.toString()));
  expect(await new Promise((resolve) => child.once('close', resolve))).toBe(6);
  expect(err).toMatch(/^error: the output cannot be written: ENOSPC.*\n$/);
  const env = { DCACHE_ENDPOINTS: cluster.endpoints.join(',') };
  expect((await runInProcess(['kv', 'get', 'told'], { env })).stdout).toBe('nobody');
  for (const command of ['get', 'dump']) {
    const toFullDisk = ['kv', command, 'told', '--output', '/dev/full'];
    expect(await runInProcess(toFullDisk, { env })).toMatchObject({ exitCode: 6 });
  }
});
