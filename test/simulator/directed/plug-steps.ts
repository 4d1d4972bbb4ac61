/** Provides the steps of the scenarios in which records are plugged into holes (docs/internals/holes.md). */
import { assert } from '../../../src/base/assert.js';
import { fromLatin1 } from '../../../src/base/bytes.js';
import { inSyncMember } from '../../../src/core/cluster/map/cluster-map.js';
import type { DataMessage } from '../../../src/core/replication/messages.js';
import type { PrimaryPartition } from '../../../src/core/replication/replica.js';
import { MIN_OVERRIDDEN_BYTES } from '../../../src/core/store/segments/expiry-overrides.js';
import type { PartitionStore } from '../../../src/core/store/segments/partition-store.js';
import { atLeader } from '../administrator.js';
import { ECC } from './calm-parameters.js';
import { A, B, C, type Director } from './director.js';
import { get, groupOf, holder, intercept, P, Q, replicaAt, set } from './retained-steps.js';

/** The keys of the three partitions of group 0, by position. */
export const TAGS = [A, B, C] as const;
/** They fill three segments and begin a fourth. */
const KEYS = 40;

export const keysOf = (tag: string, count = KEYS): string[] =>
  Array.from({ length: count }, (_, i) => `${tag}${`${i}`.padStart(3, '0')}`);

export const ALL_KEYS = TAGS.flatMap((tag) => keysOf(tag));

/** Each key has its own value, so that a record in another's place shows. The size allows overrides. */
export const valueOf = (key: string): string => key.padEnd(MIN_OVERRIDDEN_BYTES + 44, `${key} `);

/** A plug that is logged, with the checksums of its target before and after. */
export interface PendingPlug {
  readonly index: number;
  readonly number: number;
  readonly checksum: number;
  readonly successorChecksum: number;
}

export function primaryAt(sim: Director, position: number): PrimaryPartition {
  const primary = replicaAt(sim, position).primary(position);
  assert(primary !== undefined, 'the data holder is the primary');
  return primary;
}

/** Returns a holder's store of the partition of A. */
export function storeAt(sim: Director, position: number): PartitionStore {
  const state = replicaAt(sim, position).state(0);
  assert(state !== undefined, 'the holder has a state');
  return state.store;
}

/**
 * Changes the live setting `reuse-holes`.
 * @param revision The number of earlier changes of any setting.
 */
export async function setReuse(sim: Director, revision: number, value: 'yes' | 'no'): Promise<void> {
  const entries = [['config:reuse-holes', value]] as const;
  await atLeader(sim.world, async (control) => {
    sim.expect('a change commits', await control.changeRegistry({ revision, changeId: `${revision}`, entries }));
  });
  await sim.pass(200);
}

/** Gives all three partitions segments in the same stripes. */
export async function load(sim: Director): Promise<void> {
  await Promise.all(ALL_KEYS.map((key) => set(sim, key, valueOf(key))));
  const isFolded = (position: number): boolean =>
    [P, Q].every(
      (each) =>
        replicaAt(sim, each).state(position)?.store.table.sealedDigest ===
        primaryAt(sim, position).store.partition.table.sealedDigest,
    );
  await sim.until('the segments are folded', () => [...TAGS.keys()].every(isFolded));
}

export async function expectLoaded(sim: Director, claim: string, keys = ALL_KEYS): Promise<void> {
  const values = await Promise.all(keys.map((key) => get(sim, key)));
  const wrong = keys.flatMap((key, i) => (values[i] === valueOf(key) ? [] : `${key}: ${values[i]?.slice(0, 40)}`));
  sim.expect(claim, wrong.slice(0, 3), []);
}

/**
 * Writes a key's own value again, so that it does not matter whether the write commits. It has no client, because a
 * router would send it again to the next primary.
 */
export function rewrite(primary: PrimaryPartition, name: string): void {
  const key = fromLatin1(name);
  primary.change(() => {
    const { store, versions } = primary;
    store.set(key, fromLatin1(valueOf(name)), versions.nextVersion(store.partition.keyTag(key)), store.clockMs);
  });
}

/** Returns the keys in an order that leaves holes in the first two segments, and empties none. */
export function scattered(tag: string): string[] {
  const keys = keysOf(tag);
  return [0, 1, 2].flatMap((rest) => keys.filter((_, i) => i % 4 === rest && i < 24));
}

