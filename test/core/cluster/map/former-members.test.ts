/** Group 0 of RS(2,1) has its data on n1 and n2, and its parity on n3. */
import { describe, expect, test } from 'vitest';
import type { SavedIncarnation } from '../../../../src/core/cluster/leases/heartbeat.js';
import { unavailableGroupsOf } from '../../../../src/core/cluster/loss/loss-plan.js';
import { applyMapCommand } from '../../../../src/core/cluster/map/apply-map-command.js';
import type { ClusterMap } from '../../../../src/core/cluster/map/cluster-map.js';
import { decodeMap, encodeMap } from '../../../../src/core/cluster/map/map-codec.js';
import type { MapCommand } from '../../../../src/core/cluster/map/map-commands.js';
import { planReleases } from '../../../../src/core/cluster/map/map-planner.js';
import type { Observations } from '../../../../src/core/cluster/map/observations.js';
import { applyAll, groupOf, incarnationOf, incarnations, newMap, nodes } from '../some-maps.js';
import { observe, planMapChange, TIMINGS } from '../some-observations.js';

type Changes = NonNullable<Parameters<typeof observe>[2]>;

const MAP: ClusterMap = { ...newMap(2, 1), groups: newMap(2, 1).groups.slice(0, 1) };
const WITHOUT_N1 = applyAll(MAP, [{ type: 'remove', group: 0, epoch: 1, member: incarnationOf(1), keepsCopy: true }]);
const SILENT = { heardMsAgo: TIMINGS.heartbeatTimeoutMs, leased: false };
const EMPTY = { incarnation: 2, leased: false };
const WAITS = { report: { commitsWaiting: [0] } };

/** The node has returned in a later incarnation with the shutdown image of its first one. */
function restartedWithImage(number: number, incarnation = 2, changed: Partial<SavedIncarnation> = {}): Changes[number] {
  const image = {
    group: 0,
    incarnation: incarnationOf(number).incarnation,
    isJournaled: false,
    isPartial: false,
    logs: [],
  };
  return { incarnation, leased: false, report: { resumes: [{ ...image, ...changed }] } };
}

function observed(map: ClusterMap, changes: Changes, changed: Partial<Observations> = {}): Observations {
  return observe(map, 3, changes, { members: nodes(3), ...changed });
}

function plan(map: ClusterMap, changes: Changes, changed: Partial<Observations> = {}): MapCommand | undefined {
  return planMapChange(map, observed(map, changes, changed));
}

function applyPlan(map: ClusterMap, changes: Changes): ClusterMap {
  return applyAll(map, [plan(map, changes) ?? expect.unreachable('a change is due')]);
}

describe('a member that leaves', () => {
  const removal = { type: 'remove', group: 0, epoch: 1, member: incarnationOf(3) };

  test('is listed if it will write its values', () => {
    const stops = { 3: { report: { leaving: true, keepsCopy: true } } };
    expect(plan(MAP, stops)).toEqual({ ...removal, keepsCopy: true });
    expect(decodeMap(encodeMap(WITHOUT_N1))).toEqual(WITHOUT_N1);
  });

  test('is not listed if it leaves because of its disk', () => {
    expect(plan(MAP, { 3: { report: { leaving: true } } })).toEqual(removal);
  });
});

