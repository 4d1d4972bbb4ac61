/** Runs range reads against folds, cleaning, corruption and failovers (docs/internals/recovery.md, I58). */
import { assert } from '../../../src/base/assert.js';
import { fromLatin1, toLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import type { GroupReplica } from '../../../src/core/replication/group-replica.js';
import type { SimNode } from '../node.js';
import { A, B, C, type Director, fillerKeys, type Scenario, setOf } from './director.js';

/** Long enough for the one pass of the background rebuild, and for decoded records to leave their cache. */
const QUIET_MS = 3_500;
/** The keys of A's partition that lie in sealed segments. */
const SEALED = fillerKeys(A).slice(0, 8);

const valueOf = (key: string, round = 0): string => `${key}/${round} `.repeat(100).slice(0, 800);

function replicaAt(sim: Director, node: SimNode): GroupReplica {
  const replica = sim.plane(node).proc.replicas.get(0);
  assert(replica !== undefined, 'every node holds a position of group 0');
  return replica;
}

async function write(sim: Director, tag: string, round = 0): Promise<void> {
  await Promise.all(fillerKeys(tag).map((key) => sim.ask(sim.primary(tag), setOf(key, valueOf(key, round)))));
}

async function writeAll(sim: Director): Promise<void> {
  for (const tag of [A, B, C]) await write(sim, tag);
  await sim.pass(200);
}

/** Leaves the acting primary of A without raw segments, as a full cache does. */
async function dropCached(sim: Director): Promise<void> {
  await sim.pass(QUIET_MS);
  const replica = replicaAt(sim, sim.primary(A));
  const table = replica.state(0)?.store.table;
  for (const { number, state, isRaw } of table?.all() ?? []) if (state === 'sealed' && isRaw) table?.dropBytes(number);
  replica.onStoreChanged();
}

async function expectValues(sim: Director): Promise<void> {
  const read = async (key: string): Promise<void> => {
    const reply = await sim.ask(sim.primary(A), { type: 'get', key: fromLatin1(key) });
    const value =
      reply instanceof DcacheError ? reply.code : reply.type === 'get' && reply.value && toLatin1(reply.value);
    sim.expect('a degraded read returns the value', value, valueOf(key));
  };
  await Promise.all(SEALED.map(read));
}

async function expectOnlyRanges(sim: Director, during?: () => Promise<unknown>): Promise<void> {
  const { shards } = sim.ecc;
  const { replies, rangeReplies } = shards;
  await Promise.all([expectValues(sim), during?.()]);
  sim.expect('records are decoded from ranges', shards.rangeReplies > rangeReplies);
  sim.expect('no segment is rebuilt for a record', shards.replies, replies);
}

/** Keeps the range requests of A's primary from B's, and returns the function that delivers them. */
function delayRequests(sim: Director): () => void {
  const { links } = sim.plane(sim.primary(A));
  const { host } = sim.primary(B);
  const send = links.send.bind(links);
  const held: Parameters<typeof send>[] = [];
  links.send = (to, message) => {
    if (to === host && message.type === 'range-request') held.push([to, message]);
    else send(to, message);
  };
  return () => {
    sim.expect('a range request is delayed', held.length > 0);
    links.send = send;
    for (const request of held) send(...request);
  };
}

const numbered = (count: number, word: (i: number) => string): string =>
  Array.from({ length: count }, (_, i) => word(i)).join(' ');

/** `@` stands for a hash tag. */
const LOADING = [
  `hset @h ${numbered(120, (i) => `field${i} value${i}`)}`,
  `sadd @s ${numbered(120, (i) => `member${i}`)}`,
  `zadd @z ${numbered(120, (i) => `${i} member${i}`)}`,
  `rpush @l ${numbered(200, (i) => `element${i}`)}`,
  ...Array.from({ length: 30 }, (_, i) => `xadd @x ${i + 1}-1 field ${'v'.repeat(40)}`),
  `set @large ${'0123456789'.repeat(900)}`,
  'setbit @bits 90000 1',
  'setbit @bits 7 1',
  'set @n 41',
];
const DEGRADED = [
  ['hget @h field7', 'sismember @s member9', 'zrank @z member77', 'lindex @l 100', 'getbit @bits 90000'],
  ['hgetall @h', 'smembers @s', 'zrange @z 0 -1', 'lrange @l 0 -1', 'xrange @x - +', 'get @large'],
  ['hset @h field7 new', 'srem @s member9', 'zincrby @z 50 member3', 'lset @l 99 new', 'xdel @x 5-1', 'incr @n'],
  ['setrange @large 5000 new', 'setbit @bits 8 1', 'lmove @l @l2 left right', 'rename @h @h2'],
  ['getrange @large 4990 5010', 'bitcount @bits', 'hgetall @h2', 'zrange @z 0 -1', 'lrange @l 0 -1', 'xlen @x'],
  ['del @h2 @s @z @l @x @large @bits'],
];

export const RANGE_SCENARIOS: Record<string, Scenario> = {
  async 'records are decoded with one and two holders down'(sim) {
    await writeAll(sim);
    await sim.failOver(A);
    await expectOnlyRanges(sim);
    await sim.failOver(B);
    await dropCached(sim);
    await expectOnlyRanges(sim);
  },

  async 'a holder is slow during a range read'(sim) {
    await writeAll(sim);
    await sim.failOver(A);
    const deliver = delayRequests(sim);
    const startMs = sim.world.time.nowMs;
    await expectOnlyRanges(sim);
    sim.expect('other shards are tried promptly', sim.world.time.nowMs - startMs < 300);
    deliver();
  },

  async 'a holder crashes during a range read'(sim) {
    await writeAll(sim);
    await sim.failOver(A);
    await expectOnlyRanges(sim, () => sim.failOver(C));
  },

  async 'a segment is folded during a range read'(sim) {
    for (const tag of [A, B]) await write(sim, tag);
    await sim.failOver(A);
    const deliver = delayRequests(sim);
    await expectOnlyRanges(sim, async () => {
      await write(sim, C);
      await sim.pass();
      deliver();
    });
  },

  async 'a stripe is cleaned and reused during a range read'(sim) {
    await writeAll(sim);
    await sim.failOver(A);
    const stripeOfB = (): unknown => replicaAt(sim, sim.primary(B)).shardsOf(1).data[0]?.checksum;
    const before = stripeOfB();
    const deliver = delayRequests(sim);
    await expectOnlyRanges(sim, async () => {
      for (let round = 1; round < 20 && [before, undefined].includes(stripeOfB()); round++) await write(sim, B, round);
      sim.expect('the stripe has another segment', ![before, undefined].includes(stripeOfB()));
      await sim.pass(10);
      deliver();
    });
  },

  async 'a shard is corrupt during a range read'(sim) {
    await writeAll(sim);
    await sim.failOver(A);
    const { parity } = replicaAt(sim, sim.primary(A));
    assert(parity !== undefined, 'an acting primary holds parity');
    // A byte of the first and of the last line of a record's value.
    sim.ecc.flips.flip({ host: sim.primary(A).host, parity, number: 1, at: 100, mask: 1 });
    sim.ecc.flips.flip({ host: sim.primary(A).host, parity, number: 2, at: 700, mask: 1 });
    await expectValues(sim);
    await sim.until('the shards are repaired', () => sim.ecc.flips.any === undefined);
  },

  async 'line sums survive a restart and a resync'(sim) {
    await writeAll(sim);
    await sim.stopAll();
    sim.startAll();
    await sim.untilHealthy();
    const holder = await sim.failOver(A);
    await expectOnlyRanges(sim);
    holder.start();
    await sim.untilHealthy();
    for (const node of [sim.parityHolder(0), sim.parityHolder(1)]) {
      await new Promise<void>((resolve) => node.stop(resolve));
      await sim.write(A);
      node.start();
      await sim.untilHealthy();
    }
    await sim.failOver(A);
    await expectOnlyRanges(sim);
  },

  async 'the primary crashes before it has freed a deleted collection'(sim) {
    for (let i = 0; i < 60; i++) await sim.exec(`hset ${A}hash field${i} ${'x'.repeat(800)}`);
    const store = () => sim.plane(sim.primary(A)).proc.replicas.get(0)!.primary(0)!.store;
    // A collection that takes longer to free than a commit would make the run slow.
    store().values.lazyFree.step = () => 0;
    await sim.exec(`del ${A}hash`);
    sim.expect('the buckets remain', store().values.lazyFree.isDue);
    await sim.failOver(A);
    await sim.pass(5_000);
    sim.expect('I26: the next primary frees the buckets', store().partition.table.liveBytes, 0);
  },

  async 'every type is read and written through decoded records'(sim) {
    const run = (tag: string, lines: readonly string[]): Promise<unknown> =>
      sim.exec(...lines.map((line) => line.replaceAll('@', tag)));
    for (const tag of [A, B]) for (const line of LOADING) await run(tag, [line]);
    await sim.failOver(A);
    for (const lines of DEGRADED) {
      await write(sim, A);
      await dropCached(sim);
      const healthy = await run(B, lines);
      sim.expect('the commands succeed', healthy !== undefined);
      sim.expect('a degraded partition replies as a healthy one', await run(A, lines), healthy);
    }
  },
};
