/** Tests the guarantees of a graceful shutdown (SIGTERM). */
import { expect } from 'vitest';
import { DcacheError } from '../../src/base/errors.js';
import { getText, scenario } from './harness.js';

scenario('a leader stopped under load hands over, exits with 0, and no write is lost or unknown', async (scenario) => {
  await scenario.startAll();
  const leader = await scenario.leader();
  const others = [...scenario.plans.keys()].filter((id) => id !== leader);
  const client = scenario.client();
  const acknowledged = new Map<string, string>();
  const failures: unknown[] = [];
  let stopped = false;
  const writer = async (name: string): Promise<void> => {
    for (let i = 0; !stopped; i++) {
      try {
        await client.set(`${name} ${i}`, `${i}`);
        acknowledged.set(`${name} ${i}`, `${i}`);
      } catch (error) {
        failures.push(error instanceof DcacheError ? `${error.outcome}: ${error.message}` : error);
      }
    }
  };
  const writers = Array.from({ length: 16 }, (_, i) => writer(`w${i}`));
  await scenario.until('500 writes are acknowledged', () => Promise.resolve(acknowledged.size >= 500));

  const node = scenario.node(leader);
  node.signal('SIGTERM');
  expect(await node.exited, node.tail).toEqual({ exitCode: 0, signal: null });
  const atExit = acknowledged.size;
  await scenario.until('writes continue', () => Promise.resolve(acknowledged.size >= atExit + 500));
  stopped = true;
  await Promise.all(writers);

  expect(failures).toEqual([]);
  expect(others).toContain(await scenario.leader(...others));
  const reader = scenario.client(...others);
  const found = await Promise.all([...acknowledged.keys()].map((key) => getText(reader, key)));
  expect(found).toEqual([...acknowledged.values()]);
});

scenario(
  'a stopping leader transfers leadership, so that no follower waits for its election timeout',
  async (scenario) => {
    // The followers' election timeout is twice the deadline below, so they campaign only if n1 tells them to.
    const followers = ['n2', 'n3'];
    const electionTimeoutMs = 300_000;
    const slowTimeouts = {
      'tick-ms': '50',
      'election-ticks': `${electionTimeoutMs / 50}`,
      'hang-ms': `${2 * electionTimeoutMs}`,
    };
    await scenario.plan(...scenario.founders);
    await Promise.all([
      scenario.start('n1', { 'election-ticks': '120' }),
      ...followers.map((id) => scenario.start(id, slowTimeouts)),
    ]);
    await scenario.untilServing();
    expect(await scenario.leader()).toBe('n1');
    scenario.node('n1').signal('SIGTERM');
    await scenario.until(
      'a follower becomes leader',
      async () => (await scenario.status('n2'))?.nodes.some(({ nodeId, role }) => role === 'leader' && nodeId !== 'n1'),
      electionTimeoutMs / 2,
    );
  },
);
