/** Tests `dcache demo` as a user runs it. */
import { readdirSync } from 'node:fs';
import { expect, test } from 'vitest';
import type { DemoResult } from '../../src/bench/demo/demo.js';
import { runScenario, SCENARIO_TIMEOUT_MS, type Scenario } from './harness.js';

const scenario = (name: string, play: (scenario: Scenario) => Promise<void>): void =>
  test(name, { timeout: SCENARIO_TIMEOUT_MS }, () => runScenario(play));
const inside = (scenario: Scenario): { env: Record<string, string> } => ({ env: { TMPDIR: scenario.folder } });

scenario('the demo loses two of five nodes, not one value, and leaves nothing', async (scenario) => {
  const answer = await scenario.cli(['demo', '--values', '300', '--json'], inside(scenario));
  expect(answer.exitCode, answer.stdout + answer.stderr).toBe(0);
  expect(answer.stderr).toBe('');
  const result = JSON.parse(answer.stdout) as DemoResult;
  expect(result).toMatchObject({
    nodes: 5,
    values: 300,
    payloadBytes: 300 * 272,
    copies: 3,
    replicatedBytes: 3 * 300 * 272,
    killed: ['n2', 'n4'],
    readBack: 300,
    writtenMeanwhile: 30,
    verified: 330,
  });
  expect(result.heldBytes).toBeGreaterThan((result.payloadBytes * 5) / 3);
  expect(result.stallMs).toBeGreaterThan(0);
  expect(result.recoveryMs).toBeGreaterThan(0);
  expect(readdirSync(scenario.folder)).toEqual([]);
});

scenario('the demo is gone after Ctrl-C, nodes and data', async (scenario) => {
  const child = scenario.spawn('demo', ['demo', '--values', '100'], inside(scenario));
  await child.waitForOutput('1. Starting five nodes');
  child.signal('SIGINT');
  expect(await child.exited).toEqual({ exitCode: 3, signal: null });
  expect(child.stderr).toContain('interrupted by SIGINT; all started processes were stopped and their data removed');
  expect(readdirSync(scenario.folder)).toEqual([]);
});
