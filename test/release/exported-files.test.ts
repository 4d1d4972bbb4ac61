/** Tests that this build loads the stored dump and backup files of every release. No earlier release runs. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { DCACHE } from '../support/process-cluster.js';
import { type Dump, dump, expectKept, send } from './contents.js';
import { ReleaseScenario } from './release-scenario.js';
import { RELEASES } from './releases.js';
import { archiveOf, DUMP_FILE, EXPORTS, exportsOf, unpack } from './stored-clusters.js';

let scenario: ReleaseScenario;

beforeAll(async () => {
  scenario = new ReleaseScenario(DCACHE, { mode: 'raft', nodes: 1 });
  await scenario.startAll();
  await scenario.untilReady(...scenario.founders);
});
afterAll(() => scenario.close());

/**
 * Removes what a cluster chooses by itself: the order of a set's members, and the random stamp in the stored form of a stream.
 * `streamJson` and the reads show the contents of streams.
 */
function comparable({ atMs, entries }: Dump): Dump {
  const kept = [...entries].map(
    ([key, { streamBase64: _stored, set, ...entry }]) =>
      [key, { ...entry, ...(set && { set: set.toSorted() }) }] as const,
  );
  return { atMs, entries: new Map(kept) };
}

const FILES = RELEASES.flatMap((old) => exportsOf(old).map((file) => ({ old, file })));

test.each(FILES)('$file of $old.release loads with every key', async ({ old, file }) => {
  const { atMs, entries, reads, replies } = unpack(scenario, archiveOf(old, EXPORTS));
  expect(entries.length).toBeGreaterThan(200);
  await send(scenario, ['FLUSHALL']);
  const command = file === DUMP_FILE ? ['kv', 'load'] : ['restore'];
  const { exitCode, stderr } = await scenario.cli([...command, file, '--endpoints', scenario.endpoints.join()]);
  expect(exitCode, stderr).toBe(0);
  expectKept(comparable(await dump(scenario)), comparable({ atMs, entries: new Map(entries) }));
  // `kv load` sends the remaining time of a TTL, which moves its end by milliseconds. `expectKept` has compared it.
  const isKept = (_: string, i: number): boolean => file !== DUMP_FILE || reads[i]?.startsWith('PEXPIRETIME') !== true;
  expect(await send(scenario, reads.filter(isKept))).toEqual(replies.filter(isKept));
});
