/**
 * Tests nodes and commands in environments that lack something usual: a log reader, a terminal, a user name or an init
 * process.
 */
import { spawn, spawnSync, type ChildProcess, type StdioOptions } from 'node:child_process';
import { closeSync, constants, existsSync, openSync, readFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { DCACHE, ProcessCluster } from '../support/process-cluster.js';
import { NEEDS_DEV_FULL, needs } from '../support/requirements.js';
import { until } from '../support/until.js';

const works = (command: string, ...args: string[]): boolean => spawnSync(command, args).status === 0;
const MAY_CHANGE_USER = works('setpriv', '--reuid=10001', '--regid=10001', '--clear-groups', 'true');
const CAN_RUN_AS_PID_1 = works('unshare', '--pid', '--fork', '--kill-child', 'true');
const HAS_TERMINALS = works('script', '--version');

/** Each test has its own single-node cluster, so that it affects no other test. */
const IDS = ['n1', 'n2', 'n3', 'n4', 'n5', 'n6', 'n7', 'n8', 'n9'] as const;
type Id = (typeof IDS)[number];

const cluster = new ProcessCluster({ mode: 'raft', nodes: 1 });
beforeAll(() => cluster.plan(...IDS));
const running = new Set<ChildProcess>();
afterAll(async () => {
  for (const child of running) child.kill('SIGKILL');
  await cluster.stop();
});

function nodeCommand(id: Id, flags: Readonly<Record<string, string>> = {}): string[] {
  return [DCACHE, ...cluster.startCommand(id, { peers: `${id}=${cluster.planOf(id).control}`, ...flags })];
}

interface Started {
  readonly child: ChildProcess;
  readonly exited: Promise<number | NodeJS.Signals | null>;
}

function start(command: string, args: readonly string[], stdio: StdioOptions, env: NodeJS.ProcessEnv = {}): Started {
  const child = spawn(command, args, { cwd: cluster.folder, stdio, env: { ...process.env, ...env } });
  running.add(child);
  const exited = new Promise<number | NodeJS.Signals | null>((resolve) =>
    child.once('exit', (code, signal) => {
      running.delete(child);
      resolve(code ?? signal);
    }),
  );
  return { child, exited };
}

const serves = (id: Id): Promise<unknown> =>
  until(`${id} serves`, async () => (await cluster.status(id))?.nodes.some(({ role }) => role === 'leader'));

describe('a node whose log has no reader', () => {
  test('continues when the reader has exited, and stops cleanly', async () => {
    const { child, exited } = start(process.execPath, nodeCommand('n1'), ['ignore', 'ignore', 'pipe']);
    await serves('n1');
    child.stderr?.destroy();
    child.kill('SIGTERM');
    expect(await exited).toBe(0);
  });

  test.each([
    { id: 'n7', flags: {}, exitCode: 0 },
    { id: 'n8', flags: { 'log-format': 'json' }, exitCode: 0 },
    { id: 'n9', flags: { listen: 'here' }, exitCode: 5 },
  ] as const)('exits although its pipe is full: $flags', async ({ id, flags, exitCode }) => {
    const path = join(cluster.folder, `pipe-${id}`);
    expect(works('mkfifo', path)).toBe(true);
    const unread = openSync(path, constants.O_RDWR | constants.O_NONBLOCK);
    expect(() => {
      for (;;) writeSync(unread, Buffer.alloc(4_096));
    }).toThrow('EAGAIN');
    const log = openSync(path, 'w');
    const { child, exited } = start(process.execPath, nodeCommand(id, flags), ['ignore', log, log]);
    if (exitCode === 0) {
      await serves(id);
      child.kill('SIGTERM');
    }
    expect(await exited).toBe(exitCode);
    for (const fd of [log, unread]) closeSync(fd);
  });

  // Only Linux has a file that is always full.
  test('starts and stops where the disk of the log is full', NEEDS_DEV_FULL, async () => {
    const { child, exited } = start(process.execPath, nodeCommand('n2'), [
      'ignore',
      'ignore',
      openSync('/dev/full', 'w'),
    ]);
    await serves('n2');
    child.kill('SIGTERM');
    expect(await exited).toBe(0);
  });

  test('stops cleanly when its terminal is closed', needs('script from util-linux', HAS_TERMINALS), async () => {
    const reported = join(cluster.folder, 'exit-code');
    const command = [process.execPath, ...nodeCommand('n3')].join(' ');
    const { child } = start('script', ['-qec', `trap '' HUP; ${command}; echo $? > ${reported}`, '/dev/null'], 'pipe');
    const report = await cluster.untilServing('n3');
    child.kill('SIGKILL');
    // A shell forwards the signals that it receives.
    const pid = report.nodes[0]?.pid ?? 0;
    process.kill(pid, 'SIGHUP');
    try {
      const code = await until(
        'the node has exited',
        () => existsSync(reported) && readFileSync(reported, 'utf8').trim(),
        {
          deadlineMs: 40_000,
        },
      );
      expect(code).toBe('0');
    } finally {
      if (!existsSync(reported)) process.kill(pid, 'SIGKILL'); // it has been orphaned
    }
  });
});

test('a command that cannot print its error still has its exit code', async () => {
  const { child, exited } = start(process.execPath, [DCACHE, 'kv', 'gte'], ['ignore', 'ignore', 'pipe']);
  child.stderr?.destroy();
  expect(await exited).toBe(2);
});

test('a log in JSON format contains only JSON, from the first line to the last', async () => {
  const { child, exited } = start(process.execPath, nodeCommand('n4', { 'log-format': 'json' }), [
    'ignore',
    'ignore',
    'pipe',
  ]);
  let text = '';
  child.stderr?.on('data', (piece: Buffer) => (text += piece.toString()));
  await serves('n4');
  child.kill('SIGTERM');
  expect(await exited).toBe(0);
  const refused = start(process.execPath, [DCACHE, 'node', 'start', '--listen', 'here'], ['ignore', 'ignore', 'pipe'], {
    DCACHE_LOG_FORMAT: 'json',
  });
  refused.child.stderr?.on('data', (piece: Buffer) => (text += piece.toString()));
  expect(await refused.exited).toBe(5);
  const output = text
    .trimEnd()
    .split('\n')
    .map((line) => (JSON.parse(line) as { readonly msg: string }).msg);
  expect(output).toContain('n4 has stopped');
  expect(output.at(-1)).toMatch(/^--listen is "here"/);
});

test('a node that was started with nohup outlives the terminal', async () => {
  const { child, exited } = start('nohup', [process.execPath, ...nodeCommand('n5')], ['ignore', 'pipe', 'pipe']);
  await serves('n5');
  child.kill('SIGHUP');
  child.kill('SIGTERM');
  expect(await exited).toBe(0);
});

describe('a user without an /etc/passwd entry', needs('root, to change the user', MAY_CHANGE_USER), () => {
  test.each([{ HOME: '/' }, {}])('runs commands with no more than %o', (env) => {
    const as = ['--reuid=10001', '--regid=10001', '--clear-groups', process.execPath, DCACHE, '--version'];
    const { stdout, stderr, status } = spawnSync('setpriv', as, {
      encoding: 'utf8',
      env: { PATH: process.env.PATH, ...env },
    });
    expect([status, stderr]).toEqual([0, '']);
    expect(stdout).toMatch(/^dcache\//);
  });
});

describe('the first process of a container', needs('root, for a PID namespace', CAN_RUN_AS_PID_1), () => {
  /** Returns the pid of the process that `unshare` has started. */
  const childOf = (pid: number): Promise<number> =>
    until(
      'the process has a child',
      () => Number(readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8')) || undefined,
    );

  test('exits on a signal, like any other command', async () => {
    const args = ['--pid', '--fork', '--kill-child', process.execPath, DCACHE, 'kv', 'load', '-'];
    const { child, exited } = start('unshare', args, ['pipe', 'pipe', 'pipe']);
    const pid = await childOf(child.pid ?? 0);
    // The handler for SIGQUIT is installed last. Node's own earlier handler for SIGTERM does not count.
    const listens = (): boolean => /^SigCgt:.*[4-7c-f]$/m.test(readFileSync(`/proc/${pid}/status`, 'utf8'));
    await until('the process handles signals', listens);
    process.kill(pid, 'SIGTERM');
    expect(await exited).toBe(143);
  });

  test('stops cleanly as a node that gets two signals at once', async () => {
    const args = ['--pid', '--fork', '--kill-child', process.execPath, ...nodeCommand('n6')];
    const { child, exited } = start('unshare', args, 'ignore');
    await serves('n6');
    const pid = await childOf(child.pid ?? 0);
    process.kill(pid, 'SIGSTOP');
    for (const signal of ['SIGTERM', 'SIGINT', 'SIGCONT']) process.kill(pid, signal);
    expect(await exited).toBe(0);
  });

  test('exits on a later signal while it is stopping', async () => {
    const module = pathToFileURL(join(DCACHE, '../../dist/platform/system/stop-signals.js')).href;
    const program = `(await import('${module}')).handleStopSignals({ onStop() {} }); setInterval(() => {}, 1000); console.log('ready')`;
    const args = ['--pid', '--fork', '--kill-child', process.execPath, '--input-type=module', '-e', program];
    const { child, exited } = start('unshare', args, 'pipe');
    await new Promise((resolve) => child.stdout?.once('data', resolve));
    const pid = await childOf(child.pid ?? 0);
    await until(
      'the process has exited',
      () => child.exitCode !== null || spawnSync('kill', ['-TERM', String(pid)]).status !== 0,
    );
    expect(await exited).toBe(143);
  });
});
