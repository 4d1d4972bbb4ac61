/** Tests what a bug on every node costs a cluster of real processes (docs/internals/containment.md). */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { expect, test } from 'vitest';
import { type DcacheError, EXIT_INTERNAL } from '../../src/base/errors.js';
import { setAll, untilRedundant } from './ecc-scenario.js';
import { readAll, runScenario, type Scenario, SCENARIO_TIMEOUT_MS } from './harness.js';

const execArgv = ['--require', join(import.meta.dirname, 'planted-bug.cjs')];
const SHAPE = { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 }, execArgv } as const;
const OPTIONS = { timeout: SCENARIO_TIMEOUT_MS };
const KEYS = Array.from({ length: 500 }, (_, i) => `key:${i}`);
const valueOf = (key: string): string => key.padEnd(700, '.');
const MARKED = 'a marked value'.padEnd(3_000, '.');

async function fill(scenario: Scenario, persist: string): Promise<void> {
  await scenario.startAll({ compression: 'off', persist });
  await untilRedundant(scenario);
  await setAll(
    scenario,
    scenario.client(),
    KEYS.map((key) => [key, valueOf(key)]),
  );
}

async function expectOtherKeys(scenario: Scenario): Promise<void> {
  const values = await readAll(scenario, scenario.client(), KEYS);
  expect(KEYS.filter((key, i) => values[i] !== valueOf(key))).toEqual([]);
}

async function errorCount(scenario: Scenario): Promise<number> {
  const lines = (await scenario.metrics(...scenario.founders)).matchAll(/^dcache_internal_errors_total\S* (\d+)$/gm);
  return [...lines].reduce((sum, [, count]) => sum + Number(count), 0);
}

test('a value that throws costs only its own requests', OPTIONS, () =>
  runScenario(async (scenario) => {
    await fill(scenario, 'off');
    const clients = scenario.founders.map((id) => new Redis(scenario.planOf(id).redis, { retryStrategy: () => null }));
    // The first three change nothing, the next one restarts a primary, and the others make a copy suspect.
    const places = [
      'writeBulkAt',
      'addRequest',
      'addAnswer',
      'EntryWriter.put',
      'encodeMessageBatch',
      'EntryApplier.put',
    ];
    for (const place of places) {
      const errorsBefore = await errorCount(scenario);
      writeFileSync(join(scenario.folder, 'bug'), place);
      await scenario.until(`the requests for one key fail in ${place}`, async () => {
        const replies: string[] = [];
        for (const redis of clients) {
          const results = await redis.pipeline().set(place, MARKED).get(place).get(KEYS[0]!).exec();
          const [set, get, other] = (results ?? []).map(([error, reply]) => error?.message ?? String(reply));
          replies.push(set!, get!);
          if (!/^(TRYAGAIN|LOADING)/.test(other!)) expect(other).toBe(valueOf(KEYS[0]!));
        }
        return replies.some((reply) => /^ERR .*internal error/.test(reply));
      });
      expect(await errorCount(scenario)).toBeGreaterThan(errorsBefore);
      await expectOtherKeys(scenario);
      await untilRedundant(scenario);
    }
    for (const redis of clients) redis.disconnect();
    expect(scenario.founders.filter((id) => !scenario.node(id).running)).toEqual([]);
  }, SHAPE),
);

test('the Node.js client sends a request that has failed only once, and its neighbours succeed', OPTIONS, () =>
  runScenario(async (scenario) => {
    await fill(scenario, 'off');
    const client = scenario.client();
    writeFileSync(join(scenario.folder, 'bug'), 'EntryWriter.put');
    const outcomes = await Promise.allSettled(
      ['{a}1', '{a}2', '{a}3'].map((key) => client.set(key, key === '{a}2' ? MARKED : key)),
    );
    expect(outcomes.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled']);
    expect(outcomes[1]).toMatchObject({ reason: { outcome: 'not-done', retryable: false } });
    // The first error may be that of a batch, which is then sent in parts.
    expect(await errorCount(scenario)).toBeLessThanOrEqual(2);
  }, SHAPE),
);

test('nodes that an uncaught exception ends save their values first', OPTIONS, () =>
  runScenario(async (scenario) => {
    await fill(scenario, 'stop');
    await untilRedundant(scenario);
    writeFileSync(join(scenario.folder, 'uncaught'), '');
    const exits = await Promise.all(scenario.founders.map((id) => scenario.node(id).exited));
    expect(exits.map(({ exitCode }) => exitCode)).toEqual([EXIT_INTERNAL, EXIT_INTERNAL, EXIT_INTERNAL]);
    rmSync(join(scenario.folder, 'uncaught'));
    await scenario.startAll({ compression: 'off', persist: 'stop' });
    await expectOtherKeys(scenario);
  }, SHAPE),
);

test('an entry that cannot be replayed stops only its partition', OPTIONS, () =>
  runScenario(async (scenario) => {
    const flags = { compression: 'off', persist: 'always' };
    await fill(scenario, flags.persist);
    const writer = scenario.client();
    for (const value of [MARKED, 'later', 'last']) await setAll(scenario, writer, [['{bad}' + value.length, value]]);
    const restart = async (): Promise<void> => {
      await Promise.all(scenario.founders.map((id) => scenario.node(id).kill()));
      await Promise.all(scenario.founders.map((id) => scenario.start(id, flags)));
    };
    writeFileSync(join(scenario.folder, 'bug'), 'EntryApplier.put');
    await restart();
    const client = scenario.client();
    await scenario.until('the other partitions serve', async () => {
      const reads = await Promise.allSettled(KEYS.map((key) => client.get(key)));
      const refused = reads.filter(
        (read) => read.status === 'rejected' && (read.reason as DcacheError).code === 'QUARANTINED',
      );
      const right = reads.filter((read, i) => read.status === 'fulfilled' && read.value === valueOf(KEYS[i]!));
      return right.length > 0.8 * KEYS.length && refused.length > 0 && right.length + refused.length === KEYS.length;
    });
    rmSync(join(scenario.folder, 'bug'));
    await restart();
    await untilRedundant(scenario);
    await expectOtherKeys(scenario);
  }, SHAPE),
);
