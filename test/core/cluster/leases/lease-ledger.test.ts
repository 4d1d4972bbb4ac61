import { describe, expect, test } from 'vitest';
import { leaseEndMs, LeaseLedger, type LeaseContext } from '../../../../src/core/cluster/leases/lease-ledger.js';
import { applyAll, incarnationOf, newMap, nodes } from '../some-maps.js';
import { heartbeatOf, NOW, TIMINGS } from '../some-observations.js';

const MAP = newMap(3, 2);
const at = (nowMs: number, changed: Partial<LeaseContext> = {}): LeaseContext => ({
  nowMs,
  quorumContactMs: nowMs - 50,
  lastLogIndex: 42,
  aliveNodes: new Set(nodes(5)),
  map: MAP,
  held: (changed.map ?? MAP).groups,
  ...changed,
});
const releaseOf = (number: number) => ({ member: incarnationOf(number), group: 0, epoch: 1 });

describe('granting', () => {
  test('answers that heartbeat with a lease that names the last entry of the log', () => {
    expect(new LeaseLedger(TIMINGS).answer(heartbeatOf(incarnationOf(1), {}, 9), at(NOW))).toEqual({
      incarnation: incarnationOf(1).incarnation,
      sequence: 9,
      leaseMs: 500,
      exceptGroups: [],
      mapIndex: 42,
      letGo: [],
    });
  });

  test('counts a lease from the answer, with drift', () => {
    const ledger = new LeaseLedger(TIMINGS);
    ledger.answer(heartbeatOf(incarnationOf(1)), at(NOW));
    expect(ledger.leases(NOW + 549)).toMatchObject([{ member: incarnationOf(1), endMs: NOW + 550 }]);
    expect(ledger.leases(NOW + 550)).toEqual([]);
  });

  test('distinguishes the leases of two incarnations of a node', () => {
    const ledger = new LeaseLedger(TIMINGS);
    ledger.answer(heartbeatOf(incarnationOf(1)), at(NOW));
    ledger.answer(heartbeatOf(incarnationOf(1, 2)), at(NOW + 300));
    expect(ledger.leases(NOW + 400)).toHaveLength(2);
    expect(ledger.leases(NOW + 600)).toMatchObject([{ member: incarnationOf(1, 2), endMs: NOW + 850 }]);
  });

  test.each<[string, Partial<LeaseContext>]>([
    ['the quorum contact is as old as the minimum election timeout', { quorumContactMs: NOW - 300 }],
    ['fewer than k holders heartbeat', { aliveNodes: new Set(nodes(2)) }],
    ['k is reached only by counting spares', { aliveNodes: new Set([...nodes(2), incarnationOf(6).nodeId]) }],
    ['there are no groups', { map: { ...MAP, groups: [] } }],
  ])('is refused when %s', (_, changed) => {
    const ledger = new LeaseLedger(TIMINGS);
    expect(ledger.answer(heartbeatOf(incarnationOf(1)), at(NOW, changed)).leaseMs).toBe(0);
    expect(ledger.leases(NOW)).toEqual([]);
  });

  test('is refused for nodes without positions', () => {
    expect(new LeaseLedger(TIMINGS).answer(heartbeatOf(incarnationOf(6)), at(NOW, { held: [] })).leaseMs).toBe(0);
  });

  test('continues if the contact is one millisecond more recent, and with k holders', () => {
    const changed = { quorumContactMs: NOW - 299, aliveNodes: new Set(nodes(3)) };
    expect(new LeaseLedger(TIMINGS).answer(heartbeatOf(incarnationOf(1)), at(NOW, changed)).leaseMs).toBe(500);
  });
});

describe('groups with other holders', () => {
  /** Groups 0 and 1 are held by n1 to n5, group 2 by n1, n6, n7, n8 and n9. */
  const [first, second, third] = MAP.groups;
  const otherNodes = [1, 6, 7, 8, 9].map((number) => incarnationOf(number).nodeId);
  if (first === undefined || second === undefined || third === undefined) throw new Error('expected more groups');
  const map = { ...MAP, groups: [first, second, { ...third, holders: otherNodes }] };

  const heldBy = (number: number): Partial<LeaseContext> => {
    return { map, held: map.groups.filter(({ holders }) => holders.includes(incarnationOf(number).nodeId)) };
  };

  test('that are dead are excluded, and block no lease', () => {
    const ledger = new LeaseLedger(TIMINGS);
    expect(ledger.answer(heartbeatOf(incarnationOf(1)), at(NOW, heldBy(1)))).toMatchObject({
      leaseMs: 500,
      exceptGroups: [2],
    });
    expect(ledger.answer(heartbeatOf(incarnationOf(2)), at(NOW, heldBy(2)))).toMatchObject({
      leaseMs: 500,
      exceptGroups: [],
    });
    expect(ledger.answer(heartbeatOf(incarnationOf(6)), at(NOW, heldBy(6))).leaseMs).toBe(0);
    const [lease] = ledger.leases(NOW);
    expect(lease && leaseEndMs(lease, 2)).toBe(0);
  });

  test('that return are included in the next lease', () => {
    const ledger = new LeaseLedger(TIMINGS);
    ledger.answer(heartbeatOf(incarnationOf(1)), at(NOW, heldBy(1)));
    const aliveNodes = new Set(nodes(9));
    ledger.answer(heartbeatOf(incarnationOf(1)), at(NOW + 100, { map, aliveNodes }));
    const [lease] = ledger.leases(NOW + 100);
    expect(lease && leaseEndMs(lease, 2)).toBe(NOW + 650);
  });
});

