/**
 * Tests that collections of release 0.3.0 survive a kill of all nodes while they are partly in the layout of format 8.
 * collections.test.ts covers a failover instead.
 *
 * No command shows the layout. However, every write here replaces an element with one of the same size, so only a
 * conversion, which splits large records into small ones, makes the live bytes of the store grow.
 */
import { describe, expect, test } from 'vitest';
import { untilRedundant } from '../process/ecc-scenario.js';
import type { ClusterShape } from '../support/process-cluster.js';
import { decodeReply, scalarsOf } from '../support/redis-replies.js';
import { RedisSocket } from '../support/redis-socket.js';
import { send } from './contents.js';
import { RELAXED_TIMEOUTS } from './relaxed-timeouts.js';
import { ECC_OF_THREE, RAFT_OF_THREE, type ReleaseScenario, withRelease } from './release-scenario.js';
import { NEEDS_RELEASES, RELEASES } from './releases.js';

const INDEXES = Array.from({ length: 4_000 }, (_, i) => i);
/** The elements that are rewritten, which lie in different pages: before the kill, during it, and afterwards. */
const SPREAD = INDEXES.filter((i) => i % 100 === 0);
const [BEFORE, DURING, AFTER] = [SPREAD.slice(0, 15), SPREAD.slice(15, 25), SPREAD.slice(25)];
/** A margin for the counters in a head record, whose length may change without a conversion. */
const NOISE_BYTES = 50;

const nameOf = (i: number): string => `element-${10_000 + i}`;
const oldValue = (i: number): string => `${10_000 + i}.25`;
const newValue = (i: number): string => `${10_000 + i}.75`;

const COLLECTIONS = [
  {
    key: 'list',
    create: `RPUSH list ${INDEXES.map(oldValue).join(' ')}`,
    rewrite: (i: number) => `LSET list ${i} ${newValue(i)}`,
    read: 'LRANGE list 0 -1',
  },
  {
    key: 'hash',
    create: `HSET hash ${INDEXES.map((i) => `${nameOf(i)} ${oldValue(i)}`).join(' ')}`,
    rewrite: (i: number) => `HSET hash ${nameOf(i)} ${newValue(i)}`,
    read: `HMGET hash ${INDEXES.map(nameOf).join(' ')}`,
  },
  {
    key: 'sorted',
    create: `ZADD sorted ${INDEXES.map((i) => `${oldValue(i)} ${nameOf(i)}`).join(' ')}`,
    rewrite: (i: number) => `ZADD sorted ${newValue(i)} ${nameOf(i)}`,
    read: `ZMSCORE sorted ${INDEXES.map(nameOf).join(' ')}`,
  },
];

/** Returns the live bytes of one copy of the data. */
async function liveBytes(scenario: ReleaseScenario, { mode }: ClusterShape): Promise<number> {
  const nodes = mode === 'raft' ? (await scenario.untilEqual()).slice(0, 1) : (await untilRedundant(scenario)).nodes;
  return nodes.reduce((sum, { bytesFor }) => sum + (bytesFor.live ?? 0), 0);
}

/** Rewrites these elements of each collection, and asserts that this converts a part of it. */
async function convert(scenario: ReleaseScenario, shape: ClusterShape, indexes: readonly number[]): Promise<void> {
  for (const { key, rewrite } of COLLECTIONS) {
    const before = await liveBytes(scenario, shape);
    await send(scenario, indexes.map(rewrite));
    expect((await liveBytes(scenario, shape)) - before, `the growth of ${key}`).toBeGreaterThan(NOISE_BYTES);
  }
}

/** The writes during the kill were not acknowledged, so their elements may have either value. */
async function expectRewritten(scenario: ReleaseScenario, indexes: readonly number[]): Promise<void> {
  const reads = ['ZRANGE sorted 0 -1 WITHSCORES', 'HLEN hash', ...COLLECTIONS.map(({ read }) => read)];
  const [ranked, fieldCount, ...contents] = (await send(scenario, reads)).map((reply) => scalarsOf(decodeReply(reply)));
  for (const values of contents) {
    const isNew = (i: number): boolean => indexes.includes(i) || (DURING.includes(i) && values[i] === newValue(i));
    expect(values).toEqual(INDEXES.map((i) => (isNew(i) ? newValue(i) : oldValue(i))));
  }
  expect(fieldCount).toEqual([INDEXES.length]);
  // A sorted set stores each score twice: in its B-tree, and by member.
  expect(ranked).toEqual(contents.at(-1)?.flatMap((score, i) => [nameOf(i), score]));
}

describe.each(RELEASES.filter(({ release }) => release === '0.3.0'))(
  'collections of $release',
  NEEDS_RELEASES,
  (old) => {
    test.each([ECC_OF_THREE, RAFT_OF_THREE])('survive a kill during their conversion in $mode mode', (shape) =>
      withRelease(old, shape, async (scenario) => {
        await scenario.startAll({
          ...RELAXED_TIMEOUTS[shape.mode],
          ...(shape.mode === 'ecc' && { persist: 'always' }),
        });
        await scenario.untilReady(...scenario.founders);
        for (const { create } of COLLECTIONS) await send(scenario, [create]);
        await scenario.killAll();
        await scenario.startAllUpgraded();
        await convert(scenario, shape, BEFORE);

        const socket = await RedisSocket.open(scenario.planOf('n1').redis);
        socket.send(DURING.flatMap((i) => COLLECTIONS.map(({ rewrite }) => `${rewrite(i)}\r\n`)).join(''));
        expect(await socket.reply()).toBe('+OK\r\n');
        await scenario.killAll();
        socket.close();

        await scenario.startAllUpgraded();
        await expectRewritten(scenario, BEFORE);
        // This proves that the conversion was unfinished at the kill.
        await convert(scenario, shape, AFTER);
        await expectRewritten(scenario, [...BEFORE, ...AFTER]);
      }),
    );
  },
);
