import { beforeEach, expect, test } from 'vitest';
import { ProgramQueues } from '../../../../src/actors/ecc/transactions/program-queues.js';

interface Program {
  readonly names: readonly string[];
  readonly joinsAny?: boolean;
}

let nowMs: number;
let queues: ProgramQueues<Program>;
/** The batches that are running, with each program written as its one-letter keys. */
let running: Map<string, () => void>;

beforeEach(() => {
  queues = new ProgramQueues(() => nowMs);
  nowMs = 0;
  running = new Map();
});

function run(waiting: Program[]): Promise<readonly Program[]> {
  const batch = waiting.splice(0);
  const label = batch.map(({ names }) => names.join('')).join(' ');
  return new Promise((resolve) => running.set(label, () => resolve(batch)));
}

function add(...programs: string[]): void {
  for (const keys of programs) void queues.add({ names: keys.split('') }, run);
}

async function finish(label: string): Promise<string[]> {
  running.get(label)?.();
  running.delete(label);
  await Promise.resolve();
  return [...running.keys()];
}

test('programs wait behind those with which they share a key, also indirectly', async () => {
  add('ab', 'cb', 'cd', 'xy');
  expect([...running.keys()]).toEqual(['ab', 'xy']);
  expect(await finish('ab')).toEqual(['xy', 'cb cd']);
});

test('a program that links two queues moves its keys to the older one', async () => {
  add('ab', 'xy', 'yb', 'y');
  expect(await finish('xy')).toEqual(['ab']);
  expect(await finish('ab')).toEqual(['yb y']);
});

test('a key whose queue has ended opens a new one', async () => {
  add('ab', 'xy', 'yb');
  await finish('ab');
  await finish('yb');
  add('y');
  expect([...running.keys()]).toEqual(['xy', 'y']);
});

test('finished programs leave no state behind', async () => {
  add('aab', 'b');
  await finish('aab');
  expect([queues.has('a'), queues.has('b')]).toEqual([false, true]);
  await finish('b');
  expect(queues.isEmpty).toBe(true);
});

test('unrelated programs share attempts only on a busy node, and not behind a stalled one', async () => {
  const addAny = (name: string): void => void queues.add({ names: [name, `/${name}`], joinsAny: true }, run);
  for (let i = 0; i < 19; i++) addAny(String(i));
  expect(running.size).toBe(16);
  add('x');
  nowMs = 500;
  addAny('late');
  expect((await finish('0/0')).slice(15)).toEqual(['x', 'late/late', '16/16 17/17 18/18']);
});
