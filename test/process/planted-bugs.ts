/** Plants the bug of planted-bug.cjs in the nodes of a scenario. */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Redis } from 'ioredis';
import type { Scenario } from './harness.js';

export const WITH_PLANTED_BUG = { execArgv: ['--require', join(import.meta.dirname, 'planted-bug.cjs')] };
export const MARKED_VALUE = 'a marked value'.padEnd(3_000, '.');

/** The functions in which an error is a strike against its key, and those in which it costs a copy in ecc mode. */
export const PLACES = {
  ecc: 'EntryWriter.put',
  raft: 'writeRecord',
  replica: 'EntryApplier.put',
  primary: 'encodeMessageBatch',
} as const;

export function plantBug(scenario: Scenario, place: string): void {
  writeFileSync(join(scenario.folder, 'bug'), place);
}

export function removeBug(scenario: Scenario): void {
  rmSync(join(scenario.folder, 'bug'));
}

/** Writes the marked value until that is refused because of a quarantine or a stopped partition. */
export async function untilRefused(scenario: Scenario, redis: Redis, key: string | Buffer): Promise<void> {
  await scenario.until('the key is refused', async () =>
    /is quarantined|has stopped/.test(await redis.set(key, MARKED_VALUE).catch(String)),
  );
}
