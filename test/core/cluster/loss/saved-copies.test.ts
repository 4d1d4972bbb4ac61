/**
 * Tests volume snapshots taken at different times. Group 0 of RS(2,1) has its data on n1 and n2, and its parity on n3.
 */
import { expect, test } from 'vitest';
import {
  applyDictionaryCommand,
  type Dictionary,
  NO_DICTIONARIES,
} from '../../../../src/core/cluster/dictionaries/dictionaries.js';
import { idOf } from '../../../../src/core/cluster/dictionaries/dictionary-id.js';
import type { SavedLog } from '../../../../src/core/cluster/leases/heartbeat.js';
import { unavailableGroupsOf } from '../../../../src/core/cluster/loss/loss-plan.js';
import { planDictionaryRestore } from '../../../../src/core/cluster/loss/saved-copies.js';
import type { ClusterMap } from '../../../../src/core/cluster/map/cluster-map.js';
import type { Observations } from '../../../../src/core/cluster/map/observations.js';
import { applyAll, incarnationOf, newMap, nodes } from '../some-maps.js';
import { observe, planMapChange } from '../some-observations.js';

const MAP: ClusterMap = { ...newMap(2, 1), groups: newMap(2, 1).groups.slice(0, 1) };

type Extent = Omit<SavedLog, 'position'> & { readonly needs?: Dictionary };
const at = (index: number): Extent => ({ appliedIndex: index, appliedEpoch: 1, lastIndex: index + 1, lastEpoch: 1 });

/** @param extents how far the logs reach in the copies of n1, n2 and n3 */
function restored(extents: readonly Extent[], isPartial = false, map = MAP): Observations {
  const changes = extents.map(({ needs, ...extent }, i) => {
    const logs = (i < 2 ? [i] : [0, 1]).map((position) => ({ position, ...extent }));
    const resumes = [
      {
        group: 0,
        incarnation: incarnationOf(i + 1).incarnation,
        isJournaled: true,
        isPartial,
        logs,
        dictionaries: needs === undefined ? [] : [idOf(needs)],
      },
    ];
    return [i + 1, { incarnation: 2, leased: false, report: { resumes, offeredDictionary: needs } }] as const;
  });
  return observe(map, 3, Object.fromEntries(changes), { members: nodes(3) });
}

function outcome(observed: Observations, map = MAP): readonly [string | undefined, readonly string[]] {
  const command = planMapChange(map, observed);
  if (command?.type === 'remove') return [command.type, [command.member.nodeId]];
  const successions = command !== undefined && 'successions' in command ? command.successions : [];
  return [command?.type, successions.map(({ member }) => member.nodeId)];
}

test('copies that differ only in uncommitted entries all resume', () => {
  expect(outcome(restored([at(10), at(10), at(11)]))).toEqual(['resume', ['n1', 'n2', 'n3']]);
});

test('one stale copy is removed before the others resume', () => {
  expect(outcome(restored([at(20), at(30), at(10)]))).toEqual(['remove', ['n3']]);
  expect(outcome(restored([at(10), at(20), at(20)]))).toEqual(['remove', ['n1']]);
  const withoutN3 = applyAll(MAP, [{ type: 'remove', group: 0, epoch: 1, member: incarnationOf(3) }]);
  expect(planMapChange(withoutN3, restored([at(20), at(30), at(10)], false, withoutN3))?.type).toBe('resume');
});

test('a copy whose long tail was replaced in a later epoch is stale', () => {
  const newer = { ...at(20), appliedEpoch: 2, lastEpoch: 2 };
  const map = { ...MAP, groups: MAP.groups.map((group) => ({ ...group, epoch: 2 })) };
  expect(outcome(restored([{ ...at(10), lastIndex: 30 }, newer, newer], false, map), map)).toEqual(['remove', ['n1']]);
});

test.each([false, true])(
  'without k copies that agree, the data holders continue and a loss is reported (everysec: %s)',
  (isPartial) => {
    expect(outcome(restored([at(10), at(20), at(30)], isPartial))).toEqual(['undo', ['n1', 'n2']]);
    expect(outcome(restored([at(10), at(30), at(20)], isPartial))).toEqual(['undo', ['n1', 'n2']]);
  },
);

test('without all data holders the group waits for an operator instead of starting empty', () => {
  const map = applyAll(MAP, [{ type: 'remove', group: 0, epoch: 1, member: incarnationOf(1) }]);
  const observed = restored([at(5), at(10), at(30)], false, map);
  expect(planMapChange(map, observed)?.type).not.toBe('cold-start');
  expect(unavailableGroupsOf(map, observed)).toMatchObject([{ isLost: true }]);
});

const DICTIONARY: Dictionary = { number: 3, bytes: Uint8Array.of(1, 2), isZstandard: true };

test.each([
  ['resume', 10, 10],
  ['undo', 30, 20],
] as const)('%s waits until the log has taken back a dictionary', (type, second, third) => {
  const observed = restored([at(10), { ...at(second), needs: DICTIONARY }, at(third)]);
  expect(outcome(observed)).toEqual([undefined, []]);
  const logged = applyDictionaryCommand(NO_DICTIONARIES, planDictionaryRestore(MAP, observed) ?? expect.unreachable());
  expect(logged).toMatchObject({ list: [DICTIONARY], open: 0, next: 4 });
  expect(outcome({ ...observed, dictionaries: logged.list })[0]).toBe(type);
  expect(planDictionaryRestore(MAP, { ...observed, dictionaries: logged.list })).toBeUndefined();
});

test.each([
  ['another dictionary under the same number', { ...at(30), needs: { ...DICTIONARY, bytes: Uint8Array.of(9) } }],
  ['an epoch that the map has not reached', { ...at(30), lastEpoch: 2 }],
])('a copy with %s is never used', (_, diverged) => {
  const observed = (parity: Extent): Observations => ({
    ...restored([at(10), diverged, parity]),
    dictionaries: [DICTIONARY],
  });
  expect(outcome(observed(at(10)))).toEqual(['remove', ['n2']]);
  expect(outcome(observed(at(20)))).toEqual([undefined, []]);
  expect(unavailableGroupsOf(MAP, observed(at(20)))).toMatchObject([{ isLost: true }]);
});
