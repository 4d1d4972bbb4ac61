import { describe, expect, test } from 'vitest';
import { previewLosses, unavailableGroupsOf } from '../../../../src/core/cluster/loss/loss-plan.js';
import { applyMapCommand } from '../../../../src/core/cluster/map/apply-map-command.js';
import { groupOf, incarnationOf, incarnations, newMap, node, nodes } from '../some-maps.js';
import { NOW, observe, TIMINGS, planMapChange } from '../some-observations.js';

/** Group 0: data on n1, n2, n3, parity on n4, n5. */
const MAP = { ...newMap(3, 2), groups: newMap(3, 2).groups.slice(0, 1) };
const SILENT = { heardMsAgo: TIMINGS.heartbeatTimeoutMs, leased: false };
const RESTARTED = { incarnation: 2, leased: false };
const accepted = { acceptedLosses: [{ group: 0, epoch: 1 }] };

describe('a group', () => {
  test('is available while k of its members are up', () => {
    expect(unavailableGroupsOf(MAP, observe(MAP, 5, { 1: SILENT, 2: RESTARTED }))).toEqual([]);
  });

  test('is unavailable but not lost while enough silent members may return', () => {
    expect(unavailableGroupsOf(MAP, observe(MAP, 5, { 1: SILENT, 2: SILENT, 4: RESTARTED }))).toEqual([
      { group: 0, epoch: 1, over: [node(4)], silent: [node(1), node(2)], isLost: false },
    ]);
  });

  test('is lost once too few are up or may return', () => {
    const [unavailable] = unavailableGroupsOf(MAP, observe(MAP, 5, { 1: RESTARTED, 2: RESTARTED, 4: RESTARTED }));
    expect(unavailable).toEqual({ group: 0, epoch: 1, over: [node(1), node(2), node(4)], silent: [], isLost: true });
  });

  test('is also lost if its silent members were removed from the cluster', () => {
    const changes = { 1: SILENT, 2: SILENT, 4: SILENT };
    expect(unavailableGroupsOf(MAP, observe(MAP, 5, changes))[0]?.isLost).toBe(false);
    const members = nodes(5).filter((id) => id === node(3) || id === node(5));
    expect(unavailableGroupsOf(MAP, observe(MAP, 5, changes, { members }))[0]?.isLost).toBe(true);
  });

  test('needs no more members than a declared loss has left', () => {
    const survivors = [incarnationOf(3), incarnationOf(5)];
    const after = applyMapCommand(MAP, { type: 'accept-loss', group: 0, epoch: 1, survivors, emptyMembers: [] }, 9);
    expect(unavailableGroupsOf(after, observe(after, 5, { 1: RESTARTED, 2: RESTARTED, 4: RESTARTED }))).toEqual([]);
    expect(unavailableGroupsOf(after, observe(after, 5, { 3: RESTARTED }))[0]?.isLost).toBe(true);
  });
});