describe('a release request to a primary', () => {
  const asking = (): LeaseLedger => {
    const ledger = new LeaseLedger(TIMINGS);
    ledger.ask([releaseOf(1)], MAP, NOW);
    return ledger;
  };

  test('is sent only with the replies to that member, which keeps its leases', () => {
    const ledger = asking();
    expect(ledger.answer(heartbeatOf(incarnationOf(1)), at(NOW))).toMatchObject({
      letGo: [{ group: 0, epoch: 1 }],
      leaseMs: 500,
    });
    expect(ledger.answer(heartbeatOf(incarnationOf(2)), at(NOW)).letGo).toEqual([]);
    expect(ledger.answer(heartbeatOf(incarnationOf(1, 2)), at(NOW)).letGo).toEqual([]);
  });

  test('that is ignored for one lease time ends its leases for that group, even if it is withdrawn', () => {
    const ledger = asking();
    expect(ledger.answer(heartbeatOf(incarnationOf(1)), at(NOW + 499)).leaseMs).toBe(500);
    expect(ledger.overdue).toEqual([]);
    expect(ledger.answer(heartbeatOf(incarnationOf(1)), at(NOW + 500))).toMatchObject({
      leaseMs: 500,
      exceptGroups: [0],
    });
    expect(ledger.overdue).toEqual([releaseOf(1)]);
    ledger.ask([], MAP, NOW + 600);
    expect(ledger.answer(heartbeatOf(incarnationOf(1)), at(NOW + 700))).toMatchObject({
      leaseMs: 500,
      exceptGroups: [0],
    });
    const [lease] = ledger.leases(NOW + 700);
    if (lease === undefined) throw new Error('expected a lease for the other groups');
    // This follows from the grant at 499.
    expect([0, 1].map((group) => leaseEndMs(lease, group))).toEqual([NOW + 1_049, NOW + 1_250]);
  });

  test('does not end the leases of a member that has released the group', () => {
    const ledger = asking();
    const heartbeat = heartbeatOf(incarnationOf(1), { letGo: [{ group: 0, epoch: 1 }] });
    expect(ledger.answer(heartbeat, at(NOW + 500)).leaseMs).toBe(500);
    expect(ledger.overdue).toEqual([]);
  });

  test('is timed from the start of an uninterrupted request', () => {
    const ledger = asking();
    ledger.ask([], MAP, NOW + 300);
    expect(ledger.answer(heartbeatOf(incarnationOf(1)), at(NOW + 300)).letGo).toEqual([]);
    ledger.ask([releaseOf(1)], MAP, NOW + 400);
    ledger.ask([releaseOf(1)], MAP, NOW + 600);
    expect(ledger.answer(heartbeatOf(incarnationOf(1)), at(NOW + 899)).exceptGroups).toEqual([]);
    expect(ledger.answer(heartbeatOf(incarnationOf(1)), at(NOW + 900)).exceptGroups).toEqual([0]);
  });

  test('is settled by a new epoch, after which leases are granted again', () => {
    const ledger = asking();
    ledger.answer(heartbeatOf(incarnationOf(1)), at(NOW + 500));
    const renewed = applyAll(MAP, [{ type: 'renew', group: 0, epoch: 1 }]);
    ledger.ask([], renewed, NOW + 600);
    expect(ledger.overdue).toEqual([]);
    const again = ledger.answer(heartbeatOf(incarnationOf(1)), at(NOW + 600, { map: renewed }));
    expect(again).toMatchObject({ leaseMs: 500, exceptGroups: [] });
  });

  test('of an earlier epoch is not sent', () => {
    const ledger = new LeaseLedger(TIMINGS);
    ledger.ask([{ ...releaseOf(1), epoch: 2 }], MAP, NOW);
    expect(ledger.answer(heartbeatOf(incarnationOf(1)), at(NOW)).letGo).toEqual([]);
  });
});
