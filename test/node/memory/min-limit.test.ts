import { expect, test } from 'vitest';
import { minMemoryBytes } from '../../../src/node/config/ecc-config.js';
import { checkLimitSuffices } from '../../../src/node/memory/min-limit.js';
import { newMap } from '../../core/cluster/some-maps.js';
import { member } from '../../core/cluster/some-members.js';

test('a live limit must suffice for the machine with the most workers', () => {
  const limit = [['config:maxmemory', String(7 * minMemoryBytes({ k: 2, m: 1 }))]] as const;
  const plain = [member(1), member(2), member(3)];
  const worker = { ...member(4, 'n3-w8'), workerOf: 'n3' };
  expect(() => checkLimitSuffices(limit, newMap(2, 1), plain)).not.toThrow();
  expect(() => checkLimitSuffices(limit, newMap(2, 1), [...plain, worker])).toThrow('mb per machine');
});
