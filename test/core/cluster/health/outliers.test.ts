import { expect, test } from 'vitest';
import { compareNodes } from '../../../../src/core/cluster/health/outliers.js';
import { NODES, reportsOf, type Symptoms } from './some-reports.js';

function outliers(reports: ReturnType<typeof reportsOf>): string {
  const compared = [...compareNodes(reports, String)];
  return compared.flatMap(([nodeId, { outlier }]) => (outlier ? `${nodeId} ${outlier.cause}` : [])).join();
}

test.each<[string, string, Symptoms, Symptoms?]>([
  ['a distant node', 'n1 network', { minMs: 50, maxMs: 52 }],
  ['a distant node under load', 'n1 network', { minMs: 50, maxMs: 60, cpuMs: 900 }, { cpuMs: 600 }],
  ['packet loss', 'n1 network', { maxMs: 100 }],
  ['a stalled main thread', 'n1 cpu', { lagMs: 200 }],
  ['a stalled process that has most clients', 'n1 cpu', { lagMs: 200, controlLagMs: 280, cpuMs: 200 }],
  ['a slow disk', 'n1 disk', { flushMs: 200 }],
  ['packet loss under even load', 'n1 network', { maxMs: 200 }, { cpuMs: 600 }],
  ['a hot node that fills its links', '', { minMs: 100, maxMs: 500, cpuMs: 600 }],
  ['a flooded node that fills its links', '', { maxMs: 500 }, { lagMs: 100 }],
  ['a hot node with one unanswered probe per link', '', { minMs: 1_000, maxMs: 1_000, cpuMs: 600 }],
  ['an idle node with one unanswered probe per link', 'n1 network', { minMs: 1_000, maxMs: 1_000 }],
  ['a control thread that stalls for most of a round', '', { minMs: 1_000, maxMs: 1_000, controlLagMs: 950 }],
  ['a near zone', '', { minMs: 8, maxMs: 12 }],
  ['a distant cluster', '', { maxMs: 600 }, { minMs: 200, maxMs: 210 }],
  ['a long command', '', { lagMs: 200, cpuMs: 200, flushMs: 200 }],
  ['a flood', '', { lagMs: 400 }, { cpuMs: 400 }],
  ['more work where all nodes wait for a CPU', '', { lagMs: 204, cpuMs: 250 }, { lagMs: 31, controlLagMs: 110 }],
  ['a stalled process among busy ones', 'n1 cpu', { lagMs: 300, controlLagMs: 300 }, { lagMs: 31, controlLagMs: 40 }],
  ['a busy control thread', '', { minMs: 30, maxMs: 200, controlLagMs: 100 }],
  ['the only disk that flushes', '', { flushMs: 200 }, { flushMs: undefined }],
])('the outliers for %s are "%s"', (_name, expected, first, all) => {
  expect(outliers(reportsOf(first, all))).toBe(expected);
});

test('of three nodes only the distant one is an outlier, and of two neither', () => {
  const reports = reportsOf({ minMs: 50, maxMs: 200 });
  for (const nodeId of NODES.slice(3)) reports.delete(nodeId);
  expect(outliers(reports)).toBe('n1 network');
  reports.delete(NODES[2]!);
  expect(outliers(reports)).toBe('');
});
