/** These tests need the proxies of link-proxies.ts, which work only on Linux. */
import { expect, test } from 'vitest';
import { NEEDS_LINUX } from '../support/requirements.js';
import { parseArguments } from './arguments.js';
import { expectRunToPass, expectToPass, faultsIn, LIVE_TIMEOUT_MS } from './live-run.js';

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

// A short run with all kinds of faults may draw neither of these.
test.for(['crash-all', 'crash-many'] as const)(
  'five nodes in ecc mode with default settings lose no acknowledged write in a %s',
  { ...NEEDS_LINUX, timeout: LIVE_TIMEOUT_MS },
  async (kind) => {
    const parsed = parseArguments(['--only', kind, '--minutes', '0.08']);
    if (typeof parsed === 'string' || parsed.type !== 'run') throw new Error(JSON.stringify(parsed));
    expect((await expectRunToPass(parsed.run)).faults.get(kind)).toBeGreaterThan(0);
  },
);
