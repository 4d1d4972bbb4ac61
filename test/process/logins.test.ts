/** Tests authentication to a cluster with users, over every protocol that clients can use. */
import { Redis } from 'ioredis';
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { DcacheError } from '../../src/base/errors.js';
import { DcacheClient } from '../../src/index.js';
import type { ClusterShape } from '../support/process-cluster.js';
import { retryTransient } from '../support/retry-transient.js';
import { untilWritten } from './ecc-scenario.js';
import { runScenario, SCENARIO_TIMEOUT_MS, type Scenario } from './harness.js';

const ECC: ClusterShape = { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } };
const RAFT: ClusterShape = { mode: 'raft', nodes: 3 };

/** Uses the library's own class, so that the library recognizes it. */
function unlessUnknown(error: Error): never {
  throw error.message.startsWith('ERR outcome unknown') ? new DcacheError('OUTCOME_UNKNOWN', error.message) : error;
}

async function change(scenario: Scenario, ...words: string[]): Promise<void> {
  expect(await scenario.cli(['user', ...words, '--cluster-secret-file', 'secret'])).toMatchObject({ exitCode: 0 });
}

test.each([
  ['ecc mode', ECC],
  ['raft mode', RAFT],
])('users of a cluster in %s', { timeout: SCENARIO_TIMEOUT_MS }, (_, shape) =>
  runScenario(async (scenario) => {
    const secret = randomBytes(32).toString('hex');
    writeFileSync(join(scenario.folder, 'secret'), secret);
    writeFileSync(join(scenario.folder, 'password'), 'of the shop\n');
    scenario.credentials = { tls: { clusterSecret: secret } };
    await scenario.startAll({ 'cluster-secret-file': 'secret' });
    const old = new DcacheClient({ endpoints: scenario.endpoints });
    await retryTransient(() => old.set('shop:1', 'before there were users'));

    await scenario.until('the cluster supports users', async () => {
      const words = ['user', 'set', 'default', '--role', 'admin', '--no-password'];
      return (await scenario.cli([...words, '--cluster-secret-file', 'secret'])).exitCode === 0;
    });
    await change(scenario, 'set', 'shop', '--role', 'write', '--prefix', 'shop:', '--new-password-file', 'password');
    await change(scenario, 'set', 'root', '--role', 'admin', '--new-password-file', 'password');
    expect(await old.get('shop:1')).toBe('before there were users');
    await change(scenario, 'remove', 'default');
    await scenario.until('unauthenticated clients are rejected', () =>
      old.get('shop:1').then(
        () => false,
        ({ code }: { code: string }) => code === 'NOT_AUTHENTICATED',
      ),
    );

    const shop = new DcacheClient({ endpoints: scenario.endpoints, user: 'shop', password: 'of the shop' });
    expect(await shop.get('shop:1')).toBe('before there were users');
    await expect(shop.set('other:1', 'x')).rejects.toMatchObject({ code: 'NOT_ALLOWED', outcome: 'not-done' });
    const stranger = new DcacheClient({ endpoints: scenario.endpoints, user: 'shop', password: 'a guess' });
    await expect(stranger.get('shop:1')).rejects.toMatchObject({ code: 'NOT_AUTHENTICATED' });

    // Like a connection pool, the clients connect at once to one node, which forwards most of their requests.
    const [host = '', port = ''] = scenario.planOf('n2').redis.split(':');
    const options = { host, port: Number(port), username: 'shop', password: 'of the shop', lazyConnect: true };
    const pool = Array.from({ length: 150 }, () => new Redis(options));
    // Where the machine is busy, a primary may change meanwhile: the outcome is unknown then, and the write can be sent again.
    await untilWritten(scenario, async () => {
      const found = await Promise.all(pool.map((redis, i) => redis.set(`shop:${i}`, 'x').catch(unlessUnknown)));
      expect(new Set(found)).toEqual(new Set(['OK']));
    });
    await expect(pool[0]?.get('other:1')).rejects.toThrow(/^NOPERM/);
    for (const redis of pool) redis.disconnect();
    await Promise.all([old, shop, stranger].map((client) => client.close()));
  }, shape),
);