describe('a departed member', () => {
  test('stays listed until a commit waits', () => {
    expect(plan(WITHOUT_N1, { 1: SILENT })).toBeUndefined();
    const after = groupOf(applyPlan(WITHOUT_N1, { 1: SILENT, 2: WAITS }));
    expect([after.former, after.epoch]).toEqual([undefined, 2]);
  });

  test('stays listed while the group needs it, even if a commit waits', () => {
    expect(plan(WITHOUT_N1, { 1: SILENT, 2: SILENT, 3: WAITS })).toBeUndefined();
  });

  test('is notified if the group no longer needs it', () => {
    const after = groupOf(applyPlan(WITHOUT_N1, { 1: restartedWithImage(1) }));
    expect([after.former, after.joining]).toMatchObject([undefined, [incarnationOf(1, 2)]]);
  });

  test('replaces a node that was killed during the shutdown of all', () => {
    const changes = { 1: restartedWithImage(1), 2: EMPTY, 3: restartedWithImage(3) };
    expect(unavailableGroupsOf(WITHOUT_N1, observed(WITHOUT_N1, changes))).toEqual([]);
    const after = groupOf(applyPlan(WITHOUT_N1, changes));
    expect(after).toMatchObject({
      inSync: [incarnationOf(1, 2), incarnationOf(2), incarnationOf(3, 2)],
      acting: [null, null],
      lossGeneration: 0,
    });
  });

  test('prevents a cold start until it is back without its image', () => {
    const others = { 2: EMPTY, 3: restartedWithImage(3) };
    expect(plan(WITHOUT_N1, { ...others, 1: SILENT })).toBeUndefined();
    expect(unavailableGroupsOf(WITHOUT_N1, observed(WITHOUT_N1, { ...others, 1: SILENT }))).toMatchObject([
      { over: ['n2'], silent: ['n1'], isLost: true },
    ]);
    expect(plan(WITHOUT_N1, { ...others, 1: EMPTY })?.type).toBe('cold-start');
  });

  test('is waited for under --on-loss reset, but not if an operator accepts the loss', () => {
    const changes = { 1: { ...SILENT, heardMsAgo: 100 * TIMINGS.heartbeatTimeoutMs }, 2: EMPTY };
    expect(plan(WITHOUT_N1, changes, { lossPolicy: 'reset' })).toBeUndefined();
    expect(plan(WITHOUT_N1, changes, { acceptedLosses: [{ group: 0, epoch: 2 }] })?.type).toBe('accept-loss');
  });

  test('two of them wait for both acting primaries within one epoch', () => {
    const map = applyAll({ ...newMap(3, 2), groups: newMap(3, 2).groups.slice(0, 1) }, [
      { type: 'remove', group: 0, epoch: 1, member: incarnationOf(1), keepsCopy: true },
      { type: 'remove', group: 0, epoch: 2, member: incarnationOf(2), keepsCopy: true },
    ]);
    const released = { report: { letGo: [{ group: 0, epoch: 3 }] } };
    const changes = { 1: restartedWithImage(1), 2: restartedWithImage(2), 3: EMPTY, 4: released };
    expect(planMapChange(map, observe(map, 5, changes, { members: nodes(5) }))).toBeUndefined();
    expect(planMapChange(map, observe(map, 5, { ...changes, 5: released }, { members: nodes(5) }))?.type).toBe(
      'resume',
    );
  });

  test('takes its partition back only after the acting primary has released it', () => {
    const changes = { 1: restartedWithImage(1), 2: EMPTY };
    expect(plan(WITHOUT_N1, changes)).toBeUndefined();
    expect(planReleases(WITHOUT_N1, observed(WITHOUT_N1, changes))).toEqual([
      { member: incarnationOf(3), group: 0, epoch: 2 },
    ]);
    expect(plan(WITHOUT_N1, { ...changes, 3: { report: { letGo: [{ group: 0, epoch: 2 }] } } })?.type).toBe('resume');
  });

  test('does not return once it is forgotten', () => {
    const resume =
      plan(WITHOUT_N1, { 1: restartedWithImage(1), 2: EMPTY, 3: restartedWithImage(3) }) ?? expect.unreachable();
    const forgotten = applyPlan(WITHOUT_N1, { 1: SILENT, 2: WAITS });
    expect(applyMapCommand(forgotten, resume, 20)).toBe(forgotten);
  });
});

describe('incarnations that were resumed from shutdown images', () => {
  const all = (change: (number: number) => Changes[number]): Changes => ({ 1: change(1), 2: change(2), 3: change(3) });
  const RESUMED = applyPlan(
    MAP,
    all((number) => restartedWithImage(number)),
  );
  const running = all(() => ({ incarnation: 2 }));

  test('stay listed until every successor has applied that and adopted its image', () => {
    expect(plan(RESUMED, { ...running, 1: restartedWithImage(1), 2: { incarnation: 2, ...WAITS } })).toBeUndefined();
    expect(plan(RESUMED, { ...running, 1: { incarnation: 2, report: { adopting: [0] } } })).toBeUndefined();
    expect(groupOf(applyPlan(RESUMED, running)).former).toBeUndefined();
  });

  test('save the group if the successors are killed before their first flush', () => {
    const after = groupOf(
      applyPlan(
        RESUMED,
        all((number) => restartedWithImage(number, 3)),
      ),
    );
    expect(after).toMatchObject({ inSync: incarnations(3, 3), former: incarnations(3), lossGeneration: 0 });
  });

  test("complete a successor's everysec journal, so that it combines with the images of others", () => {
    const journal = restartedWithImage(1, 3, {
      incarnation: incarnationOf(1, 2).incarnation,
      isJournaled: true,
      isPartial: true,
    });
    const changes = { 1: journal, 2: restartedWithImage(2, 3), 3: { incarnation: 3, leased: false } };
    expect(groupOf(applyPlan(RESUMED, changes))).toMatchObject({
      inSync: [incarnationOf(1, 3), incarnationOf(2, 3), incarnationOf(3, 2)],
      lossGeneration: 0,
    });
  });
});
