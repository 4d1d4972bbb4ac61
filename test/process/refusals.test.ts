/** Tests usage errors and refused requests: the message, and the exit code for scripts. */
import { createServer, type Server } from 'node:net';
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect } from 'vitest';
import { parseAddress } from '../../src/base/address.js';
import { DcacheError } from '../../src/index.js';
import { Child } from '../support/child.js';
import { DCACHE } from '../support/process-cluster.js';
import { getText, scenario, setText, type Scenario } from './harness.js';

/** The command fails with this message on stderr and nothing else, and without a stack trace. */
async function expectFailure(
  scenario: Scenario,
  args: readonly string[],
  exitCode: number,
  message: string | RegExp,
  env: Readonly<Record<string, string>> = {},
): Promise<void> {
  const answer = await scenario.cli(args, { env });
  const output = args.join(' ');
  expect(answer.stderr, output).toMatch(message);
  expect(answer.exitCode, `${output}: ${answer.stderr}`).toBe(exitCode);
  expect(answer.stdout, output).toBe('');
  expect(answer.stderr, output).not.toMatch(/^ {4}at /m);
}

/** Listens on the port, as another program would. */
async function occupy(address: string): Promise<Server> {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen({ ...parseAddress(address) }, resolve));
  return server;
}

describe.concurrent('the command line', () => {
  scenario('of an unbuilt clone says what to run', async (scenario) => {
    mkdirSync(join(scenario.folder, 'bin'));
    for (const file of ['dcache', 'node-version.mjs'])
      copyFileSync(join(DCACHE, '..', file), join(scenario.folder, 'bin', file));
    writeFileSync(join(scenario.folder, 'package.json'), '{"type": "module", "engines": {"node": ">=20.19"}}');
    const child = new Child('unbuilt dcache', [join(scenario.folder, 'bin/dcache'), 'kv', 'get', 'fruit'], {
      cwd: scenario.folder,
    });
    expect((await child.exited).exitCode).toBe(5);
    expect(child.stderr).toMatch(/^dcache is not built yet.*\n\n {4}npm run quickstart/);
  });

  scenario('names a port in use and the flag that chooses another', async (scenario) => {
    await scenario.plan('n1', 'n2', 'n3');
    const { client, control, http } = scenario.planOf('n1');
    for (const [address, flag] of [
      [client, '--listen'],
      [control, '--control-listen'],
      [http, '--http-listen'],
    ] as const) {
      const server = await occupy(address);
      const answer = await scenario.cli(scenario.startCommand('n1'));
      expect(answer.exitCode, answer.stderr).toBe(5);
      expect(answer.stderr).toContain(address.split(':')[1]);
      expect(answer.stderr).toContain(`${flag}`);
      await new Promise((resolve) => server.close(resolve));
    }
  });
});

scenario('a cluster that serves refuses keys and values that are too large, naming the limit', async (scenario) => {
  await scenario.startAll();
  const longKey = 'k'.repeat(64 * 1024 + 1);
  await expectFailure(
    scenario,
    ['kv', 'get', longKey],
    2,
    'error: the key has 65537 bytes; a key has 1 to 65536 bytes\n',
  );
  await expectFailure(scenario, ['kv', 'get', ''], 2, 'error: the key is empty; a key has 1 to 65536 bytes\n');

  writeFileSync(join(scenario.folder, 'large'), Buffer.alloc(256 * 1024 * 1024 + 1));
  await expectFailure(
    scenario,
    ['kv', 'set', 'fruit', '--file', 'large'],
    2,
    'error: the value has 268435457 bytes, at most 268435456 are allowed; split it over several keys\n',
  );
});

scenario('a write that a cut-off leader has taken is reported as unknown, and may well be done', async (scenario) => {
  await scenario.startAll();
  const writeWhileIsolated = async (): Promise<unknown> => {
    const leader = await scenario.leader();
    const others = ['n1', 'n2', 'n3'].filter((id) => id !== leader);
    const client = scenario.client(leader);
    await setText(client, 'fruit', 'apple');
    for (const id of others) scenario.node(id).signal('SIGSTOP');
    const failure: unknown = await client.set('fruit', 'cherry', { timeoutMs: 1_500 }).catch((error: unknown) => error);
    for (const id of others) scenario.node(id).signal('SIGCONT');
    return failure;
  };
  // On a busy machine the change succeeds if the others have not stopped yet, and is refused if the leader has noticed.
  const failure = await scenario.until('a partitioned leader has accepted a write', async () => {
    const outcome = await writeWhileIsolated();
    return outcome instanceof DcacheError && outcome.outcome === 'unknown' ? outcome : undefined;
  });
  expect(failure).toMatchObject({ code: 'DEADLINE_EXCEEDED', outcome: 'unknown' });
  expect(String(failure)).toContain('the write may or may not have been applied');
  expect(['apple', 'cherry']).toContain(await getText(scenario.client(), 'fruit'));
});
