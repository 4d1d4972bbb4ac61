/** Tests that nodes notice when files of their data directories are deleted, renamed or replaced. */
import { cpSync, existsSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { EXIT_DATA } from '../../src/base/errors.js';
import { hasRejoined } from '../../src/core/cluster/redundancy.js';
import type { ClusterShape, NodeFlags } from '../support/process-cluster.js';
import { setAll, untilRedundant } from './ecc-scenario.js';
import { readAll, runScenario, type Scenario, SCENARIO_TIMEOUT_MS } from './harness.js';

const ECC: ClusterShape = { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } };
const RAFT: ClusterShape = { mode: 'raft', nodes: 3 };
const KEYS = Array.from({ length: 300 }, (_, i) => `key:${i}`);
const valueOf = (key: string): string => key.padEnd(1_000, '.');

function play(name: string, shape: ClusterShape, flags: NodeFlags, run: (scenario: Scenario) => Promise<void>): void {
  test(name, { timeout: SCENARIO_TIMEOUT_MS }, () =>
    runScenario(async (scenario) => {
      await scenario.startAll(flags);
      if (shape.mode === 'ecc') await untilRedundant(scenario);
      await setAll(
        scenario,
        scenario.client(),
        KEYS.map((key) => [key, valueOf(key)]),
      );
      await run(scenario);
      await Promise.all(scenario.founders.map((id) => scenario.start(id)));
      await scenario.untilServing();
      expect(await readAll(scenario, scenario.client(), KEYS)).toEqual(KEYS.map(valueOf));
    }, shape),
  );
}

function pathOf(scenario: Scenario, id: string, ...names: string[]): string {
  const command = scenario.startCommand(id);
  return join(scenario.folder, command[command.indexOf('--data-dir') + 1] ?? '', ...names);
}

function removeEverywhere(scenario: Scenario, name: string): void {
  for (const id of scenario.founders) rmSync(pathOf(scenario, id, name), { recursive: true, maxRetries: 3 });
}

function untilAffected(scenario: Scenario, ids: readonly string[]): Promise<unknown> {
  return scenario.until(`files are lost at [${ids.join()}]`, async () => {
    const nodes = (await scenario.status('n1'))?.nodes ?? [];
    const affected = nodes.filter(({ fileProblems = [] }) => fileProblems.length > 0).map(({ nodeId }) => nodeId);
    return nodes.length > 0 && nodes.every(({ up }) => up) && affected.join() === ids.join();
  });
}

function exitCodes(scenario: Scenario): Promise<(number | null)[]> {
  return Promise.all(scenario.founders.map(async (id) => (await scenario.node(id).exited).exitCode));
}

async function stopCluster(scenario: Scenario): Promise<void> {
  expect(await scenario.cli(['cluster', 'stop'])).toMatchObject({ exitCode: 0 });
  expect(await exitCodes(scenario)).toEqual([0, 0, 0]);
}

for (const shape of [ECC, RAFT]) {
  play(
    `${shape.mode}: deleted directories are reported, and a rolling restart saves the data`,
    shape,
    {},
    async (scenario) => {
      removeEverywhere(scenario, '.');
      await untilAffected(scenario, scenario.founders);
      const missing = /the next start of n2 would not find its data: \S+journal is missing/;
      const status = await scenario.cli(['cluster', 'status', '--check']);
      expect(status).toMatchObject({ exitCode: 1, stdout: expect.stringMatching(missing) as string });
      expect((await scenario.cli(['doctor', '--endpoints', scenario.endpoints.join()])).stdout).toMatch(missing);
      expect(scenario.node('n2').output).toMatch(missing);
      await scenario.until('only the log is missing', async () =>
        /^dcache_lost_files 2$/m.test(await scenario.metrics('n2')),
      );
      expect(await scenario.cli(['cluster', 'stop'])).toMatchObject({
        exitCode: EXIT_DATA,
        stderr: expect.stringContaining('no node was stopped') as string,
      });

      for (const id of scenario.founders) {
        scenario.node(id).signal('SIGTERM');
        expect((await scenario.node(id).exited).exitCode).toBe(EXIT_DATA);
        await scenario.start(id);
        await scenario.until(`${id} has rejoined`, async () => {
          const report = await scenario.status(id);
          return report?.nodes.every((node) => node.up && hasRejoined(report, node));
        });
      }
      await untilAffected(scenario, []);
      await stopCluster(scenario);
    },
  );
}

play(
  'a renamed log may be moved back, and a forced stop does not call a copied one saved',
  ECC,
  {},
  async (scenario) => {
    const [log, moved] = [pathOf(scenario, 'n2', 'log'), pathOf(scenario, 'n2', 'moved')];
    renameSync(log, moved);
    await untilAffected(scenario, ['n2']);
    renameSync(moved, log);
    await untilAffected(scenario, []);

    renameSync(log, moved);
    cpSync(moved, log, { recursive: true });
    expect(await scenario.cli(['cluster', 'stop', '--force'])).toMatchObject({
      exitCode: EXIT_DATA,
      stdout: expect.stringContaining('saved and stopped: n1, n3\n') as string,
      stderr: expect.stringContaining('has been replaced') as string,
    });
    expect(await exitCodes(scenario)).toEqual([0, EXIT_DATA, 0]);
    rmSync(log, { recursive: true });
  },
);

for (const persist of ['always', 'everysec']) {
  play(
    `${persist}: deleted values are written again, and survive a crash of all nodes`,
    ECC,
    { persist },
    async (scenario) => {
      removeEverywhere(scenario, 'values');
      await scenario.until('all nodes have noticed', () =>
        scenario.founders.every((id) => scenario.node(id).output.includes('the data directory is complete again')),
      );
      for (const id of scenario.founders) scenario.node(id).signal('SIGKILL');
      await exitCodes(scenario);
    },
  );

  play(`${persist}: values that are deleted just before a stop are saved`, ECC, { persist }, async (scenario) => {
    removeEverywhere(scenario, 'values');
    await stopCluster(scenario);
  });
}

play(
  'a deleted snapshot is taken again, also just before a signal',
  RAFT,
  { 'snapshot-bytes': '100000' },
  async (scenario) => {
    const hasSnapshot = (id: string): boolean =>
      existsSync(pathOf(scenario, id, 'snapshots')) &&
      readdirSync(pathOf(scenario, id, 'snapshots')).some((name) => name.startsWith('snapshot-'));
    const untilSnapshots = (): Promise<unknown> =>
      scenario.until('all nodes have a snapshot', () => scenario.founders.every(hasSnapshot));
    await untilSnapshots();
    // The second time, nothing has been logged since the snapshot.
    for (let round = 0; round < 2; round++) {
      removeEverywhere(scenario, 'snapshots');
      await untilSnapshots();
      await untilAffected(scenario, []);
    }
    removeEverywhere(scenario, 'snapshots');
    for (const id of scenario.founders) scenario.node(id).signal('SIGTERM');
    expect(await exitCodes(scenario)).toEqual([0, 0, 0]);
  },
);
