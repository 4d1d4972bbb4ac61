import { describe, expect, it, test } from 'vitest';
import { erasureCode } from '../../../src/core/erasure/erasure-code.js';
import { ErasureCodec } from '../../../src/core/erasure/erasure-codec.js';
import { loopKernel } from '../../../src/core/erasure/xor-kernel.js';
import { GroupReplica } from '../../../src/core/replication/group-replica.js';
import type { Append } from '../../../src/core/replication/messages.js';
import { SipKeyHash, seedOfCluster } from '../../../src/core/store/index/key-hash.js';
import { runs } from '../../support/effort.js';
import { seedsOf } from '../../support/seeds.js';
import { unlimitedMemory } from '../../support/unlimited-memory.js';
import { applyAll, groupOf, incarnationOf, newMap } from '../cluster/some-maps.js';
import { simulateGroup } from './group-play.js';
import { type Effect, recordingPort } from './recording-port.js';

const CODES: readonly (readonly [number, number])[] = [
  [1, 0],
  [2, 1],
  [3, 1],
  [3, 2],
  [4, 2],
];
const SEEDS = runs(28);

describe('a group under random interleavings', () => {
  for (const [k, m] of CODES) {
    it(`RS(${k},${m}): loses nothing that was acknowledged, and all members converge`, () => {
      const totals: Record<string, number> = {};
      for (const seed of seedsOf(SEEDS)) {
        try {
          const world = simulateGroup(seed, k, m);
          for (const [name, count] of Object.entries(world.counts)) totals[name] = (totals[name] ?? 0) + count;
        } catch (error) {
          throw new Error(`seed ${seed}`, { cause: error });
        }
      }
      expect(totals.committed).toBeGreaterThan(0);
      expect(totals.flushes).toBeGreaterThan(0);
      if (m > 0) {
        expect(totals.promotions).toBeGreaterThan(0);
        // The removed members returned with their data.
        expect(totals.keptRaw).toBeGreaterThan(0);
        expect(totals.keptFolded).toBeGreaterThan(0);
        expect(totals.replays).toBeGreaterThan(0);
        expect(totals.discards).toBeGreaterThan(0);
      }
    });
  }
});

test('the opening Append of an epoch is refused until the map has reached that epoch', () => {
  const map = newMap(2, 1);
  const effects: Effect[] = [];
  const replica = new GroupReplica(
    {
      port: recordingPort(effects),
      self: incarnationOf(3),
      k: 2,
      m: 1,
      hash: new SipKeyHash(seedOfCluster('0'.repeat(32))),
      codec: new ErasureCodec(erasureCode(2, 1), loopKernel),
      memory: unlimitedMemory(),
    },
    groupOf(map),
  );
  const opening: Append = {
    type: 'append',
    group: 0,
    position: 0,
    epoch: 2,
    joinIndex: 0,
    entries: [],
    prevIndex: 0,
    prevEpoch: 0,
    commitIndex: 0,
    askedBytes: 0,
  };
  const statuses = (): unknown[] =>
    effects.splice(0).flatMap((effect) => {
      return effect.type === 'send' && effect.message.type === 'append-reply' ? [effect.message.status] : [];
    });
  replica.onMessage(incarnationOf(1), opening, 0);
  expect(statuses()).toEqual(['not-yet']);
  replica.onMap(groupOf(applyAll(map, [{ type: 'renew', group: 0, epoch: 1 }])));
  expect(statuses()).toEqual(['matched']);

  // A message from an earlier epoch is obsolete.
  replica.onMessage(incarnationOf(1), { ...opening, epoch: 3 }, 0);
  const [renew3, renew4] = [2, 3].map((epoch) => ({ type: 'renew', group: 0, epoch }) as const);
  if (renew3 === undefined || renew4 === undefined) throw new Error('two commands');
  replica.onMap(groupOf(applyAll(map, [{ type: 'renew', group: 0, epoch: 1 }, renew3, renew4])));
  expect(statuses()).toEqual(['not-yet']);
});
