/**
 * Tests `cluster scrub` on real processes. Detection and repair of corruption need access to memory, and are tested in
 * actors/recovery/scrub.test.ts.
 */
import { expect } from 'vitest';
import { eccScenario, untilRedundant } from './ecc-scenario.js';
import { scenario, setText } from './harness.js';

eccScenario(
  'cluster scrub checks all nodes, and says which one it could not check',
  async (scenario) => {
    await scenario.startAll();
    await untilRedundant(scenario);
    const client = scenario.client('n1');
    await Promise.all(Array.from({ length: 500 }, (_, i) => setText(client, `key-${i}`, 'x'.repeat(2_000))));

    await untilRedundant(scenario); // the command advises this when it could not check everything
    const full = await scenario.cli(['cluster', 'scrub']);
    expect(full, full.stdout + full.stderr).toMatchObject({ exitCode: 0 });
    expect(full.stdout).toMatch(/n1 +[1-9]\d* .*\n.*n2 +[1-9]\d* .*\n.*n3 +[1-9]\d* /);
    expect(full.stdout).toMatch(/\d+ shards checked, all intact/);

    await scenario.node('n3').kill();
    const { stdout, exitCode } = await scenario.cli(['cluster', 'scrub', '--json']);
    expect(exitCode).toBe(3);
    const events = stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line) as { event: string; unmended: number });
    expect(events.at(-1)).toMatchObject({ event: 'result', unmended: 0 });
    expect(events.filter(({ event }) => event === 'done')).toHaveLength(2);
  },
  { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } },
);

scenario('cluster scrub is refused in raft mode', async (scenario) => {
  await scenario.startAll();
  const { exitCode, stderr } = await scenario.cli(['cluster', 'scrub']);
  expect(stderr).toContain('in raft mode there is no parity to scrub');
  expect(exitCode).toBe(2);
});
