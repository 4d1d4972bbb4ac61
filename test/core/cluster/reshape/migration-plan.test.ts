import { describe, expect, test } from 'vitest';
import type { MigrationState } from '../../../../src/core/cluster/leases/heartbeat.js';
import type { ClusterMap } from '../../../../src/core/cluster/map/cluster-map.js';
import { applyReshapeCommand } from '../../../../src/core/cluster/reshape/apply-reshape.js';
import { planReshapeStep } from '../../../../src/core/cluster/reshape/migration-plan.js';
import { applyAll, incarnationOf, node, nodes } from '../some-maps.js';
import { NOW, observe } from '../some-observations.js';
import { begun, cancelled, copying, FIRST_MAP, inPhase, migrated, nextMigration, stepOf } from '../some-reshapes.js';

describe('the next migration', () => {
  const map = begun();

  test('begins once all its nodes are up', () => {
    expect(planReshapeStep(FIRST_MAP, observe(FIRST_MAP, 5))).toBeUndefined();
    expect(planReshapeStep(map, observe(map, 5))).toEqual(nextMigration(map));
  });

  test.each([
    ['has never been heard', { 5: { incarnation: 0 } }],
    ['is silent', { 5: { heardMsAgo: 30_000 } }],
    ['is leaving', { 5: { report: { leaving: true } } }],
    ['has restarted', { 1: { incarnation: 2 } }],
    ['has damaged data', { 1: { report: { damaged: [{ group: 0, epoch: 1 }] } } }],
  ])('waits for a node that %s', (_name, changes) => {
    expect(planReshapeStep(map, observe(map, 5, changes))).toBeUndefined();
  });

  test('waits until all nodes have applied the map, and all groups are whole', () => {
    expect(planReshapeStep(map, observe(map, 5, {}, { mapIndex: 1 }))).toBeUndefined();
    const degraded = applyAll(map, [{ type: 'remove', group: 2, epoch: 1, member: incarnationOf(1) }]);
    expect(planReshapeStep(degraded, observe(degraded, 5))).toBeUndefined();
  });

  test('replaces a holder that has been removed', () => {
    const observed = observe(map, 6, {}, { members: [1, 2, 3, 4, 6].map(node) });
    expect(planReshapeStep(map, observed)).toMatchObject({
      members: [1, 2, 3, 4, 6].map((number) => incarnationOf(number)),
    });
  });

  test('waits twice as long after each abort', () => {
    const abort = (before: ClusterMap): ClusterMap =>
      applyAll(copying(before), [{ type: 'abort-migration', target: nextMigration(before).target }]);
    const begins = (aborted: ClusterMap, waitedMs: number): boolean =>
      planReshapeStep(aborted, observe(aborted, 5, {}, { reshapeStepSinceMs: NOW - waitedMs })) !== undefined;
    const [once, twice] = [abort(map), abort(abort(map))];
    expect([begins(once, 249), begins(once, 250), begins(twice, 499), begins(twice, 500)]).toEqual([
      false,
      true,
      false,
      true,
    ]);
  });
});

describe('the way back from a group that has lost a holder', () => {
  const whole = cancelled(migrated());
  const { id: group, epoch } = whole.groups[0]!;
  const map = applyAll(whole, [{ type: 'remove', group, epoch, member: incarnationOf(5) }]);
  const command = { ...nextMigration(map), absent: [node(5)] };

  test('begins if the holder was removed and cannot be replaced', () => {
    expect(planReshapeStep(map, observe(map, 4, {}, { members: nodes(4) }))).toEqual(command);
  });

  test('begins if the holder is down and the only other node has no room for its position', () => {
    const planWith = (roomBytes: number): unknown => {
      const reports = {
        1: { report: { loads: [{ group, bytes: 2 ** 20, processor: 0 }] } },
        5: { heardMsAgo: 30_000 },
        6: { report: { limitBytes: 2 ** 30, roomBytes } },
      };
      return planReshapeStep(map, observe(map, 6, reports, { members: nodes(6), replaceAfterMs: 10_000 }));
    };
    expect(planWith(0)).toMatchObject({ type: 'begin-migration', absent: [node(5)] });
    expect(planWith(2 ** 29)).toBeUndefined();
  });

  test.each([
    ['the holder may return', 5, { members: nodes(5) }],
    ['another node can replace it', 6, { members: [1, 2, 3, 4, 6].map(node) }],
  ])('waits if %s', (_name, count, changes) => {
    expect(planReshapeStep(map, observe(map, count, {}, changes))).toBeUndefined();
  });

  test('needs a command that names the holder, so that old logs replay identically', () => {
    expect(applyReshapeCommand(map, command).reshape?.migration).toMatchObject({ phase: 'copying' });
    expect(applyReshapeCommand(map, nextMigration(map))).toBe(map);
    expect(applyReshapeCommand(map, { ...command, absent: [node(4)] })).toBe(map);
  });
});

