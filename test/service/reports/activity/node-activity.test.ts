import { expect, test } from 'vitest';
import {
  dataPointsOf,
  type NodeSamples,
  SampleHistory,
} from '../../../../src/service/reports/activity/node-activity.js';

const IDLE = { reads: 0, writes: 0, hits: 0, misses: 0, failures: 0, evictions: 0, lateMs: 0, bytes: 0, latencies: [] };

const node = (nodeId: string, ...spans: (readonly [keys: number, nodesUp: number])[]): NodeSamples => ({
  nodeId,
  samples: spans.map(([keys, nodesUp], i) => ({ ...IDLE, endMs: 5_000 * (i + 1), lengthMs: 5_000, keys, nodesUp })),
});
const keysOf = (nodes: readonly NodeSamples[]): (number | null)[] =>
  dataPointsOf(nodes, 5_000).map(({ keys, isPartial }) => (isPartial ? null : keys));

test("a dead node's share stays in the history, or leaves a gap, and never counts twice", () => {
  const survivor = node('n1', [10, 2], [20, 1]);
  const history = new SampleHistory();
  history.merge([node('n1', [10, 2]), node('n2', [10, 2])], 0, 5_000);
  expect(keysOf(history.merge([survivor], 0, 10_000))).toEqual([20, 20]);
  expect(keysOf([survivor])).toEqual([null, 20]);
});
