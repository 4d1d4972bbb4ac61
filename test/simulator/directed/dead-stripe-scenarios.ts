/** Forces the cases in which expiry, deletes or eviction empty whole stripes (docs/internals/replication.md, I147). */
import { fromLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import { MAX_SEGMENTS, SegmentLayout } from '../../../src/core/store/segments/layout.js';
import { minLimitOf } from '../scenario/node-parameters.js';
import { faultFreeEcc, withJournals } from './calm-parameters.js';
import { A, B, C, type Director, FILLER, type Scenario, setOf } from './director.js';
import { countReceived, drop, expectSurvival, isOfType, KEYS, parityAt, primaryAt } from './discard-steps.js';
import { expectRejoin } from './replay-scenarios.js';
import { fillAll, holder, P, pauseUntilRemoved, Q, set } from './retained-steps.js';

/** About this many fill a segment. */
const KEYS_PER_SEGMENT = 5;

/** Writes a new key to each partition in turn. */
async function writeRounds(sim: Director, first: number, count: number, ttlMs?: number): Promise<void> {
  for (let i = first; i < first + count; i++) {
    const lifetime = ttlMs === undefined ? {} : { lifetime: { type: 'ttl', ttlMs } as const };
    for (const key of KEYS) await sim.ask(sim.primary(key), { ...setOf(`${key}new${i}`, FILLER), ...lifetime });
    await sim.pass(10);
  }
}

/** Gives each partition so many live segments that one empty segment is no reason to clean. */
const fillEvenly = (sim: Director): Promise<void> => writeRounds(sim, 0, 30 * KEYS_PER_SEGMENT);

/** Empties the first segment of these partitions. */
async function emptyFirstSegments(sim: Director, ...keys: readonly string[]): Promise<void> {
  for (const key of keys) {
    const { table } = primaryAt(sim, KEYS.indexOf(key)).store.partition;
    const segment = table.get(1);
    for (let i = 0; segment.liveBytes > 0; i++)
      await sim.ask(sim.primary(key), {
        type: 'delete',
        key: fromLatin1(`${key}new${i}`),
        condition: { type: 'always' },
      });
  }
}

const ONE_SIZE = {
  ...faultFreeEcc({ layout: new SegmentLayout([{ count: MAX_SEGMENTS, bytes: 4_096 }]) }),
  safetyMs: 120_000,
};
const FULL_LRU = {
  ...faultFreeEcc(),
  memoryRules: [{ maxBytes: 2 * minLimitOf(faultFreeEcc()), policy: 'lru' } as const],
};

export const DEAD_STRIPE_SCENARIOS: Record<string, Scenario> = {
  'new keys expire in the order of their writes': async (sim) => {
    await writeRounds(sim, 0, 200, 2_000);
    const received = countReceived(sim, P);
    await writeRounds(sim, 200, 200, 2_000);
    const writtenBytes = 200 * KEYS.length * FILLER.length;
    sim.expect('I147: expired records are not sent again', received.bytes < 1.3 * writtenBytes);
    await sim.fill(A);
    await expectSurvival(sim, A);
  },

  'a few keys outlive the others': [
    ONE_SIZE,
    async (sim) => {
      const write = async (first: number, count: number): Promise<void> => {
        for (let i = first; i < first + count; i++) {
          const setAt = (key: string, position: number): Promise<unknown> => {
            const lifetime = { type: 'ttl', ttlMs: i % (41 + 2 * position) === 0 ? 1_000_000 : 15_000 } as const;
            return sim.ask(sim.primary(key), { ...setOf(`${key}${i}`, 'x'.repeat(140)), lifetime });
          };
          await Promise.all(KEYS.map(setAt));
          await sim.pass(20);
        }
      };
      await write(0, 1_800);
      const received = countReceived(sim, P);
      await write(1_800, 1_200);
      const tables = KEYS.map((_, position) => primaryAt(sim, position).store.partition.table);
      const survivors = tables.flatMap((table) => [...table.all()].filter(({ isProtected }) => isProtected));
      const stripeCount = new Set(survivors.map(({ number }) => number)).size;
      sim.expect('I147: segments wait without their survivors', received.released < 0.1 * received.bytes);
      sim.expect('I147: survivors share their stripes', stripeCount < 0.6 * survivors.length);
    },
  ],

  'an empty segment waits for the rest of its stripe': async (sim) => {
    await fillEvenly(sim);
    const received = countReceived(sim, P);
    await emptyFirstSegments(sim, A, B);
    await sim.pass(2_000);
    sim.expect('I147 a: a stripe with a live segment keeps its shard', parityAt(sim, P).contributions(1).length, 3);
    await emptyFirstSegments(sim, C);
    await sim.until('the stripe is discarded', () => received.discards === KEYS.length);
    sim.expect('I147: no bytes are released', received.released, 0);
  },

  'a stripe dies while a parity holder is out': async (sim) => {
    await fillEvenly(sim);
    const resume = await pauseUntilRemoved(sim, P);
    const received = countReceived(sim, Q);
    await emptyFirstSegments(sim, A, B, C);
    await sim.pass(500);
    sim.expect('I147 g: nothing is discarded', received.discards, 0);
    await expectRejoin(sim, 'replays', resume);
  },

  'a parity holder leaves after it has dropped a shard': async (sim) => {
    await fillEvenly(sim);
    const resumes = [0, 1, 2].map((position) => drop(sim, position, isOfType('discard-reply')));
    await emptyFirstSegments(sim, A, B, C);
    await sim.until('the shard is dropped', () => !parityAt(sim, P).hasShard(1));
    const resume = await pauseUntilRemoved(sim, P);
    await set(sim, A, 'new');
    for (const each of resumes) each();
    await expectRejoin(sim, 'replays', resume);
  },

  'a stripe dies, but its deletes are not durable': [
    withJournals('everysec', { fileBytes: 4e6 }),
    async (sim) => {
      await fillEvenly(sim);
      await fillAll(sim);
      await sim.pass(300);
      sim.plane(holder(sim, 2)).disk.hangsFlushes = true;
      await emptyFirstSegments(sim, A, B, C);
      await sim.pass(500);
      sim.expect('I147 c: no shard is dropped for deletes that power loss can undo', parityAt(sim, P).hasShard(1));
      sim.ecc.powerCuts.cutPowerOf(sim.world.nodes);
    },
  ],

  'a full cache takes a burst of large values': [
    FULL_LRU,
    async (sim) => {
      const value = FILLER.repeat(3 * KEYS_PER_SEGMENT);
      const burst = (round: number): Promise<unknown[]> =>
        Promise.all(
          KEYS.flatMap((key) =>
            Array.from({ length: 8 }, (_, i) => sim.ask(sim.primary(key), setOf(`${key}${round}-${i}`, value))),
          ),
        );
      let round = 0;
      while (primaryAt(sim, 0).store.evictor.evicted < 20) await burst(round++);
      for (const end = round + 2; round < end; round++)
        sim.expect('I213: no write is refused', !(await burst(round)).some((reply) => reply instanceof DcacheError));
      const memories = sim.ecc.incarnations.flatMap(({ memory }) => memory ?? []);
      sim.expect(
        'I213 d: the writes count as large',
        memories.some(({ largeWrites }) => largeWrites.isRecent),
      );
      await sim.until('eviction restores the slack', () => !memories.some(({ isShort }) => isShort));
    },
  ],

  'a full cache evicts whole stripes': [
    FULL_LRU,
    async (sim) => {
      const value = FILLER.repeat(KEYS_PER_SEGMENT);
      let count = 0;
      const write = async (rounds: number): Promise<void> => {
        for (const end = count + rounds; count < end; count++) {
          for (const key of KEYS) await set(sim, `${key}new${count}`, value);
          await sim.pass(30);
        }
      };
      while (primaryAt(sim, 0).store.evictor.evicted < 20) await write(10);
      const received = countReceived(sim, P);
      await write(60);
      // Without discards, 1.8 times as many bytes are sent again as are written.
      const writtenBytes = 60 * KEYS.length * value.length;
      sim.expect('I147 h: most evicted records are not sent again', received.released < writtenBytes / 2);
    },
  ],
};
