/** Tests that nine nodes in three zones survive a zone once they have followed the advice of `status` and `doctor`. */
import { expect } from 'vitest';
import type { Finding } from '../../src/cli/doctor/finding.js';
import { CheckedLoad } from '../support/checked-load.js';
import type { NodePlan } from '../support/process-cluster.js';
import { eccScenario, positionsByNode, untilRedundant } from './ecc-scenario.js';
import type { Scenario } from './harness.js';

const KEYS = 20_000;

const zoneOf = (id: string): string => `zone-${Math.ceil(Number(id.slice(1)) / 3)}`;

async function startAll(scenario: Scenario, ids: readonly string[]): Promise<void> {
  await Promise.all(ids.map((id) => scenario.start(id, { zone: zoneOf(id), 'max-memory': '256mb' })));
}

function untilStatusSays(scenario: Scenario, text: string): Promise<string> {
  return scenario.until(`the status says "${text}"`, async () => {
    const { stdout } = await scenario.cli(['cluster', 'status']);
    return stdout.includes(text) && stdout;
  });
}

async function untilAnswered(scenario: Scenario, load: CheckedLoad, count: number): Promise<void> {
  const goal = load.answered + count;
  await scenario.until(`${count} more requests are answered`, () => load.answered >= goal);
}

async function zoneFinding(scenario: Scenario): Promise<Finding | undefined> {
  const { stdout } = await scenario.cli(['doctor', '--json', '--endpoints', scenario.endpoints.join()]);
  return (JSON.parse(stdout) as { readonly findings: Finding[] }).findings.find(({ check }) => check === 'zones');
}

async function followAdvice(scenario: Scenario, load: CheckedLoad): Promise<void> {
  const { founders } = scenario;
  const plansOf = (ids: readonly string[]): NodePlan[] => ids.map((id) => scenario.planOf(id));
  await scenario.plan(...founders);
  await startAll(scenario, founders);
  await scenario.untilServing();
  await load.fill(plansOf(founders));

  const status = await untilStatusSays(scenario, 'RS(7,2) does not survive the failure of one of the 3 zones');
  const [, command = ''] = /: dcache (cluster reshape .*)/.exec(status) ?? [];
  expect(command).toBe('cluster reshape --k 4 --m 2');
  expect(await zoneFinding(scenario)).toMatchObject({ state: 'warning', fix: `dcache ${command}` });

  load.start(plansOf(founders), 'reshape');
  const reshaped = await scenario.cli([...command.split(' '), '--yes']);
  expect(reshaped.exitCode, `${reshaped.stdout}${reshaped.stderr}`).toBe(0);
  expect(await untilStatusSays(scenario, 'or 1 whole zone')).not.toContain('cluster reshape');
  const phases = [...(await load.stop())];
  await untilRedundant(scenario);

  const leader = await scenario.leader();
  const lost = founders.filter((id) => zoneOf(id) === zoneOf(leader));
  const others = founders.filter((id) => !lost.includes(id));
  load.start(plansOf(others), 'zone fails');
  await untilAnswered(scenario, load, 100);
  expect(lost).toContain(await scenario.leader());
  await Promise.all(lost.map((id) => scenario.node(id).kill()));
  await untilAnswered(scenario, load, 1_000);
  await untilStatusSays(scenario, 'DEGRADED');
  phases.push(...(await load.stop()));
  await load.checkAll(plansOf(others));

  load.start(plansOf(others), 'zone returns');
  await startAll(scenario, lost);
  const regained = await untilRedundant(scenario);
  await untilStatusSays(scenario, 'or 1 whole zone');
  await untilAnswered(scenario, load, 100);
  phases.push(...(await load.stop()));
  await load.checkAll(plansOf(lost));

  // The load may move single positions within a zone.
  const held = positionsByNode(regained);
  expect(lost.reduce((sum, id) => sum + (held.get(id) ?? 0), 0)).toBe(2 * (regained.map?.groups.length ?? NaN));
  expect(await zoneFinding(scenario)).toMatchObject({ state: 'ok', message: '1 whole zone may fail' });
  expect(load.violations).toEqual([]);
  expect(phases.map(({ failed }) => failed)).toEqual([{}, {}, {}]);
}

eccScenario(
  'nine nodes in three zones follow the advice under load, lose the zone of the leader, and regain it',
  (scenario) => {
    const load = new CheckedLoad({ keys: KEYS, valueBytes: 500, clients: 8 });
    // A load that outlived its nodes would spin, and hide the failed assertion.
    return followAdvice(scenario, load).finally(() => load.stop());
  },
  { mode: 'ecc', nodes: 9, code: { k: 7, m: 2 } },
);
