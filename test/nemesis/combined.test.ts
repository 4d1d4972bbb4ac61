import { spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { needs } from '../support/requirements.js';
import { parseArguments } from './arguments.js';
import { SCENARIOS } from './combined/scenarios.js';
import { expectRunToPass, faultsIn, LIVE_TIMEOUT_MS } from './live-run.js';

const canRun = process.platform === 'linux' && spawnSync('redis-server', ['--version']).status === 0;
/**
 * A short run has time for only a few faults, so it draws floods and those that cause a failover or break connections.
 * The first round of this seed omits none of these kinds, and begins with floods and kills.
 */
const FLAGS = '--combined --minutes 0.7 --whole-within 300 --seed 31 --only kill,pause,isolate,reset,flood';

test.for(['ecc', 'raft'])(
  '%s mode: clients of healthy nodes get only exact replies during faults, backups and changes of the topology',
  { ...needs('Linux and redis-server', canRun), timeout: LIVE_TIMEOUT_MS },
  async (mode) => {
    const parsed = parseArguments([...FLAGS.split(' '), '--mode', mode]);
    if (typeof parsed === 'string' || parsed.type !== 'run') throw new Error(`${FLAGS} is not a run`);
    const report = await expectRunToPass(parsed.run);
    expect(faultsIn(report)).toBeGreaterThan(report.faults.get('flood') ?? 0);
    expect(new Set(report.combined?.correct.keys())).toEqual(new Set([...Object.keys(SCENARIOS), 'library', 'flood']));
    expect(report.operations).toEqual(
      expect.arrayContaining(['backup', 'membership', ...(mode === 'ecc' ? ['reshape'] : [])]),
    );
  },
);
