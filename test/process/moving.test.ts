/**
 * Tests shard positions that move to a node which is slow or fails midway. Clients notice nothing, and all data stays
 * in place.
 */
import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { NEEDS_LINUX } from '../support/requirements.js';
import { positionsByNode, setAll, untilRedundant } from './ecc-scenario.js';
import { runScenario, SCENARIO_TIMEOUT_MS, type Scenario } from './harness.js';
import { Load } from './load/load.js';

/** With this much data, the first position takes many seconds to move at this rate. */
const KEYS = Array.from({ length: 600 }, (_, i) => `fruit:${i}`);
const RATE = '64kb';
const BATCH = 100;
const valueOf = (key: string): string => key.padEnd(50_000, '.');

/** Runs while the first position is moving to n4. Afterwards the cluster must be as it was before n4 joined. */
function moveScenario(run: (scenario: Scenario) => Promise<void>): Promise<void> {
  return runScenario(
    async (scenario) => {
      await scenario.startAll({ 'recovery-rate': RATE, compression: 'off' });
      await untilRedundant(scenario);
      const client = scenario.client(...scenario.founders);
      for (let first = 0; first < KEYS.length; first += BATCH) {
        const some = KEYS.slice(first, first + BATCH);
        await setAll(
          scenario,
          client,
          some.map((key) => [key, valueOf(key)]),
        );
      }
      const load = new Load(client);
      await load.untilWritten(100);

      await scenario.plan('n4');
      await untilAdded(scenario, 'n4');
      await scenario.start('n4');
      await untilTransferStarts(scenario);
      await run(scenario);

      await load.untilWritten(100);
      const report = await untilRedundant(scenario);
      expect([...positionsByNode(report)].sort()).toEqual(
        scenario.founders.map((id) => [id, report.map?.groups.length]),
      );
      await load.settle(client);
      expect(load.failures).toEqual([]);
      expect(await client.mget(KEYS)).toEqual(KEYS.map(valueOf));
    },
    { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } },
  );
}

/** On a busy machine the leader may change meanwhile. */
async function untilAdded(scenario: Scenario, id: string): Promise<void> {
  await scenario.until(`${id} may join`, async () => (await scenario.cli(['cluster', 'add', id])).exitCode === 0);
}

async function isReceivingTransfer(scenario: Scenario): Promise<boolean | undefined> {
  const report = await scenario.status('n1');
  return report?.nodes.some(({ ecc }) => ecc?.transfers.some(({ nodeId }) => nodeId === 'n4'));
}

const untilTransferStarts = (scenario: Scenario): Promise<boolean> =>
  scenario.until('a position moves to n4', () => isReceivingTransfer(scenario));

test(
  'a move to a node that hangs is aborted, and repeated when the node resumes',
  { timeout: SCENARIO_TIMEOUT_MS },
  () =>
    moveScenario(async (scenario) => {
      scenario.node('n4').signal('SIGSTOP');
      await scenario.until('no group waits for n4', async () => (await isReceivingTransfer(scenario)) === false);
      scenario.node('n4').signal('SIGCONT');
      await untilTransferStarts(scenario);
      await scenario.node('n4').kill();
    }),
);

// A limit on the size of files stands in for a full disk, and only Linux can set it for a process that runs.
test(
  'a node whose disk is full while a position moves to it exits with the reason',
  { ...NEEDS_LINUX, timeout: SCENARIO_TIMEOUT_MS },
  () =>
    moveScenario(async (scenario) => {
      const node = scenario.node('n4');
      execFileSync('prlimit', ['--pid', String(node.pid), '--fsize=1']);
      // One more entry for its log.
      await untilAdded(scenario, 'n5');
      const { exitCode } = await node.exited;
      expect([exitCode, node.stderr]).toEqual([6, expect.stringContaining('no space left')]);
    }),
);
