import { expect, test } from 'vitest';
import type { NodeId } from '../../../../src/base/ids.js';
import { ProbedLink, probedPeers } from '../../../../src/core/cluster/health/probes.js';
import { N1 } from './some-reports.js';

test.each([1, 2, 3, 4, 5, 6, 20])('each worker of %i machines has one link to each of up to four others', (count) => {
  const nodes = Array.from({ length: 2 * count }, (_, i) => `m${i >> 1}-w${i % 2}` as NodeId);
  const machineOf = (node: NodeId): string => node.slice(0, -3);
  const links = nodes.flatMap((from) => probedPeers(from, nodes, machineOf).map((to) => [from, to]));
  for (const node of nodes) {
    const own = links.filter((link) => link.includes(node));
    expect(own).toHaveLength(Math.min(4, count - 1));
    expect(new Set([node, ...own.flat()].map(machineOf)).size).toBe(own.length + 1);
  }
});

test('an unanswered probe holds back the next, and counts with its age in every round', () => {
  const link = new ProbedLink(N1);
  expect(link.take(0)).toBeUndefined();
  link.onSent(0);
  link.onEcho(0, 2);
  link.onSent(100);
  expect([link.maySend(599), link.maySend(600)]).toEqual([false, true]);
  link.onSent(600);
  expect(link.take(1_000)).toMatchObject({ minMs: 2, maxMs: 900 });
  expect(link.take(2_000)).toMatchObject({ minMs: 1_900, maxMs: 1_900 });
});

test('a link is measured from its first echo, except during a probation', () => {
  const link = new ProbedLink(N1);
  link.onSent(0);
  expect(link.take(4_000, true)).toMatchObject({ minMs: 4_000 });
  expect(link.take(5_000)).toBeUndefined();
  link.onSent(5_000);
  link.onEcho(5_000, 5_002);
  expect(link.take(6_000)).toMatchObject({ minMs: 2, maxMs: 2 });
});
