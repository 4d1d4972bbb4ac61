/** Tests the memory limit with real processes. The effective limit is the one that the leader was started with. */
import { expect } from 'vitest';
import type { DcacheClient } from '../../src/client/client.js';
import { getText, scenario, setText, type Scenario } from './harness.js';

const VALUE = 'v'.repeat(20_000);

/** Returns how many values were accepted before the first refusal, at most `limit`. */
async function fill(client: DcacheClient, limit: number): Promise<number> {
  for (let count = 0; count < limit; count++) {
    try {
      await setText(client, `key ${count}`, VALUE);
    } catch (error) {
      expect(error).toMatchObject({ code: 'STORE_FULL', outcome: 'not-done' });
      return count;
    }
  }
  return limit;
}

/**
 * Checks that a value larger than the memory limit is refused before anything is evicted for it, whether it has one
 * piece or several.
 */
async function expectOversizedRefused(client: DcacheClient, limitBytes: string): Promise<void> {
  for (const size of [Number(limitBytes), 3 * Number(limitBytes)]) {
    const refusal = client.set('huge', 'x'.repeat(size), { timeoutMs: 20_000 });
    await expect(refusal).rejects.toMatchObject({ code: 'STORE_FULL', outcome: 'not-done' });
    await expect(refusal).rejects.toThrow(new RegExp(`limit of ${limitBytes} bytes.*--max-memory`));
  }
  expect(await getText(client, 'huge')).toBeUndefined();
}

async function bytesOf(scenario: Scenario): Promise<number[]> {
  return (await scenario.untilEqual()).map(({ bytes }) => bytes);
}

scenario('a full cluster refuses writes with STORE_FULL, and keeps reading and deleting', async (scenario) => {
  await scenario.startAll({ 'max-memory': '1mb', compression: 'off' });
  const client = scenario.client();
  // The memory limit is logged shortly after the election, and earlier writes count towards it.
  const count = await fill(client, 200);
  expect(count).toBeGreaterThan(20);
  expect(count).toBeLessThan(60);
  expect(await getText(client, 'key 0')).toBe(VALUE);
  const answer = await scenario.cli(['kv', 'set', 'one-more', VALUE]);
  expect(answer.exitCode).toBe(3);
  expect(answer.stderr).toContain('--max-memory');
  await expectOversizedRefused(client, '1048576');
  for (let i = 0; i < count / 2; i++) expect(await client.delete(`key ${i}`)).toBe(true);
  await setText(client, 'one more', VALUE);
  expect(await getText(client, 'one more')).toBe(VALUE);
});

scenario('with lru, a full cluster drops what is cold, the same on all nodes', async (scenario) => {
  await scenario.startAll({ 'max-memory': '2mb', eviction: 'lru', compression: 'off' });
  const client = scenario.client();
  expect(await fill(client, 300)).toBe(300);
  await expectOversizedRefused(client, '2097152');
  expect(await getText(client, 'key 299')).toBe(VALUE);
  expect(await getText(client, 'key 0')).toBeUndefined();
  for (const bytes of await bytesOf(scenario)) expect(bytes).toBeLessThan(4 * 1024 * 1024);
});

scenario('a leader with a lower memory limit shrinks the store to it', async (scenario) => {
  await scenario.startAll({ compression: 'off' });
  await fill(scenario.client(), 300);
  const ids = ['n1', 'n2', 'n3'];
  for (const id of ids) {
    await scenario.node(id).kill();
    await scenario.start(id, { 'max-memory': '2mb', eviction: 'lru' });
    await scenario.untilServing();
  }
  await scenario.until('memory usage has dropped on all nodes', async () => {
    const rows = await scenario.untilEqual();
    return rows.every(({ keys }) => keys > 20 && keys < 110);
  });
});

scenario('an invalid memory limit is refused at startup', async (scenario) => {
  await scenario.plan('n1', 'n2', 'n3');
  for (const [flag, value, reported, others] of [
    ['max-memory', '12 parsecs', 'from 1mb to 16gb'],
    ['max-memory', '1kb', 'from 1mb to 16gb'],
    ['eviction', 'mru', 'noeviction, lru, ttl'],
    ['eviction', 'lru', 'nothing would ever be evicted', { 'max-memory': 'off' }],
  ] as const) {
    const answer = await scenario.cli(scenario.startCommand('n1', { [flag]: value, ...others }));
    expect(answer.exitCode).toBe(5);
    expect(answer.stderr).toContain(`--${flag}`);
    expect(answer.stderr).toContain(reported);
  }
});
