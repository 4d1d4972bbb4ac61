import { describe, expect, test } from 'vitest';
import { groupsWithLoss } from '../../../../src/core/cluster/loss/losses.js';
import { applyMapCommand } from '../../../../src/core/cluster/map/apply-map-command.js';
import { EMPTY_MAP } from '../../../../src/core/cluster/map/cluster-map.js';
import { incarnationOf, incarnations, newMap } from '../some-maps.js';

const first = newMap(2, 1);
const afterColdStart = applyMapCommand(
  first,
  {
    type: 'cold-start',
    epochs: first.groups.map(({ epoch }) => epoch),
    members: incarnations(3, 2),
  },
  20,
);

describe('groups that begin empty', () => {
  test('are reported when every node has restarted', () => {
    expect(groupsWithLoss('began-empty', first, afterColdStart, incarnationOf(1, 2))).toEqual([0, 1, 2]);
  });

  test('are reported once', () => {
    expect(groupsWithLoss('began-empty', afterColdStart, afterColdStart, incarnationOf(1, 2))).toEqual([]);
  });

  test('are not reported when the groups are created', () => {
    expect(groupsWithLoss('began-empty', EMPTY_MAP, first, incarnationOf(1))).toEqual([]);
  });

  test('are not reported to a later incarnation that reads the log', () => {
    expect(groupsWithLoss('began-empty', first, afterColdStart, incarnationOf(1, 3))).toEqual([]);
  });

  test('are distinct from those of a declared loss', () => {
    expect(groupsWithLoss('declared', first, afterColdStart, incarnationOf(1, 2))).toEqual([]);
    const survivors = [incarnationOf(2)];
    const emptyMembers = [incarnationOf(1, 2)];
    const lost = applyMapCommand(first, { type: 'accept-loss', group: 0, epoch: 1, survivors, emptyMembers }, 20);
    expect(groupsWithLoss('declared', first, lost, incarnationOf(2))).toEqual([0]);
    expect(groupsWithLoss('began-empty', first, lost, incarnationOf(2))).toEqual([]);
  });
});
