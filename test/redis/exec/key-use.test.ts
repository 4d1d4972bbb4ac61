/** Tests which commands count as a use of their key (I100 a). The matrix has a row for every command with keys. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { formatRulesOf } from '../../../src/core/store/formats.js';
import type { MemoryRules } from '../../../src/core/store/reclaim/memory-limiter.js';
import { offsetOf, segmentOf } from '../../../src/core/store/segments/layout.js';
import type { SegmentStore } from '../../../src/core/store/segments/segment-store.js';
import { type Context, MATRIX } from '../../redis-clients/matrix/cases.js';
import { FakeRedisPort } from '../../support/fake-redis-port.js';
import { request } from '../../support/redis-socket.js';
import { CountedCluster, TAGS } from '../complexity/counted-cluster.js';
import { EmptyCache } from '../scripts/empty-cache.js';

const RULES: MemoryRules = { maxBytes: 2 ** 28, policy: 'lru' };
/** Redis counts none of these. The scripts of the matrix call TYPE, and that LMOVE has no source. */
const PROBES = /^(EXISTS|TYPE|P?TTL|P?EXPIRETIME|OBJECT|MEMORY|WATCH|EVAL.*(TYPE|<sha>)|LMOVE O K)/;

interface Target {
  ask(words: readonly Uint8Array[]): Promise<string>;
  /** Returns the primaries' stores, once they have all effects. */
  stores(): Promise<readonly SegmentStore[]>;
  stop(): Promise<void>;
}

async function startEcc(): Promise<Target> {
  const cluster = await CountedCluster.start(RULES);
  const replicas = cluster.nodes.nodes.flatMap((node) => node.replicas);
  return {
    ask: (words) => cluster.ask(words),
    async stores() {
      await cluster.nodes.scheduler.advance(5);
      return replicas.flatMap((replica) => [0, 1].flatMap((position) => replica.primary(position)?.store ?? []));
    },
    stop: () => cluster.stop(),
  };
}

async function startRaft(): Promise<Target> {
  const cache = new EmptyCache();
  const { store } = cache;
  store.setMemoryRules({ ...RULES, ...formatRulesOf(7) });
  // Cleaning would turn a mark into a place in a protected segment.
  store.segmentStore.cleaner.step = () => false;
  const port = await FakeRedisPort.open((each) => Promise.resolve(cache.answer(each)));
  const client = await port.connect();
  return {
    ask(words) {
      client.send(request(...words));
      return client.reply();
    },
    stores() {
      store.applyReadMarks(store.takeReadMarks());
      return Promise.resolve([store.segmentStore]);
    },
    stop: () => port.close(),
  };
}

describe.each([
  ['ecc', startEcc],
  ['raft', startRaft],
])('in %s mode', (_, start) => {
  let target: Target;
  beforeAll(async () => void (target = await start()));
  afterAll(() => target.stop());

  async function run(commands: readonly (readonly string[])[]): Promise<string> {
    let reply = '';
    for (const words of commands) reply = await target.ask(words.map((word) => Buffer.from(word, 'latin1')));
    return reply;
  }

  /** Returns whether the key was used since the last call, or undefined if it does not exist. */
  async function takeUse(key: string): Promise<boolean | undefined> {
    const store = (await target.stores()).find((each) => each.lookUp(Buffer.from(key), 0) === 'hit');
    if (store === undefined) return undefined;
    const { location } = store.entry;
    const segment = store.partition.table.get(segmentOf(location));
    const isUsed = segment.isTouched(offsetOf(location));
    segment.clearTouched(offsetOf(location));
    return isUsed;
  }

  test.each<Context>(['alone', 'script'])('a command (%s) counts exactly if Redis counts it', async (context) => {
    const wrong: string[] = [];
    let judged = 0;
    for (const { text, tag, command, cases } of MATRIX) {
      const type = /[a-z]+/.exec(tag)?.[0] ?? '';
      for (const name of type === 'any' ? ['string', 'hash'] : [type]) {
        const found = cases.findLast((each) => each.context === context && each.state.startsWith(name));
        // The fake port cannot block a client.
        const mayBlock = context === 'alone' && command.includes('BLOCK');
        if (found === undefined || !command.includes('K') || mayBlock) continue;
        await run(found.setup);
        if ((await takeUse(`${found.prefix}K`)) === undefined) continue;
        const reply = await run(found.pipeline);
        const isUsed = await takeUse(`${found.prefix}K`);
        if (isUsed === undefined || reply.startsWith('-')) continue;
        judged++;
        const counts = !PROBES.test(text);
        if (isUsed !== counts) wrong.push(`${name}: ${text}`);
      }
    }
    expect(wrong).toEqual([]);
    expect(judged).toBeGreaterThan(0.7 * MATRIX.length);
  });

  test.each([
    ['GET K', true],
    ['MGET K', true],
    ['MGET K {other}key', true],
    ['GETRANGE K 0 1', true],
    ['HGET K f', true],
    ['HGETALL K', true],
    ['LRANGE K 0 -1', true],
    ['EVAL return(redis.call("GET",KEYS[1])) 1 K', true],
    ['EXISTS K', false],
    ['TTL K', false],
  ])('%s of an evicted key counts as a miss: %s', async (line, counts) => {
    const key = `evicted ${line}`;
    const stores = await target.stores();
    const tagIn = ({ partition }: SegmentStore): number => partition.keyTag(Buffer.from(key));
    for (const store of stores) store.values.use.remember(tagIn(store), 'unused', 1_000_000, 100);
    await run([line.split(' ').map((word) => (word === 'K' ? key : word))]);
    const kinds = stores.map((store) => store.partition.table.ghosts.take(tagIn(store)));
    expect(kinds.includes('settled')).toBe(counts);
  });

  test.each(['SET K v', 'HSET K f v', 'RPUSH K e', 'JSON.SET K $ 1'])(
    '%s creates an unused key, and RENAME a used one',
    async (line) => {
      for (const tag of TAGS.slice(0, 2)) {
        const [from, to] = [`${TAGS[0]}${line} for ${tag}`, `${tag}${line}`];
        await run([line.split(' ').with(1, from)]);
        expect(await takeUse(from)).toBe(false);
        expect(await run([['RENAME', from, to]])).toBe('+OK\r\n');
        expect(await takeUse(to)).toBe(true);
      }
    },
  );

  test('TOUCH and MSET count for keys of several partitions', async () => {
    const keys = TAGS.map((tag) => `${tag}wide`);
    const mset = ['MSET', ...keys.flatMap((key) => [key, 'v'])];
    for (const [i, command] of [mset, ['TOUCH', ...keys], mset].entries()) {
      await run([command]);
      for (const key of keys) expect(await takeUse(key)).toBe(i > 0);
    }
  });
});
