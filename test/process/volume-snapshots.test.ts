/** Restores volume snapshots between which the Raft log has changed something that saved values depend on (I77). */
import { cpSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { expect } from 'vitest';
import { documents } from '../support/documents.js';
import { isRedundant } from '../support/process-cluster.js';
import { trainDictionary } from './compressed-data.js';
import { eccScenario, setAll, untilRedundant, partitionOf } from './ecc-scenario.js';
import { readAll, type Scenario } from './harness.js';

const RS_2_1 = { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } } as const;
const KEYS = Array.from({ length: 500 }, (_, i) => `key ${i}`);
const VALUES = KEYS.map((_, i) => documents(i, 500));

function dataDirOf(scenario: Scenario, id: string): string {
  const command = scenario.startCommand(id);
  return join(scenario.folder, command[command.indexOf('--data-dir') + 1] ?? '');
}

function writeKeys(scenario: Scenario): Promise<void> {
  return setAll(
    scenario,
    scenario.client(),
    KEYS.map((key, i) => [key, VALUES[i]!]),
  );
}

async function start(scenario: Scenario): Promise<void> {
  await scenario.startAll({ persist: 'always', 'heartbeat-timeout-ms': '20000', 'link-timeout-ms': '60000' });
  await untilRedundant(scenario);
}

/** The writes make each snapshot disagree with the earlier ones. */
async function snapshot(scenario: Scenario, ...ids: string[]): Promise<void> {
  for (const id of ids) {
    for (let round = 0; round < 3; round++) await writeKeys(scenario);
    scenario.node(id).signal('SIGSTOP');
    cpSync(dataDirOf(scenario, id), `${dataDirOf(scenario, id)}-snapshot`, { recursive: true });
    scenario.node(id).signal('SIGCONT');
  }
}

/** The first two nodes elect a leader before the last one starts, so the newer of their logs wins. */
async function restore(scenario: Scenario, first: readonly [string, string], last: string): Promise<void> {
  await Promise.all(scenario.founders.map((id) => scenario.node(id).kill()));
  for (const id of scenario.founders) {
    rmSync(dataDirOf(scenario, id), { recursive: true });
    cpSync(`${dataDirOf(scenario, id)}-snapshot`, dataDirOf(scenario, id), { recursive: true });
  }
  await Promise.all(first.map((id) => scenario.start(id)));
  await scenario.until('there is a leader', async () =>
    (await scenario.status(first[0]))?.nodes.some(({ role }) => role === 'leader'),
  );
  await scenario.start(last);
}

async function restartDiverged(scenario: Scenario, id: string): Promise<void> {
  await scenario.node(id).exited;
  expect(scenario.node(id).output).toContain('start this node again');
  await scenario.start(id);
  expect(readdirSync(join(dataDirOf(scenario, id), 'set-aside')).join()).toContain('raft-');
}

async function expectAllKeys(scenario: Scenario): Promise<void> {
  await untilRedundant(scenario);
  expect(await readAll(scenario, scenario.client(), KEYS)).toEqual(VALUES);
  expect(scenario.founders.map((id) => scenario.node(id).output).join()).toContain(
    'restoring a compression dictionary',
  );
}

async function call(scenario: Scenario, name: string, ...args: string[]): Promise<void> {
  const redis = new Redis(scenario.planOf('n1').redis);
  await redis.call(name, ...args).finally(() => redis.disconnect());
}

eccScenario(
  'a node whose log alone has a dictionary and a setting rejoins with its values',
  async (scenario) => {
    await start(scenario);
    await snapshot(scenario, 'n1', 'n2');
    await trainDictionary(scenario);
    for (const micros of ['1000', '2000']) await call(scenario, 'CONFIG', 'SET', 'slowlog-log-slower-than', micros);
    await snapshot(scenario, 'n3');
    await restore(scenario, ['n1', 'n2'], 'n3');
    await restartDiverged(scenario, 'n3');
    await expectAllKeys(scenario);
  },
  RS_2_1,
);

eccScenario(
  'values return whose dictionary the restored log has dropped',
  async (scenario) => {
    await start(scenario);
    await trainDictionary(scenario);
    await snapshot(scenario, 'n1', 'n2');
    await call(scenario, 'FLUSHALL');
    await scenario.untilDictionaries(0);
    await snapshot(scenario, 'n3');
    await restore(scenario, ['n2', 'n3'], 'n1');
    await expectAllKeys(scenario);
  },
  RS_2_1,
);

for (const log of ['older', 'newer']) {
  eccScenario(
    `snapshots that span a reshape report their loss under the ${log} log`,
    async (scenario) => {
      await start(scenario);
      await snapshot(scenario, 'n1', 'n2');
      expect(await scenario.cli(['cluster', 'reshape', '--yes', '--k', '3', '--m', '0'])).toMatchObject({
        exitCode: 0,
      });
      await snapshot(scenario, 'n3');
      if (log === 'older') {
        await restore(scenario, ['n1', 'n2'], 'n3');
        await restartDiverged(scenario, 'n3');
      } else await restore(scenario, ['n2', 'n3'], 'n1');
      await scenario.until('any loss is accepted', async () => {
        await scenario.cli(['cluster', 'recover', '--accept-data-loss', '--yes', '--wait', '1s']);
        const report = await scenario.status('n1');
        return report !== undefined && isRedundant(report);
      });
      const report = await untilRedundant(scenario);
      const values = await readAll(scenario, scenario.client(), KEYS);
      const isReported = (key: string, i: number): boolean =>
        values[i] === undefined && (report.map?.groups[partitionOf(report, key).group]?.lossGeneration ?? 0) > 0;
      expect(KEYS.filter((key, i) => values[i] !== VALUES[i] && !isReported(key, i))).toEqual([]);
      await scenario.node('n1').waitForOutput('value files are set aside');
      await writeKeys(scenario);
    },
    RS_2_1,
  );
}
