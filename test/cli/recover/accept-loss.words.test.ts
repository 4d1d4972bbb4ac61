import { expect, test } from 'vitest';
import { describeLoss, alternatives, describeNeededNodes } from '../../../src/cli/recover/accept-loss.js';
import { reportMap } from '../../../src/core/cluster/map/map-report.js';
import { newMap } from '../../core/cluster/some-maps.js';
import { clusterOf, DOWN } from '../some-reports.js';

const MAP = reportMap(newMap(3, 2), 7);
const LOSS = { epoch: 1, over: ['n1', 'n3'], silent: ['n4'], survivors: ['n2', 'n5'], missing: [], copies: [] };

test("lists each group's missing nodes, the effect on its partitions, and the share of all data", () => {
  const text = describeLoss(
    [
      { ...LOSS, group: 0, fates: ['decoded', 'kept', 'decoded'] },
      { ...LOSS, group: 4, fates: ['kept', 'emptied', 'kept'] },
    ],
    MAP,
  );
  const [, first, second] = text.split('\n').map((line) => line.trim().split(/ {2,}/));
  expect(first).toEqual(['0', 'n1, n3', 'n4', 'n2, n5', 'partly', 'kept', 'partly']);
  expect(second).toEqual(['4', 'n1, n3', 'n4', 'n2, n5', 'kept', 'lost', 'kept']);
  expect(text).toContain('Of the 15 partitions of the cluster, each with 7% of the slots:');
  expect(text).toMatch(/ {2}1 \(7%\) restart empty/);
  expect(text).toMatch(/ {2}2 \(13%\) keep their newest writes/);
  expect(text).toMatch(/ {2}3 \(20%\) lose nothing/);
  expect(text).toContain('If n4 came back first, less data would be lost');
});

test('omits silent nodes if there are none', () => {
  const text = describeLoss([{ ...LOSS, silent: [], group: 0, fates: ['decoded', 'kept', 'decoded'] }], MAP);
  expect(text).not.toContain('came back first');
});

test('explains for each required node whether to start, replace or readmit it', () => {
  const report = clusterOf(newMap(2, 1), { 3: { ...DOWN, startCommand: 'dcache node start --id n3 --data-dir /d' } });
  expect(describeNeededNodes(['n3'], report).split('\n')).toEqual([
    'partitions restart empty on n3, so a node with that id must be up first:',
    '  - start n3: dcache node start --id n3 --data-dir /d',
    '  - or replace it with another machine: the same command with --replace and the new addresses',
    'Then run this command again.',
  ]);
  const removed = { ...report, nodes: report.nodes.slice(0, 2) };
  expect(describeNeededNodes(['n3'], removed)).toContain('readmit a node named n3 (dcache cluster add n3)');
});

test('explains how to bring back the missing nodes while nothing is permanently lost', () => {
  expect(alternatives(clusterOf(newMap(2, 1)))).toEqual([]);
  const withNodeDown = clusterOf(newMap(2, 1), { 3: DOWN });
  expect(alternatives(withNodeDown).join('\n')).toMatch(
    /What you can do:\n {2}- start n3 .*\n {2}- or replace it with another machine/,
  );
});
