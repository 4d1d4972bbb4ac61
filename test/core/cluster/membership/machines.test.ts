import { expect, test } from 'vitest';
import { stopsAllMembers } from '../../../../src/core/cluster/membership/machines.js';

test('all members stop with a worker of the only machine, unless it restarts alone', () => {
  const members = [{ nodeId: 'n1' }, { nodeId: 'n1-w2', workerOf: 'n1' }];
  expect(stopsAllMembers(members, 'n1-w2', false)).toBe(true);
  expect(stopsAllMembers(members, 'n1', true)).toBe(true);
  expect(stopsAllMembers(members, 'n1-w2', true)).toBe(false);
  expect(stopsAllMembers([...members, { nodeId: 'n2' }], 'n1', false)).toBe(false);
});
