/** Forces changes to collections and large strings while they are recompressed, and flushes that retire dictionaries. */
import { toLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import { partitionOfSlot, slotOf } from '../../../src/base/slots.js';
import { FLUSH_COUNT } from '../../../src/core/cluster/dictionaries/dictionaries.js';
import { SegmentKvStore } from '../../../src/core/store/segment-kv-store.js';
import type { PartitionStore } from '../../../src/core/store/segments/partition-store.js';
import { noise } from '../../support/noise.js';
import { atLeader } from '../administrator.js';
import { countByDictionary } from '../compressed-records.js';
import type { SimNode } from '../node.js';
import { RaftSimPlane } from '../raft-mode.js';
import type { Parameters } from '../scenario/parameters.js';
import { ECC, FAULT_FREE_RAFT, faultFreeEcc } from './calm-parameters.js';
import { A, type Director, processOf, type Scenario, setOf, type Steps } from './director.js';
import { configure, MIN_BYTES } from './setting-scenarios.js';

const textOf = (seed: number, copies = 4): string =>
  `"id":${seed},"name":"somebody","roles":["reader"];`.repeat(copies);
const [SMALL, LARGE, PAGED, RENAMED] = [`${A}small`, `${A}large`, `${A}paged`, `${A}renamed`];
const TAGS = Array.from({ length: 200 }, (_, i) => `{${i}}`);
/** Their values take more than a second to rewrite, and more than a megabyte without compression. */
const BULK_KEYS = Array.from({ length: 45 }, (_, i) => `${A}${i}`);

/** A node whose heartbeats are held stays in its groups. */
const PATIENT_TIMINGS = { ...ECC.timings, heartbeatTimeoutMs: 5_000 };

/** The delay lets writes overtake the rewrites that were planned before them. */
const slow = (parameters: Parameters): Parameters => ({
  ...parameters,
  compresses: true,
  recompressionVisits: 256,
  network: { ...parameters.network, minDelayMs: 10, maxDelayMs: 10 },
});

function inBothModes(name: string, steps: Steps): Record<string, Scenario> {
  return {
    [`${name} in ecc mode`]: [slow(faultFreeEcc()), steps],
    [`${name} in raft mode`]: [slow(FAULT_FREE_RAFT), steps],
  };
}

function storeOf(sim: Director): PartitionStore {
  const node = sim.primary(A);
  const { plane } = processOf(node);
  if (plane instanceof RaftSimPlane && plane.stateMachine.store instanceof SegmentKvStore)
    return plane.stateMachine.store.segmentStore.partition;
  const key = Buffer.from(PAGED);
  const holds = ({ partition }: { partition: PartitionStore }): boolean =>
    partition.find(partition.keyTag(key), key, 0, key.length) !== 0;
  return sim.plane(node).stores.find(holds)!.partition;
}

async function load(sim: Director): Promise<void> {
  await sim.exec(...Array.from({ length: 40 }, (_, i) => `hset ${LARGE} f${i} ${textOf(i)}`));
  await sim.ask(sim.primary(A), setOf(PAGED, textOf(0, 900)));
  await sim.until('the records are compressed', () => Math.max(0, ...countByDictionary(storeOf(sim)).values()) > 15);
}

async function loadBulk(sim: Director): Promise<void> {
  for (const key of BULK_KEYS) await sim.ask(sim.primary(A), setOf(key, textOf(1, 900)));
}

/** Counts a flush, after which no dictionary is trained. */
async function retire(sim: Director, revision: number): Promise<void> {
  sim.world.isTrainingStopped = true;
  await sim.pass(200);
  await atLeader(sim.world, async (control) => {
    const change = { revision, changeId: String(revision), entries: [[FLUSH_COUNT, '1'] as const] };
    sim.expect('a change commits', await control.changeRegistry(change));
  });
}

function dictionaryCount(sim: Director): number {
  const counts = sim.world.mode.counts();
  return counts['dictionaries made']! - counts['dictionaries that nothing needed any more']!;
}

function untilDropped(sim: Director): Promise<void> {
  return sim.until('I70: retired dictionaries are dropped although no other is open', () => dictionaryCount(sim) === 0);
}

/** Takes all headroom from a parity holder of A, and none from its primary. Returns the keys written. */
async function crowdParityHolder(sim: Director): Promise<readonly string[]> {
  const parityHoldersOf = (key: string): readonly string[] => {
    const { groups } = sim.ecc.map;
    return groups[partitionOfSlot(slotOf(Buffer.from(key)), groups.length, ECC.code.k).group]!.holders.slice(
      ECC.code.k,
    );
  };
  const tag = TAGS.find(
    (key) => parityHoldersOf(A).includes(sim.primary(key).host) && !parityHoldersOf(key).includes(sim.primary(A).host),
  )!;
  const keys: string[] = [];
  while (sim.plane(sim.primary(tag)).proc.memory?.hasHeadroom === true) {
    keys.push(`${tag}${keys.length}`);
    const reply = await sim.ask(sim.primary(tag), setOf(keys.at(-1)!, toLatin1(noise(keys.length, 12_000))));
    sim.expect('the parity holder fills up', !(reply instanceof DcacheError) && keys.length < 500);
    await sim.pass(100);
  }
  return keys;
}

function retireBeyondLimit(policy: string, crowd?: typeof crowdParityHolder): Steps {
  return async (sim) => {
    await load(sim);
    sim.world.isTrainingStopped = true;
    const isRaft = sim.world.parameters.mode === 'raft';
    await configure(sim, 0, 2 ** 20 + (isRaft ? 0 : MIN_BYTES), policy);
    await loadBulk(sim);
    const keys = [...BULK_KEYS, LARGE, PAGED, ...((await crowd?.(sim)) ?? [])];
    const { table } = storeOf(sim);
    const maxBytes = crowd === undefined ? Infinity : table.liveBytes;
    await retire(sim, 1);
    await sim.pass(3_000);
    sim.expect('I79: nothing grows while a member lacks headroom', Math.max(0, table.liveBytes - maxBytes), 0);
    const reply = await sim.ask(sim.primary(A), setOf(`${A}new`, textOf(2, 900)));
    sim.expect('I79: rewrites leave memory for writes', reply instanceof DcacheError ? reply.code : reply.type, 'set');
    sim.expect('I79: the retirement is pending', dictionaryCount(sim) > 0);
    sim.expect('I79: rewrites evict nothing', await sim.exec(`del ${keys.join(' ')}`), [keys.length]);
    await sim.pass(5_000);
    await sim.until('I70: it completes once there is memory', () => dictionaryCount(sim) === 0);
  };
}

/** Loads all values with one dictionary. Returns their primary, which is not the Raft leader. */
async function loadAtFollower(sim: Director): Promise<SimNode> {
  await load(sim);
  sim.world.isTrainingStopped = true;
  await sim.moveLeadershipFrom(sim.primary(A));
  await sim.until('the earlier dictionaries are dropped', () => dictionaryCount(sim) === 1);
  await loadBulk(sim);
  return sim.primary(A);
}

export const COMPRESSION_SCENARIOS: Record<string, Scenario> = {
  ...inBothModes('retired values exceed the limit with lru', retireBeyondLimit('allkeys-lru')),
  ...inBothModes('retired values exceed the limit with noeviction', retireBeyondLimit('noeviction')),
  'retired values exceed the limit of a parity holder': [
    slow(faultFreeEcc()),
    retireBeyondLimit('allkeys-lru', crowdParityHolder),
  ],

  ...inBothModes('records change while they are recompressed', async (sim) => {
    await load(sim);
    for (let round = 0; round < 80; round++) {
      const [before, text] = [textOf(99 + round), textOf(100 + round)];
      const replies = await sim.exec(
        `hget ${RENAMED} f`,
        `hget ${LARGE} f0`,
        `getrange ${PAGED} 5000 ${4999 + before.length}`,
        `hset ${SMALL} f ${text}`,
        `hset ${LARGE} f0 ${text}`,
        `setrange ${PAGED} 5000 ${text}`,
        `rename ${SMALL} ${RENAMED}`,
      );
      if (round > 0) sim.expect('I69: a rewrite changes no value', replies?.slice(0, 3), [before, before, before]);
      await sim.pass(round % 7 === 0 ? 1_000 + 10 * (round % 9) : 5 * (round % 9));
    }
    // Each new dictionary causes rewrites, so the cluster might never be quiescent.
    sim.world.isTrainingStopped = true;
  }),

  ...inBothModes('a flush retires the dictionaries', async (sim) => {
    await load(sim);
    // The keys stand for those that were written between the flush and the retirement.
    await retire(sim, 0);
    await untilDropped(sim);
    const reply = await sim.ask(sim.primary(A), { type: 'get', key: Buffer.from(PAGED) });
    const value = reply instanceof DcacheError || reply.type !== 'get' ? undefined : reply.value;
    sim.expect('their values remain', value && toLatin1(value), textOf(0, 900));
  }),

  'the rewrites of retired values are not replicated': [
    slow(faultFreeEcc()),
    async (sim) => {
      await load(sim);
      sim.stallReplication(A);
      await retire(sim, 0);
      await sim.pass(3_000);
      sim.expect('the primary has rewritten its values', countByDictionary(storeOf(sim)).size, 0);
      sim.expect('I21: uncommitted rewrites free no dictionary', dictionaryCount(sim) > 0);
      sim.ecc.net.heal();
      await untilDropped(sim);
    },
  ],

  'a primary restarts before it has rewritten its retired values': [
    slow(faultFreeEcc({ timings: PATIENT_TIMINGS })),
    async (sim) => {
      const node = await loadAtFollower(sim);
      const { leader, world } = sim;
      await retire(sim, 0);
      node.crash();
      node.start();
      // The leader learns of the restart from a node that has applied the map, and is primary of nothing.
      const deliver = sim.holdHeartbeats(node, ({ answeredIn }) => answeredIn > 0);
      await sim.pass(1_500);
      // The groups look complete until the removal of the earlier incarnation commits.
      for (const { host } of world.nodes) world.network.stall(leader.host, host);
      deliver();
      await sim.pass(2 * ECC.timings.heartbeatMs);
      world.network.heal();
      await sim.pass(200);
      sim.expect('I21: the report of a new incarnation frees no dictionary', dictionaryCount(sim), 1);
      await untilDropped(sim);
    },
  ],

  'a node becomes primary of retired values after its last report': [
    slow(faultFreeEcc({ timings: PATIENT_TIMINGS })),
    async (sim) => {
      const node = await loadAtFollower(sim);
      await sim.failOver(A);
      node.start();
      // The leader keeps the report of a learner, which is primary of nothing.
      const deliver = sim.holdHeartbeats(node, () =>
        sim.ecc.map.groups.every((group) =>
          [...group.inSync, ...group.joining].some(({ nodeId }) => nodeId === node.host),
        ),
      );
      await sim.until('the node is in sync', () =>
        sim.ecc.map.groups.every(({ inSync, holders }) => inSync.length === holders.length),
      );
      await retire(sim, 0);
      // The other nodes need that long to report that they have rewritten their values.
      await sim.pass(2_500);
      sim.expect('I21: a report under an old map frees no dictionary', dictionaryCount(sim), 1);
      deliver();
      await untilDropped(sim);
    },
  ],
};
