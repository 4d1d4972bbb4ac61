import { expect, test } from 'vitest';
import { checkLimits } from '../../../src/cli/doctor/machine-checks.js';

const MIB = 1024 ** 2;

test('doctor shows the derived memory limit, and warns of limits that are too tight', () => {
  expect(checkLimits({ memoryBytes: Infinity, openFiles: 65_536 })).toEqual([]);
  const [ample] = checkLimits({ memoryBytes: 1_024 * MIB, openFiles: Infinity });
  expect(ample?.state).toBe('ok');
  expect(ample?.message).toContain('holds up to 622');
  const [small] = checkLimits({ memoryBytes: 300 * MIB, openFiles: Infinity });
  expect(small).toMatchObject({ state: 'warning', fix: expect.stringContaining('300.0 MiB') as unknown });
  const tight = checkLimits({ memoryBytes: 200 * MIB, openFiles: 1_024 });
  expect(tight.map(({ state }) => state)).toEqual(['warning', 'warning']);
  expect(tight[1]?.message).toContain('544 client connections');
});

test('doctor shows the limit that a node derives from the machine', () => {
  const machine = { memoryBytes: 16_384 * MIB, heapLimitBytes: Infinity, hosts: [] };
  const [finding] = checkLimits({ memoryBytes: Infinity, openFiles: Infinity, machine });
  expect([finding?.state, finding?.message]).toEqual(['ok', expect.stringMatching(/10.5 GiB, .* machine's memory/)]);
});
