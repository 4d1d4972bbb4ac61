import { expect, test } from 'vitest';
import { valueSources } from '../compression/value-sources.js';
import { sampleWorkload, standardWorkloads, type Phase } from './workloads.js';

const SCALE = 0.000_105;

function commandsOf({ count, begin }: Phase): string[][] {
  const next = begin();
  return Array.from({ length: count }, () => next().map((word) => Buffer.from(word).toString('latin1')));
}

const keysOf = (phase: Phase): Set<string | undefined> => new Set(commandsOf(phase).map(([, key]) => key));
const workloads = [...standardWorkloads(SCALE), ...valueSources(undefined).map((each) => sampleWorkload(each, SCALE))];

test.each(workloads)('$name gives every system the same commands', ({ load, changes }) => {
  for (const phase of [load, ...changes]) expect(commandsOf(phase)).toEqual(commandsOf(phase));
});

test.each(workloads)('$name loads each key once, and then changes only those keys', ({ load, changes }) => {
  const loaded = keysOf(load);
  expect(loaded.size).toBe(load.count);
  expect(changes.flatMap((phase) => [...keysOf(phase)]).filter((key) => !loaded.has(key))).toEqual([]);
});

test.each(standardWorkloads(SCALE))('$name writes values of many sizes', ({ load }) => {
  const firstValueOf = (command: string[]): string | undefined => command[command[0] === 'HSET' ? 3 : 2];
  expect(new Set(commandsOf(load).map((command) => firstValueOf(command)?.length)).size).toBeGreaterThan(20);
});

test('the deletions leave every tenth key', () => {
  const [{ load, changes } = expect.unreachable()] = workloads;
  const deleted = keysOf(changes.at(-1) ?? load);
  const loaded = [...keysOf(load)];
  expect(loaded.filter((key) => !deleted.has(key))).toEqual(loaded.filter((_, i) => i % 10 === 0));
});