/** Rewrites keys of a data holder until it logs a plug, and sends its entries. Returns undefined if it logs none. */
export function tryPlug(sim: Director, position = 0, keys = scattered(TAGS[position]!)): PendingPlug | undefined {
  const primary = primaryAt(sim, position);
  const { predecessors, table } = primary.store.partition;
  const known = predecessors.all();
  let plug: PendingPlug | undefined;
  for (const key of keys) {
    rewrite(primary, key);
    const predecessor = predecessors.all().find((each) => !known.includes(each));
    if (predecessor === undefined) continue;
    const { number, checksum } = predecessor.segment;
    plug = { index: primary.lastIndex, number, checksum, successorChecksum: table.get(number).checksum };
    break;
  }
  replicaAt(sim, position).flush(sim.world.time.nowMs);
  return plug;
}

/** Works like `tryPlug`. No member receives anything before the scenario lets time pass. */
export function logPlug(...parameters: Parameters<typeof tryPlug>): PendingPlug {
  const plug = tryPlug(...parameters);
  parameters[0].expect('the overwrites cause a plug', plug !== undefined);
  assert(plug !== undefined, 'the overwrites cause a plug');
  return plug;
}

/** Delays the matching messages to a holder. Returns the function that delivers them in order, and ends the delay. */
export function delay(sim: Director, position: number, matches: (message: DataMessage) => boolean): () => void {
  const replica = replicaAt(sim, position);
  const { thread } = sim.plane(holder(sim, position)).proc;
  const deliver = replica.onMessage.bind(replica);
  const held: (() => void)[] = [];
  replica.onMessage = (from, message, nowMs) => {
    if (matches(message)) held.push(() => deliver(from, message, thread.nowMs()));
    else deliver(from, message, nowMs);
  };
  return () =>
    thread.post(() => {
      replica.onMessage = deliver;
      for (const task of held) task();
    });
}

/** Lets a parity holder acknowledge the entries of A from `index` on, but not learn that they are committed. */
export function delayCommit(sim: Director, position: number, index: number): () => void {
  return delay(
    sim,
    position,
    (message) =>
      (message.type === 'append' || message.type === 'commit-notice') &&
      message.position === 0 &&
      message.commitIndex >= index,
  );
}

/** Keeps the entries that a partition's primary sends in the present epoch from these parity holders. */
export function withholdEntries(sim: Director, from: readonly number[], partition = 0): void {
  const { epoch } = groupOf(sim);
  for (const position of from)
    intercept(sim, position, (each) => each.type !== 'append' || each.position !== partition || each.epoch > epoch);
}

/** Returns which version of the plug's target each parity holder has in its shard. */
export function versionsOf(sim: Director, plug: PendingPlug, holders = [P, Q], partition = 0): string[] {
  return holders.map((position) => {
    const has = (checksum: number): boolean =>
      replicaAt(sim, position).parity?.has(partition, plug.number, checksum) === true;
    return has(plug.checksum) ? 'predecessor' : has(plug.successorChecksum) ? 'successor' : 'neither';
  });
}

export function untilApplied(sim: Director, plug: PendingPlug, holders = [P, Q]): Promise<void> {
  const isApplied = (): boolean => versionsOf(sim, plug, holders).every((version) => version === 'successor');
  return sim.until('I156: the shards get the successor', isApplied);
}

/** Returns the keys of A whose records are in a segment. */
export function keysIn(sim: Director, number: number, keys = keysOf(A)): string[] {
  const store = storeAt(sim, 0);
  const tags = new Set([...store.recordsIn(new Set([number]))].map(({ tag }) => tag));
  return keys.filter((key) => tags.has(store.keyTag(fromLatin1(key))));
}

export async function crash(sim: Director, ...positions: readonly number[]): Promise<void> {
  const nodes = positions.map((position) => holder(sim, position));
  for (const node of nodes) node.crash();
  await sim.until('the nodes are removed', () =>
    nodes.every(({ host }) => inSyncMember(groupOf(sim), host) === undefined),
  );
  await sim.pass(ECC.timings.heartbeatMs);
}

/** Returns the segments that the parity holders owe. */
export const owedCount = (sim: Director): number =>
  [P, Q].reduce((sum, position) => sum + (replicaAt(sim, position).parity?.owed().length ?? 0), 0);

/** Reads all keys from the parity shards, after the loss of the holders of A and B. */
export async function expectSurvival(sim: Director, claim: string, keys?: string[]): Promise<void> {
  await crash(sim, 0, 1);
  await expectLoaded(sim, claim, keys);
}
