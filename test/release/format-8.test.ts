/** Tests that this build opens data directories of format 8, which only commits between two releases wrote. */
import { spawnSync } from 'node:child_process';
import { describe, expect, test } from 'vitest';
import { releaseFolder } from '../../bin/tooling/releases.mjs';
import { decodeReply } from '../support/redis-replies.js';
import { needs } from '../support/requirements.js';
import { COLLECTIONS, dump, expectSame, fill, send, withReadableStream } from './contents.js';
import { RELAXED_TIMEOUTS } from './relaxed-timeouts.js';
import { ECC_OF_THREE, RAFT_OF_THREE, type ReleaseScenario, withRelease } from './release-scenario.js';
import type { Release } from './releases.js';

const SOURCE = { release: '0.4.0-format-8', commit: '75c5f64e703cb70c38f69995a660599fb454b2ae', isUnreleased: true };
const FORMAT_8: Release = { ...SOURCE, folder: releaseFolder(SOURCE), knowsNewestVersion: false };
const HAS_COMMIT = spawnSync('git', ['cat-file', '-e', SOURCE.commit], { cwd: import.meta.dirname }).status === 0;

/** Format 8 keeps a field of this size in its bucket, and format 9 moves it to overflow records when it is written. */
const LARGE_FIELD_BYTES = 20_000;

const elementsOf = (round: number): string[] => Array.from({ length: 500 }, (_, i) => `${1e12 + 500 * round + i}`);

/** Extends collections that are large enough for the small buckets and page tables that format 8 introduced. */
async function grow(scenario: ReleaseScenario, round: number): Promise<void> {
  const elements = elementsOf(round);
  const pairs = elements.map((each) => `${each} ${each}`).join(' ');
  await send(scenario, [
    `RPUSH large-list ${elements.join(' ')}`,
    'LPOP large-list',
    `ZADD large-sorted ${pairs}`,
    `HSET large-hash ${pairs} large ${String(round).repeat(LARGE_FIELD_BYTES)}`,
  ]);
}

async function expectGrown(scenario: ReleaseScenario, lastRound: number): Promise<void> {
  const all = Array.from({ length: lastRound + 1 }, (_, round) => elementsOf(round)).flat();
  const reads = ['LRANGE large-list 0 -1', 'ZRANGE large-sorted 0 -1', `HMGET large-hash ${all.join(' ')} large`];
  expect((await send(scenario, reads)).map(decodeReply)).toEqual([
    all.slice(lastRound + 1),
    all,
    [...all, String(lastRound).repeat(LARGE_FIELD_BYTES)],
  ]);
}

describe('data directories of format 8', needs('the git history (git fetch --unshallow)', HAS_COMMIT), () => {
  test.each([
    { name: 'ecc images', shape: ECC_OF_THREE, flags: {}, isKilled: false },
    { name: 'ecc journals', shape: ECC_OF_THREE, flags: { persist: 'always' }, isKilled: true },
    { name: 'raft snapshots and logs', shape: RAFT_OF_THREE, flags: { 'snapshot-bytes': '1000000' }, isKilled: true },
  ] as const)('$name keep every key, and their collections accept writes', ({ shape, flags, isKilled }) =>
    withRelease(FORMAT_8, shape, async (scenario) => {
      await scenario.startAll({ ...RELAXED_TIMEOUTS[shape.mode], ...flags });
      await scenario.untilReady(...scenario.founders);
      await scenario.until('the cluster version is 8', async () => (await scenario.status('n1'))?.clusterVersion === 8);
      await grow(scenario, 0);
      await fill(scenario);
      if (shape.mode === 'raft')
        for (const id of scenario.founders) await scenario.node(id).waitForOutput('snapshot taken');
      await grow(scenario, 1);
      const [writes, reads] = [COLLECTIONS.map(([write]) => write), COLLECTIONS.map(([, read]) => read)];
      await send(scenario, writes);
      const [before, collections] = [await dump(scenario), await send(scenario, reads)];
      expect(before.entries.size).toBeGreaterThan(2_700);
      if (isKilled) await scenario.killAll();
      else expect((await scenario.cli(['cluster', 'stop'])).exitCode).toBe(0);
      await Promise.all(scenario.founders.map((id) => scenario.node(id).exited));

      await scenario.startAllUpgraded();
      if (shape.mode === 'raft') expect(scenario.node('n1').stderr).toContain('state restored from a snapshot');
      expectSame(await dump(scenario), withReadableStream(before));
      expect(await send(scenario, reads)).toEqual(collections);
      await expectGrown(scenario, 1);
      await grow(scenario, 2);
      await expectGrown(scenario, 2);
    }),
  );
});