describe('a migration', () => {
  const copy = copying();
  const [settling, fenced] = [inPhase(copy, 'settling'), inPhase(copy, 'fenced')];
  const lifted = inPhase(fenced, 'copying');

  /** Returns the next phase or the type of the command. The sixth node is in no group. */
  function nextStep(
    map: ClusterMap,
    others: Readonly<Record<number, MigrationState>>,
    waitedMs = 0,
    reported = map,
  ): string | undefined {
    const usual = map.reshape?.migration?.phase === 'fenced' ? 'fenced' : 'ready';
    const reports = [1, 2, 3, 4, 5, 6].map(
      (number) => [number, { report: { migration: { ...stepOf(reported), state: others[number] ?? usual } } }] as const,
    );
    const observed = observe(map, 6, Object.fromEntries(reports), {
      members: nodes(6),
      reshapeStepSinceMs: NOW - waitedMs,
    });
    const command = planReshapeStep(map, observed);
    return command?.type === 'advance-migration' ? command.phase : command?.type;
  }

  test.each<[string, string | undefined, ClusterMap, Record<number, MigrationState>, number]>([
    ['is fenced when all members are ready', 'fenced', copy, {}, 0],
    ['waits for a source', undefined, copy, { 1: 'copying' }, 0],
    ['waits for memory', undefined, copy, { 1: 'memory' }, 0],
    ['waits for a disk', undefined, copy, { 5: 'disk' }, 0],
    ['waits for a capture on any node', undefined, copy, { 6: 'capture' }, 0],
    ['settles for a staged batch on any node', 'settling', copy, { 6: 'batch' }, 0],
    ['waits for that batch', undefined, settling, { 6: 'batch' }, 59_999],
    ['lets batches start again after a minute', 'copying', settling, { 6: 'batch' }, 60_000],
    ['lets batches start again while it lacks memory', 'copying', settling, { 1: 'memory' }, 0],
    ['switches when all members report the fence', 'switch-slots', fenced, { 6: 'copying' }, 0],
    ['keeps an incomplete fence', undefined, fenced, { 5: 'disk' }, 399],
    ['lifts it in time', 'copying', fenced, { 5: 'disk' }, 400],
    ['keeps the second fence twice as long', undefined, inPhase(lifted, 'fenced'), { 5: 'disk' }, 799],
    ['serves clients between two fences', undefined, lifted, {}, 999],
    ['is fenced again afterwards', 'fenced', lifted, {}, 1_000],
    ['is aborted if a source has failed', 'abort-migration', copy, { 2: 'failed' }, 0],
  ])('%s', (_name, expected, map, others, waitedMs) => {
    expect(nextStep(map, others, waitedMs)).toBe(expected);
  });

  test('ignores the reports of an earlier fence', () => {
    expect(nextStep(inPhase(lifted, 'fenced'), {}, 0, fenced)).toBeUndefined();
  });

  test('is aborted if a member has restarted', () => {
    expect(planReshapeStep(copy, observe(copy, 5, { 5: { incarnation: 2 } }))).toEqual({
      type: 'abort-migration',
      target: 3,
    });
  });
});
