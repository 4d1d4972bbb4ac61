/** Tests the client in applications that block the event loop, fake the timers, or throw in listeners. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { afterEach, beforeAll, expect, test } from 'vitest';
import { DcacheClient } from '../../src/client/client.js';
import { FakeNode, mapAnswers } from '../support/fake-node.js';
import { requireBuild } from '../support/dist.js';
import { eccTopology } from '../support/topology.js';
import { waitFor } from '../support/wait-for.js';

beforeAll(requireBuild);

const cleanups: (() => Promise<void>)[] = [];

afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function nodeAndClient(): Promise<{ readonly node: FakeNode; readonly client: DcacheClient }> {
  const node = await FakeNode.start(mapAnswers());
  const client = new DcacheClient({ endpoints: [node.address] });
  cleanups.push(
    () => node.kill(),
    () => client.close(),
  );
  return { node, client };
}

/**
 * Returns the output of a program that has a `client` of the node. It runs in another process, so that the two do not
 * share timers. Its stdin is closed when `whileRunning` has finished.
 */
async function outputOf(node: FakeNode, program: string, whileRunning?: () => Promise<void>): Promise<string> {
  const library = new URL('../../dist/index.js', import.meta.url).href;
  const fullProgram = `
    import { readFileSync } from 'node:fs';
    import { mock } from 'node:test';
    import { DcacheClient } from '${library}';
    const client = new DcacheClient({ endpoints: ['${node.address}'] });
    ${program}
    await client.close();`;
  const running = promisify(execFile)(process.execPath, ['--input-type=module', '-e', fullProgram]);
  const [{ stdout }] = await Promise.all([running, whileRunning?.().finally(() => running.child.stdin?.end())]);
  return stdout;
}

test('a reply that arrived while the application was busy is accepted, however late it is read', async () => {
  const { node, client } = await nodeAndClient();
  const program = `
    await client.count();
    const answers = Array.from({ length: 50 }, (_, i) => client.set('key ' + i, 'v', { timeoutMs: 100 }));
    const turn = () => new Promise((next) => setImmediate(next));
    await turn();
    await turn();
    // The event loop is blocked until the deadlines have passed and the node has replied.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 600);
    readFileSync(0);
    console.log((await Promise.allSettled(answers)).filter(({ status }) => status === 'fulfilled').length);`;
  const untilReplied = async (): Promise<void> => {
    await waitFor('all requests have arrived', () => node.received.length >= 51);
    // The node sends this reply after the others.
    await client.count();
  };
  expect(await outputOf(node, program, untilReplied)).toBe('50\n');
});

test('with fake timers, requests are answered and time out, before and after the timers advance', async () => {
  const { node } = await nodeAndClient();
  const answers = mapAnswers();
  node.answer = (request, timeoutMs) =>
    request.type === 'count' ? new Promise(() => undefined) : answers(request, timeoutMs);
  const program = `
    mock.timers.enable({ apis: ['Date', 'setTimeout', 'setInterval', 'setImmediate'] });
    await client.set('fruit', 'cherry');
    mock.timers.tick(3_600_000);
    console.log(await client.get('fruit'));
    console.log(await client.count({ timeoutMs: 50 }).catch(({ code }) => code));`;
  expect(await outputOf(node, program)).toBe('cherry\nDEADLINE_EXCEEDED\n');
});

test("a listener's exception reaches the process, the other listeners are called, and the client continues", async () => {
  const { node, client } = await nodeAndClient();
  const others = process.listeners('uncaughtException');
  process.removeAllListeners('uncaughtException');
  const thrown: unknown[] = [];
  process.on('uncaughtException', (error) => thrown.push(error));
  cleanups.push(() => {
    process.removeAllListeners('uncaughtException');
    for (const listener of others) process.on('uncaughtException', listener);
    return Promise.resolve();
  });
  const error = new Error('the pager is unreachable');
  let reported = 0;
  client.on('loss', () => {
    throw error;
  });
  client.on('loss', () => reported++);
  node.setTopology(eccTopology([node.address], 1, [node.address], 1, [0]));
  await client.set('fruit', 'cherry');
  node.setTopology(eccTopology([node.address], 1, [node.address], 2, [1]));
  await waitFor('the loss is reported', () => reported === 1 && thrown.length === 1);
  expect(thrown).toEqual([error]);
  expect(await client.get('fruit')).toBe('cherry');
});

test('one signal for many requests causes no leak warning, and aborts them all', async () => {
  const { node, client } = await nodeAndClient();
  await client.count();
  node.answer = () => new Promise(() => undefined);
  const warnings: string[] = [];
  const onWarning = ({ name }: Error): void => void warnings.push(name);
  process.on('warning', onWarning);
  const controller = new AbortController();
  const pending = client.mget(
    Array.from({ length: 50 }, (_, i) => `key ${i}`),
    { signal: controller.signal },
  );
  await waitFor('they arrive', () => node.received.length === 51);
  controller.abort();
  await expect(pending).rejects.toMatchObject({ code: 'CANCELLED', failures: { length: 50 } });
  process.off('warning', onWarning);
  expect(warnings).toEqual([]);
});
