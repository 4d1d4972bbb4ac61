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
