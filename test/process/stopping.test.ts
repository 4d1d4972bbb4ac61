/** Tests the guarantees of a graceful shutdown (SIGTERM). */
import { expect } from 'vitest';
import { DcacheError } from '../../src/base/errors.js';
import { getText, scene } from './harness.js';

scene('a leader stopped under load hands over, exits with 0, and no write is lost or unknown', async (scene) => {
  await scene.startAll();
  const leader = await scene.leader();
  const others = [...scene.plans.keys()].filter((id) => id !== leader);
  const client = scene.client();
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
  await scene.until('500 writes are acknowledged', () => Promise.resolve(acknowledged.size >= 500));

  const node = scene.node(leader);
  node.signal('SIGTERM');
  expect(await node.ended, node.tail).toEqual({ exitCode: 0, signal: null });
  const atExit = acknowledged.size;
  await scene.until('writes continue', () => Promise.resolve(acknowledged.size >= atExit + 500));
  stopped = true;
  await Promise.all(writers);

  expect(failures).toEqual([]);
  expect(others).toContain(await scene.leader(...others));
  const reader = scene.client(...others);
  const found = await Promise.all([...acknowledged.keys()].map((key) => getText(reader, key)));
  expect(found).toEqual([...acknowledged.values()]);
});

scene('a stopping leader transfers leadership, so that no follower waits for its election timeout', async (scene) => {
  // The followers' election timeout is twice the deadline below, so they campaign only if n1 tells them to.
  const followers = ['n2', 'n3'];
  const electionTimeoutMs = 300_000;
  const slowTimeouts = {
    'tick-ms': '50',
    'election-ticks': `${electionTimeoutMs / 50}`,
    'hang-ms': `${2 * electionTimeoutMs}`,
  };
  await scene.plan(...scene.founders);
  await Promise.all([
    scene.start('n1', { 'election-ticks': '120' }),
    ...followers.map((id) => scene.start(id, slowTimeouts)),
  ]);
  await scene.untilServing();
  expect(await scene.leader()).toBe('n1');
  scene.node('n1').signal('SIGTERM');
  await scene.until(
    'a follower leads',
    async () => (await scene.status('n2'))?.nodes.some(({ nodeId, role }) => role === 'leader' && nodeId !== 'n1'),
    electionTimeoutMs / 2,
  );
});
