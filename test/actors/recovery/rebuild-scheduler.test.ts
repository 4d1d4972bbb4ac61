import { beforeEach, expect, test } from 'vitest';
import { RebuildScheduler, type RebuildPriority } from '../../../src/actors/recovery/rebuild-scheduler.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

const UNIT_BYTES = 1_000;
const NODES = 5;

let scheduler: VirtualScheduler;
let hasSpace: boolean;
let turns: RebuildScheduler;
/** The rebuilds that have started, in order. */
let started: string[];
let finishers: Map<string, (error?: Error) => void>;

beforeEach(() => {
  scheduler = new VirtualScheduler();
  hasSpace = true;
  turns = new RebuildScheduler({ unitBytes: UNIT_BYTES, hasSpace: () => hasSpace }, () => NODES, scheduler);
  started = [];
  finishers = new Map();
});

function run(name: string, priority: RebuildPriority): ReturnType<RebuildScheduler['run']> {
  return turns.run(() => {
    started.push(name);
    return new Promise((resolve, reject) => {
      finishers.set(name, (error) => (error === undefined ? resolve() : reject(error)));
    });
  }, priority);
}

async function finish(name: string): Promise<void> {
  finishers.get(name)?.();
  await scheduler.settle();
}

test('four background and sixteen urgent rebuilds run at a time, in order of arrival', async () => {
  for (let i = 0; i < 6; i++) run(`p${i}`, 'background');
  await scheduler.settle();
  for (let i = 0; i < 18; i++) run(`u${i}`, 'urgent');
  await scheduler.settle();
  const urgent = Array.from({ length: 16 }, (_, i) => `u${i}`);
  expect(started).toEqual(['p0', 'p1', 'p2', 'p3', ...urgent]);
  await finish('p2');
  expect(started.at(-1)).toBe('p4');
  await finish('u0');
  expect(started.at(-1)).toBe('u16');
});

test('concurrency is limited by the memory for their combined buffers', async () => {
  const bytesPerRebuild = UNIT_BYTES * (NODES + 2);
  turns = new RebuildScheduler(
    { unitBytes: UNIT_BYTES, hasSpace: (bytes) => bytes <= 3 * bytesPerRebuild },
    () => NODES,
    scheduler,
  );
  for (let i = 0; i < 6; i++) run(`u${i}`, 'urgent');
  await scheduler.settle();
  expect(started).toEqual(['u0', 'u1', 'u2']);
  await finish('u1');
  expect(started.at(-1)).toBe('u3');
});

test('while memory is short they run one by one, the urgent first', async () => {
  hasSpace = false;
  run('p0', 'background');
  run('p1', 'background');
  await scheduler.settle();
  run('u0', 'urgent');
  await scheduler.settle();
  expect(started).toEqual(['p0']);
  await finish('p0');
  await finish('u0');
  expect(started).toEqual(['p0', 'u0', 'p1']);
});

test('a background rebuild becomes urgent when a request waits for it', async () => {
  for (let i = 0; i < 4; i++) run(`p${i}`, 'background');
  run('p4', 'background');
  const { prioritize } = run('p5', 'background');
  await scheduler.settle();
  prioritize();
  await scheduler.settle();
  expect(started).toEqual(['p0', 'p1', 'p2', 'p3', 'p5']);
});

test('prioritizing a running rebuild changes nothing', async () => {
  const { prioritize, done } = run('p0', 'background');
  await scheduler.settle();
  prioritize();
  await finish('p0');
  await done;
  for (let i = 1; i <= 5; i++) run(`p${i}`, 'background');
  await scheduler.settle();
  expect(started).toEqual(['p0', 'p1', 'p2', 'p3', 'p4']);
});

test('a failed rebuild rejects, and frees its slot', async () => {
  const failing = run('p0', 'background');
  for (let i = 1; i <= 4; i++) run(`p${i}`, 'background');
  await scheduler.settle();
  finishers.get('p0')?.(new Error('no rebuild'));
  await expect(failing.done).rejects.toThrow('no rebuild');
  await scheduler.settle();
  expect(started.at(-1)).toBe('p4');
});

test('beside clients, the wait for a background rebuild delays the next one, but no urgent one', async () => {
  scheduler.background.onClientWork();
  run('p0', 'background');
  await scheduler.advance(4);
  await finish('p0');
  run('p1', 'background');
  run('u0', 'urgent');
  await scheduler.advance(20);
  expect(started).toEqual(['p0', 'u0']);
  await scheduler.advance(20);
  expect(started.at(-1)).toBe('p1');
});
