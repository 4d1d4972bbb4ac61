/** These tests need the proxies of link-proxies.ts, which work only on Linux. */
import { expect, test } from 'vitest';
import { NEEDS_LINUX } from '../support/requirements.js';
import { expectToPass, faultsIn, LIVE_TIMEOUT_MS } from './live-run.js';

// The test needs Linux (/proc, network namespaces) to pause processes and cut links.
test(
  'five nodes in ecc mode: the client history is linearizable under seeded process and network faults',
  { ...NEEDS_LINUX, timeout: LIVE_TIMEOUT_MS },
  async () => {
    const report = await expectToPass({ mode: 'ecc', nodes: 5, code: { k: 3, m: 2 } }, 4, 12);
    expect(faultsIn(report)).toBeGreaterThan(0);
    expect(report.rounds[0]?.done).toBeGreaterThan(100);
  },
);
