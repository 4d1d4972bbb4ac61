import { describe, expect, test } from 'vitest';
import { RecoveryWatch } from '../../../src/cli/recover/recovery-watch.js';
import type { NodeReport } from '../../../src/service/reports/cluster-report.js';
import { describeEvent, type RecoveryEvent } from '../../../src/service/reports/status/recovery-events.js';
import { applyAll, incarnationOf, newMap } from '../../core/cluster/some-maps.js';
import { clusterOf, DOWN, eccOf, transferTo } from '../some-reports.js';

const MAP = newMap(2, 1);
const OUT = applyAll(MAP, [{ type: 'remove', group: 0, epoch: 1, member: incarnationOf(3) }]);
const WITH_LEARNER = applyAll(OUT, [{ type: 'join', group: 0, epoch: 2, member: incarnationOf(3), replaces: 0 }]);
const START = 'dcache node start --id n3 --mode ecc --nodes 3 --k 2 --m 1';

const names = (events: readonly RecoveryEvent[]): string[] =>
  events.map((event) => (event.event === 'progress' ? `${event.node} ${event.stage}` : event.event));

describe('watching a recovery', () => {
  test('ends at the first poll of a healthy cluster', () => {
    const watch = new RecoveryWatch([]);
    expect(watch.observe(clusterOf(MAP), 0)).toEqual([]);
    expect([watch.verdict, watch.isOver(0), watch.missing]).toEqual(['whole', true, []]);
  });

  test('prints the start command of a node that is down, follows it, and reports its return', () => {
    const watch = new RecoveryWatch([]);
    expect(watch.observe(clusterOf(OUT, { 3: DOWN }), 0)).toEqual([
      expect.objectContaining({ event: 'progress', node: 'n3', stage: 'down' }),
      { event: 'start-it-now', node: 'n3', command: START },
    ]);
    expect(watch.observe(clusterOf(OUT, { 3: DOWN }), 250)).toEqual([]);
    expect([watch.verdict, watch.isOver(250)]).toEqual(['not-whole', false]);
    expect(names(watch.observe(clusterOf(OUT), 500))).toEqual(['n3 waiting']);
    const transferring = clusterOf(WITH_LEARNER, { 1: { ecc: eccOf(1, { transfers: [transferTo(3)] }) } });
    const [progress] = watch.observe(transferring, 750);
    expect(progress && describeEvent(progress)).toBe(
      'n3: 75%, resyncing, 1.0 KiB of 4.0 KiB, 512 B/s, 6 s left, 2 of 3 groups in sync',
    );
    expect(watch.observe(clusterOf(MAP), 1_250)).toEqual([{ event: 'back', node: 'n3', elapsedMs: 1_250 }]);
    expect(watch.verdict).toBe('whole');
  });

  test('does not immediately treat a node that was up as down', () => {
    const watch = new RecoveryWatch([]);
    watch.observe(clusterOf(MAP), 0);
    const seen = [100, 2_000, 3_100, 4_000].map((nowMs) => names(watch.observe(clusterOf(MAP, { 3: DOWN }), nowMs)));
    expect(seen).toEqual([['n3 down'], [], ['start-it-now'], []]);
  });

  test('watches only the given nodes', () => {
    const watch = new RecoveryWatch(['n2']);
    expect(watch.observe(clusterOf(OUT, { 3: DOWN }), 0)).toEqual([]);
    expect([watch.verdict, watch.isOver(0)]).toEqual(['whole', true]);
    expect(() => new RecoveryWatch(['n7']).observe(clusterOf(MAP), 0)).toThrow(
      'the cluster has no node named n7; it has n1, n2, n3. A new one may join after `dcache cluster add n7`',
    );
  });

  test('continues while no node responds, and reports that once', () => {
    const watch = new RecoveryWatch([]);
    watch.observe(clusterOf(OUT), 0);
    expect(watch.observe(undefined, 250)).toEqual([{ event: 'unreachable' }]);
    expect(watch.observe(undefined, 500)).toEqual([]);
    expect([watch.verdict, watch.isOver(500)]).toEqual(['not-whole', false]);
  });
});

describe('a loss', () => {
  const lost = (groups: readonly number[]): Partial<NodeReport> => ({ ecc: eccOf(2, { lostGroups: groups }) });

  test('that awaits a decision ends the watch, unless it is about to be decided automatically', () => {
    const watch = new RecoveryWatch([]);
    const cluster = clusterOf(OUT, { 2: lost([0, 2]) });
    expect(watch.observe(cluster, 0)).toContainEqual({ event: 'lost', groups: [0, 2] });
    expect([watch.verdict, watch.isOver(0)]).toEqual(['loss', false]);
    watch.observe(cluster, 5_000);
    expect(watch.isOver(5_000)).toBe(true);
    watch.observe(clusterOf(OUT), 5_250);
    expect([watch.verdict, watch.isOver(5_250)]).toEqual(['not-whole', false]);
  });

  test('that was declared and not acknowledged is the verdict when all nodes are back', () => {
    const watch = new RecoveryWatch([]);
    const cluster = clusterOf({ ...MAP, groups: MAP.groups.map((group) => ({ ...group, loss: 'declared' })) });
    watch.observe(cluster, 0);
    expect([watch.verdict, watch.isOver(0)]).toEqual(['loss', true]);
  });
});

describe('in raft mode', () => {
  test('a lagging follower has caught up at the commit index from when it was first seen', () => {
    const watch = new RecoveryWatch([]);
    const at = (commit: number, applied: number) =>
      clusterOf(undefined, { 1: { commit, applied: commit }, 2: { commit, applied: commit }, 3: { applied } });
    expect(names(watch.observe(at(10_000, 4_000), 0))).toEqual(['n3 catching-up']);
    const [progress] = watch.observe(at(20_000, 7_000), 250);
    expect(progress && describeEvent(progress)).toBe('n3: 50%, catching up, entry 7000 of 10000');
    expect(names(watch.observe(at(20_000, 19_900), 500))).toEqual(['back']);
    expect(watch.verdict).toBe('whole');
  });

  test('a slightly lagging follower of a busy cluster counts as caught up', () => {
    const watch = new RecoveryWatch([]);
    expect(watch.observe(clusterOf(undefined, { 1: { commit: 500 } }), 0)).toEqual([]);
    expect(watch.verdict).toBe('whole');
  });
});