describe('a loss', () => {
  const three = { 1: RESTARTED, 2: RESTARTED, 4: RESTARTED };

  test('is not declared before an operator accepts it', () => {
    expect(planMapChange(MAP, observe(MAP, 5, three))?.type).not.toBe('accept-loss');
  });

  test('is declared for the accepted epoch, with all running members as survivors', () => {
    expect(planMapChange(MAP, observe(MAP, 5, three, accepted))).toEqual({
      type: 'accept-loss',
      group: 0,
      epoch: 1,
      survivors: [incarnationOf(3), incarnationOf(5)],
      emptyMembers: [],
    });
    const other = { acceptedLosses: [{ group: 0, epoch: 2 }] };
    expect(planMapChange(MAP, observe(MAP, 5, three, other))?.type).not.toBe('accept-loss');
  });

  test('is not declared while enough members may return, even if it was accepted', () => {
    expect(planMapChange(MAP, observe(MAP, 5, { 1: SILENT, 2: SILENT, 4: SILENT }, accepted))).toBeUndefined();
  });

  test('waits for the leases of all leaving members, and for a new leader to know them', () => {
    const leased = { ...three, 1: { incarnation: 2 } };
    expect(planMapChange(MAP, observe(MAP, 5, leased, accepted))?.type).not.toBe('accept-loss');
    const fresh = { ...accepted, leaderSinceMs: NOW - 100 };
    expect(planMapChange(MAP, observe(MAP, 5, three, fresh))?.type).not.toBe('accept-loss');
  });

  test('waits for a survivor from which a new leader has no heartbeat yet', () => {
    const changes = { ...three, 3: { incarnation: 0 } };
    const fresh = { ...accepted, leaderSinceMs: NOW - 690, leases: [], timings: { ...TIMINGS, leaseMs: 300 } };
    expect(planMapChange(MAP, observe(MAP, 5, changes, fresh))?.type).not.toBe('accept-loss');
  });

  test('lets a position without any copy begin empty once its holder is up', () => {
    const changes = { 1: RESTARTED, 2: SILENT, 4: RESTARTED, 5: RESTARTED };
    const waiting = observe(MAP, 5, changes, accepted);
    expect(previewLosses(MAP, waiting)).toMatchObject([{ fates: ['emptied', 'emptied', 'kept'], missing: [node(2)] }]);
    expect(planMapChange(MAP, waiting)?.type).not.toBe('accept-loss');
    expect(planMapChange(MAP, observe(MAP, 5, { ...changes, 2: RESTARTED }, accepted))).toEqual({
      type: 'accept-loss',
      group: 0,
      epoch: 1,
      survivors: [incarnationOf(3)],
      emptyMembers: [incarnationOf(1, 2), incarnationOf(2, 2)],
    });
  });

  test('also drops a silent member, since no member could leave the group before', () => {
    const observed = observe(MAP, 5, { ...three, 3: SILENT }, accepted);
    expect(planMapChange(MAP, observed)).toMatchObject({ survivors: [incarnationOf(5)] });
  });

  test('is declared automatically under --on-loss reset, after waiting for silent members', () => {
    const reset = { lossPolicy: 'reset' } as const;
    expect(planMapChange(MAP, observe(MAP, 5, three, reset))?.type).toBe('accept-loss');
    const waited = (heardMsAgo: number) => ({ ...three, 3: { heardMsAgo, leased: false } });
    expect(planMapChange(MAP, observe(MAP, 5, waited(5_000), reset))?.type).not.toBe('accept-loss');
    expect(planMapChange(MAP, observe(MAP, 5, waited(7_000), reset))?.type).toBe('accept-loss');
  });

  test('of everything is a cold start, not a declared loss', () => {
    const all = { 1: RESTARTED, 2: RESTARTED, 3: RESTARTED, 4: RESTARTED, 5: RESTARTED };
    expect(planMapChange(MAP, observe(MAP, 5, all, { lossPolicy: 'reset' }))?.type).toBe('cold-start');
  });

  test('is acknowledged by an operator', () => {
    const lost = applyMapCommand(MAP, { type: 'cold-start', epochs: [1], members: incarnations(5, 2) }, 9);
    const all = { 1: RESTARTED, 2: RESTARTED, 3: RESTARTED, 4: RESTARTED, 5: RESTARTED };
    const acknowledged = { acknowledgedLosses: [{ group: 0, lossGeneration: 1 }] };
    expect(planMapChange(lost, observe(lost, 5, all))).toBeUndefined();
    const command = planMapChange(lost, observe(lost, 5, all, acknowledged));
    expect(command).toEqual({ type: 'acknowledge-loss', group: 0, lossGeneration: 1 });
    expect(command && groupOf(applyMapCommand(lost, command, 10)).loss).toBe('none');
  });
});

describe('a group that is damaged', () => {
  const reported = (epoch = 1): object => ({ report: { damaged: [{ group: 0, epoch }] } });

  test('counts as lost although all its members are up', () => {
    const observed = observe(MAP, 5, { 4: reported() });
    expect(unavailableGroupsOf(MAP, observed)).toEqual([]);
    expect(previewLosses(MAP, observed)).toEqual([
      {
        dataHolders: ['n1', 'n2', 'n3'],
        sources: [],
        group: 0,
        epoch: 1,
        over: [],
        silent: [],
        isLost: true,
        missing: [],
        survivors: [1, 2, 3, 4, 5].map((number) => incarnationOf(number)),
        fates: ['decoded', 'decoded', 'decoded'],
      },
    ]);
  });

  test('has its loss declared once it is accepted, with all members as survivors', () => {
    expect(planMapChange(MAP, observe(MAP, 5, { 4: reported() }))).toBeUndefined();
    const command = planMapChange(MAP, observe(MAP, 5, { 4: reported() }, accepted));
    expect(command).toMatchObject({ type: 'accept-loss', group: 0, epoch: 1, emptyMembers: [] });
    if (command === undefined) throw new Error('something is planned');
    const after = applyMapCommand(MAP, command, 9);
    expect(groupOf(after)).toMatchObject({
      epoch: 2,
      lossGeneration: 1,
      loss: 'declared',
      inSync: groupOf(MAP).inSync,
    });
    // The report is from an earlier epoch.
    expect(previewLosses(after, observe(after, 5, { 4: reported() }))).toEqual([]);
  });

  test('is skipped while a member is down, which must be resolved first', () => {
    const observed = observe(MAP, 5, { 1: SILENT, 4: reported() }, accepted);
    expect(previewLosses(MAP, observed)).toEqual([]);
    expect(planMapChange(MAP, observed)?.type).toBe('remove');
  });

  test('is ignored if a node reports another epoch', () => {
    expect(previewLosses(MAP, observe(MAP, 5, { 4: reported(2) }))).toEqual([]);
  });
});
