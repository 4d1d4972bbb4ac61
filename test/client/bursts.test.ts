/**
 * Tests applications that issue all their requests in one burst. The requests queue in the client until there is
 * capacity.
 */
import { afterEach, expect, test } from 'vitest';
import { DcacheClient } from '../../src/client/client.js';
import { LIMITS } from '../../src/base/limits.js';
import { FakeNode, mapAnswers } from '../support/fake-node.js';
import { waitFor } from '../support/wait-for.js';

const cleanups: (() => Promise<void>)[] = [];

afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function nodeAndClient(timeoutMs: number): Promise<{ readonly node: FakeNode; readonly client: DcacheClient }> {
  const node = await FakeNode.start(mapAnswers());
  const client = new DcacheClient({ endpoints: [node.address], timeoutMs });
  cleanups.push(
    () => node.kill(),
    () => client.close(),
  );
  return { node, client };
}

test('50,000 requests of a new client are all answered, and arrive in their order', async () => {
  const { node, client } = await nodeAndClient(60_000);
  const keys = Array.from({ length: 50_000 }, (_, i) => `key ${i}`);
  await Promise.all(keys.map((key) => client.set(key, 'v')));
  const arrived = node.received.map((request) => ('key' in request ? Buffer.from(request.key).toString() : ''));
  expect(arrived.length).toBe(keys.length);
  expect(arrived.every((key, i) => key === keys[i])).toBe(true);
});

test('a client has a bounded number of requests in flight per node, and those that time out before are not applied', async () => {
  const { node, client } = await nodeAndClient(60_000);
  await client.count();
  const answer: (() => void)[] = [];
  const answers = mapAnswers();
  node.answer = (request, timeoutMs) =>
    new Promise((resolve) => answer.push(() => resolve(answers(request, timeoutMs))));
  const first = Array.from({ length: LIMITS.maxRequestsPerSession }, (_, i) => client.set(`first ${i}`, 'v'));
  const late = client.set('late', 'v', { timeoutMs: 1_000 });
  const unbounded = client.set('patient', 'v');
  const refused = expect(late).rejects.toMatchObject({ outcome: 'not-done' });
  await waitFor('the client is at its limit', () => answer.length === first.length);
  await refused;
  expect(answer.length).toBe(first.length);
  for (const next of answer.splice(0)) next();
  await Promise.all(first);
  await waitFor('the next one arrives', () => answer.length === 1);
  answer[0]?.();
  await unbounded;
  expect(node.received.filter(({ type }) => type === 'set')).toHaveLength(first.length + 1);
});
