/** Tests real nodes whose parity is larger than their cache (docs/internals/parity-on-disk.md). */
import { createHash } from 'node:crypto';
import { readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { bufferCodec, DcacheClient } from '../../src/index.js';
import { eccScenario, untilRedundant, untilWritten } from './ecc-scenario.js';
import type { Scenario } from './harness.js';

const RS_2_1 = { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } } as const;
const MIB = 1024 * 1024;
/** Each node gets 30 MiB of parity, and keeps 16 of them in memory. */
const KEYS = Array.from({ length: 720 }, (_, i) => `key:${i}`);
const valueOf = (key: string): Buffer =>
  createHash('shake128', { outputLength: MIB / 4 })
    .update(key)
    .digest();

function parityFilesOf(scenario: Scenario, id: string): readonly string[] {
  const command = scenario.startCommand(id);
  const folder = join(scenario.folder, command[command.indexOf('--data-dir') + 1] ?? '', 'values');
  return readdirSync(folder).flatMap((name) => (name.startsWith('parity-') ? join(folder, name) : []));
}

function untilOnDisk(scenario: Scenario): Promise<unknown> {
  return scenario.until('all nodes have parity on disk', async () => {
    const nodes = (await scenario.status('n1'))?.nodes ?? [];
    return nodes.length > 0 && nodes.every(({ ecc }) => (ecc?.parityDiskBytes ?? 0) > 4 * MIB);
  });
}

async function stopAndStart(scenario: Scenario): Promise<void> {
  expect(await scenario.cli(['cluster', 'stop'])).toMatchObject({ exitCode: 0 });
  for (const id of scenario.founders) expect((await scenario.node(id).exited).exitCode).toBe(0);
  await Promise.all(scenario.founders.map((id) => scenario.start(id)));
  await untilRedundant(scenario);
}

eccScenario(
  'parity on disk outlasts a crash, deleted files and corruption, and then serves for a failed node',
  async (scenario) => {
    await scenario.startAll();
    await untilRedundant(scenario);
    const endpoints = ['n1', 'n2'].map((id) => scenario.planOf(id).client);
    const client = new DcacheClient({ endpoints, timeoutMs: 10_000, codec: bufferCodec });
    onTestFinished(() => client.close());
    for (const key of KEYS) await untilWritten(scenario, () => client.set(key, valueOf(key)));
    await untilOnDisk(scenario);

    await Promise.all(scenario.founders.map((id) => scenario.node(id).kill()));
    await Promise.all(scenario.founders.map((id) => scenario.start(id)));
    await untilRedundant(scenario);
    await untilOnDisk(scenario);

    for (const path of parityFilesOf(scenario, 'n1')) rmSync(path);
    await stopAndStart(scenario);
    expect(await scenario.metrics('n1')).toMatch(/^dcache_owed_segments 0$/m);
    await untilOnDisk(scenario);

    for (const path of parityFilesOf(scenario, 'n2'))
      writeFileSync(path, new Uint8Array(statSync(path).size), { flag: 'r+' });
    await scenario.cli(['cluster', 'scrub']);
    expect(scenario.node('n2').output).toMatch(/a parity shard on disk is corrupt/);
    await scenario.until('n2 owes nothing', async () => /^dcache_owed_segments 0$/m.test(await scenario.metrics('n2')));

    await scenario.node('n3').kill();
    const wrong: string[] = [];
    for (const key of KEYS) {
      await untilWritten(scenario, async () => {
        const value = await client.get(key);
        if (value === undefined || !valueOf(key).equals(value)) wrong.push(key);
      });
    }
    expect(wrong).toEqual([]);
  },
  RS_2_1,
);
