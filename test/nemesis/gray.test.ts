import { expect, test } from 'vitest';
import { NEEDS_LINUX } from '../support/requirements.js';
import { parseArguments } from './arguments.js';
import { GRAY_KINDS } from './faults.js';
import { expectRunToPass, faultsIn, LIVE_TIMEOUT_MS } from './live-run.js';

test(
  'five nodes in ecc mode: the history is linearizable under gray faults, and healed nodes return',
  { ...NEEDS_LINUX, timeout: LIVE_TIMEOUT_MS },
  async () => {
    const parsed = parseArguments(['--gray', '--only', GRAY_KINDS.join(), '--minutes', '0.1']);
    if (typeof parsed === 'string' || parsed.type !== 'run') throw new Error(JSON.stringify(parsed));
    expect(faultsIn(await expectRunToPass(parsed.run))).toBeGreaterThan(0);
  },
);
