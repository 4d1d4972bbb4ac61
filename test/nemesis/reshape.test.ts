import { expect, test } from 'vitest';
import { NEEDS_LINUX } from '../support/requirements.js';
import { expectToPass, faultsIn, LIVE_TIMEOUT_MS } from './live-run.js';

test(
  'transactions stay strictly serializable while faults interrupt a reshape, which then finishes',
  { ...NEEDS_LINUX, timeout: LIVE_TIMEOUT_MS },
  async () => {
    const report = await expectToPass({ mode: 'ecc', nodes: 4, code: { k: 2, m: 1 } }, 4, 15, 'redis', { k: 3, m: 1 });
    expect(faultsIn(report)).toBeGreaterThan(0);
    expect(report.operations).toContain('reshape');
  },
);
