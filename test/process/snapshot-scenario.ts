/** Helpers shared by the integration tests of snapshots. */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { DcacheClient } from '../../src/client/client.js';
import { retryTransient } from '../support/retry-transient.js';
import { setText, type Scenario } from './harness.js';

/** With this size, a few hundred values cause several snapshots, and a follower that was down needs one. */
export const OFTEN = { 'snapshot-bytes': '20000', 'kept-entries': '2' };
const VALUE = 'v'.repeat(200);

export async function load(client: DcacheClient, from: number, to: number): Promise<void> {
  for (let first = from; first < to; first += 20) {
    await Promise.all(
      Array.from({ length: 20 }, (_, i) => setText(client, `key ${first + i}`, `${VALUE} ${first + i}`)),
    );
  }
}

export async function expectAll(client: DcacheClient, count: number): Promise<void> {
  const keys = Array.from({ length: count }, (_, i) => `key ${i}`);
  const values = await retryTransient(() => client.mget(keys));
  expect(values).toEqual(keys.map((_, i) => `${VALUE} ${i}`));
}

export function snapshotsOf(scenario: Scenario, id: string): string[] {
  const folder = join(scenario.folder, `data-${id}`, 'snapshots');
  return existsSync(folder) ? readdirSync(folder) : [];
}
