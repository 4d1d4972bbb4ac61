/** Bounds the work of a node's routine events by counts (I140 and I141). `npm run bench -- large-node` times them. */
import { beforeAll, expect, test } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import { SegmentTable } from '../../../src/core/store/segments/segment-table.js';
import { type Cost, LargeNodeModel } from './large-node-model.js';

const [SMALL, LARGE] = [1_500, 6_000];
const costs = new Map<number, Map<string, Cost>>();

/** The methods through which segments, shards and lists of them are reached. */
const COUNTED: readonly (readonly [object, readonly string[]])[] = [
  [SegmentTable.prototype, ['get', 'maybe']],
  [Map.prototype, ['get', 'set', 'delete']],
  [Set.prototype, ['add']],
  [prototypeOf(new Map().keys()), ['next']],
  [prototypeOf(new Set().keys()), ['next']],
  // All generators share it, including `SegmentTable.all` and the passes.
  [
    prototypeOf(
      prototypeOf(
        (function* () {
          yield;
        })(),
      ),
    ),
    ['next'],
  ],
];

function prototypeOf(value: object): object {
  return Reflect.getPrototypeOf(value) ?? {};
}

async function countCalls(model: LargeNodeModel, event: () => Promise<void>): Promise<Cost> {
  let calls = 0;
  const undo = COUNTED.flatMap(([prototype, names]) =>
    names.map((name) => {
      const original = Reflect.get(prototype, name) as (...args: unknown[]) => unknown;
      Reflect.set(prototype, name, function (this: unknown, ...args: unknown[]) {
        calls++;
        return original.apply(this, args);
      });
      return () => Reflect.set(prototype, name, original);
    }),
  );
  try {
    return await model.costOf(event, () => calls);
  } finally {
    for (const restore of undo) restore();
  }
}

beforeAll(async () => {
  for (const segments of [SMALL, LARGE]) {
    const model = await LargeNodeModel.filled(segments);
    const byEvent = new Map<string, Cost>();
    for (const [name, event] of model.events()) byEvent.set(name, await countCalls(model, event));
    costs.set(segments, byEvent);
  }
}, 120_000);

/** Returns the events that cost more than `perSegment` for each additional segment. */
function growing(figure: keyof Cost, perSegment: number): readonly string[] {
  return [...costs.get(LARGE)!].flatMap(([name, cost]) =>
    cost[figure] - costs.get(SMALL)!.get(name)![figure] > perSegment * (LARGE - SMALL) ? name : [],
  );
}

test('no event-loop iteration grows with the number of segments', () => {
  expect(growing('largest', 0.25)).toEqual([]);
});

test('a short absence neither verifies nor indexes the segments', () => {
  // The reports on the use of keys read the age of each segment.
  expect(growing('total', 10).filter((name) => name.includes('absence'))).toEqual([
    'long absence of a data holder',
    'long absence of a parity holder',
  ]);
});

test.each([
  [0.8, 0],
  [1.1, 2],
])('missing %d times the limit of a backlog makes a node compare %i partitions', async (share, lists) => {
  const model = await LargeNodeModel.filled(10);
  await model.absence(3, 'backlog', Math.round((share * LIMITS.minBacklogBytes) / 4096));
  expect(model.cluster.sent.get('transfer-begin') ?? 0).toBe(lists);
});
