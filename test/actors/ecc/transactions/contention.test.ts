/** Counts the attempts and runs of contending cross-partition transactions, on three nodes in virtual time. */
import { beforeEach, expect, test } from 'vitest';
import { fromLatin1 } from '../../../../src/base/bytes.js';
import { DcacheError } from '../../../../src/base/errors.js';
import { NULL_LOGGER } from '../../../../src/base/log.js';
import { Prng } from '../../../../src/base/prng.js';
import type { KvRequest } from '../../../../src/protocol/requests.js';
import { KeyWatch } from '../../../../src/core/store/watch/key-watch.js';
import { encodeProgram } from '../../../../src/redis/program/program.js';
import { requestFor } from '../../../../src/redis/requests/program-request.js';
import { NodeScripts } from '../../../../src/redis/server/node-scripts.js';
import { newMap } from '../../../core/cluster/some-maps.js';
import { commandsRequest, repliesIn } from '../../../simulator/transaction-clients.js';
import { askOnce } from '../../../support/callers.js';
import { VirtualNodes } from '../virtual-nodes.js';

const CLIENTS = 200;
const HOT_KEYS = ['queues', 'queue', 'total'];

let nodes: VirtualNodes;

beforeEach(async () => {
  nodes = new VirtualNodes(3, undefined, () => {
    const watch = new KeyWatch();
    const { engine } = new NodeScripts(NULL_LOGGER, watch);
    return { watch, scripts: engine };
  });
  await nodes.updateMap(1, newMap(2, 1, 4));
});

function countOf(step: 'attempt' | 'round' | 'run'): number {
  const series = nodes.nodes.flatMap(({ metrics }) => metrics.countersOf('transactionSteps'));
  return series.reduce((sum, { labels, value }) => sum + (labels['step'] === step ? value.total : 0), 0);
}

async function repliesTo(requests: readonly KvRequest[]): Promise<readonly (readonly unknown[] | undefined)[]> {
  return (await nodes.executeAll(requests, 5_000, () => undefined)).map((outcome) => {
    if (outcome === undefined || outcome instanceof DcacheError) throw outcome ?? new Error('a request has no reply');
    return repliesIn(outcome);
  });
}

const increments = (keys: readonly string[]): KvRequest =>
  commandsRequest(
    keys.map(fromLatin1),
    keys.map((key) => ['incr', key]),
    false,
  );
const reads = (keys: readonly string[]): KvRequest =>
  commandsRequest(
    keys.map(fromLatin1),
    keys.map((key) => ['get', key]),
    true,
  );
const eachClient = <T>(make: (client: number) => T): T[] => Array.from({ length: CLIENTS }, (_, i) => make(i));

function script(source: string, keys: readonly string[]): KvRequest {
  const scope = { database: 0, isCluster: false, declared: keys.length, prefixes: [] };
  const program = encodeProgram({ text: fromLatin1(source), args: [], protocol: 2, scope });
  return requestFor(keys.map(fromLatin1), { program, readsOnly: false });
}

test.each<[string, (client: number) => KvRequest]>([
  ['first', (i) => increments([...HOT_KEYS, `own:${i}`])],
  ['last', (i) => increments([`own:${i}`, ...HOT_KEYS])],
  ['in varying order', (i) => increments([...HOT_KEYS.slice(i % 3), `own:${i}`, ...HOT_KEYS.slice(0, i % 3)])],
  [
    'undeclared',
    (i) =>
      script(`for _, key in ipairs({KEYS[1], '${HOT_KEYS.join("', '")}'}) do redis.call('INCR', key) end return {}`, [
        `own:${i}`,
      ]),
  ],
])('transactions share attempts if their hot keys are %s', async (_, requestOf) => {
  await repliesTo(eachClient(requestOf));
  expect(countOf('attempt')).toBeLessThan(CLIENTS / 4);
  expect(await repliesTo([reads(HOT_KEYS)])).toEqual([HOT_KEYS.map(() => String(CLIENTS))]);
});

test('transactions share attempts if they overlap without a common key', async () => {
  const prng = new Prng(1);
  const accounts = Array.from({ length: 50 }, (_, i) => `account:${i}`);
  await repliesTo(eachClient(() => increments([prng.pick(accounts), prng.pick(accounts), prng.pick(accounts)])));
  expect(countOf('attempt')).toBeLessThan(CLIENTS / 2);
  const [balances = []] = await repliesTo([reads(accounts)]);
  expect(balances.reduce((sum: number, each) => sum + Number(each), 0)).toBe(3 * CLIENTS);
});

test('readers of hot keys see transactions atomically, and share their retries', async () => {
  const replies = await repliesTo(eachClient((i) => (i % 2 === 0 ? increments : reads)([`own:${i}`, ...HOT_KEYS])));
  for (const reply of replies) expect(new Set(reply?.slice(1)).size).toBe(1);
  // Each reader first tries alone, without locks.
  expect(countOf('attempt')).toBeLessThan(CLIENTS / 2 + CLIENTS / 4);
});

test('a script runs once when it has been seen to derive its other keys', async () => {
  const source = `redis.call('INCR', KEYS[2] .. ':lock') return {redis.call('INCR', KEYS[2] .. ':attempts')}`;
  const keys = (job: number): string[] => ['jobs', `job:${job}`];
  const costOf = async (job: number): Promise<number[]> => {
    await repliesTo([increments([`job:${job}:lock`, `job:${job}:attempts`])]);
    const before = [countOf('round'), countOf('run')];
    expect(await repliesTo([script(source, keys(job))])).toEqual([[2]]);
    return [countOf('round'), countOf('run')].map((count, i) => count - (before[i] ?? 0));
  };
  expect([await costOf(1), await costOf(2), await costOf(3)]).toEqual([
    [2, 2],
    [1, 1],
    [1, 1],
  ]);
});

test('consumers that share an attempt do not run again for each page of their list', async () => {
  const elements = Array.from({ length: 5_000 }, (_, i) => String(i).padEnd(100, '.'));
  await repliesTo([commandsRequest([fromLatin1('jobs')], [['rpush', 'jobs', ...elements]], false)]);
  const take = (i: number): KvRequest =>
    commandsRequest(
      [fromLatin1('jobs'), fromLatin1(`own:${i}`)],
      [['lmove', 'jobs', `own:${i}`, 'left', 'left']],
      false,
    );
  expect((await repliesTo(eachClient(take))).flat().toSorted()).toEqual(elements.slice(0, CLIENTS).toSorted());
  expect(countOf('run')).toBeLessThan(3 * CLIENTS);
});

test('a queue that takes longer than the timeout fails no request whose deadline may be extended', async () => {
  const [count, timeoutMs] = [8_000, 100];
  const failures: DcacheError[] = [];
  let done = 0;
  for (let i = 0; i < count; i++) {
    askOnce(nodes.node(1 + (i % 3)).side, increments([`own:${i}`, ...HOT_KEYS]), timeoutMs, {
      onReply: () => done++,
      onFailure: (error) => failures.push(error),
      hasDeadline: false,
    });
  }
  await nodes.scheduler.advance(2 * timeoutMs);
  expect(done).toBeLessThan(count);
  await nodes.scheduler.advance(20 * timeoutMs);
  expect([done, failures]).toEqual([count, []]);
  expect(await repliesTo([reads(HOT_KEYS)])).toEqual([HOT_KEYS.map(() => String(count))]);
});
