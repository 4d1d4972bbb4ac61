/**
 * Checks that a cluster with room heals (docs/internals/placement.md, I131). A node of a full cluster fails, and so many
 * keys go away that the other nodes can hold the rest. Redundancy must then return without an operator.
 */
import { fromLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import type { Code } from '../../../src/core/cluster/code-layout.js';
import { minMemoryLimitBytes } from '../../../src/core/replication/memory/memory-reserve.js';
import type { EvictionPolicy } from '../../../src/core/store/reclaim/eviction-policy.js';
import { ALWAYS } from '../../../src/protocol/requests.js';
import { atLeader } from '../administrator.js';
import type { SimNode } from '../node.js';
import { Draw } from '../scenario/draw.js';
import { ECC, faultFreeEcc } from './calm-parameters.js';
import { type Director, type Scenario, setOf } from './director.js';

export interface HealingCase {
  readonly code: Code;
  readonly policy: EvictionPolicy;
  /** The share of the capacity that is written at first. */
  readonly fill: number;
  /** Scattered removals leave dead bytes in every segment. Removing the oldest keys leaves gaps below full segments. */
  readonly removed: 'scattered' | 'oldest';
  /** With `min-replicas-to-write` the groups refuse deletes after the failure, so the keys expire instead. */
  readonly needsReplicas: boolean;
  /** Whether a trickle of overwrites keeps the partitions from being idle. */
  readonly isBusy: boolean;
  /** Whether the nodes evict as they do while large values are written (I213 d). */
  readonly hasLargeWrites?: boolean;
}

const VALUE = 'x'.repeat(1_900);
const DATA_BYTES = 1024 * 1024;
const REPLACE_AFTER_MS = 1_000;
/** The keys that stay are this share of those that fitted all nodes, which leaves the other nodes a margin. */
const KEPT_SHARE = 0.52;
const EXPIRY_MS = 8_000;
const HEALING_MS = 40_000;
const BATCH = 20;
/** The open segments, and the gaps that compaction tolerates. */
const MAX_GAPS = 4;
const MIN_LIVE_SHARE = 0.85;

const keyOf = (i: number): string => `key${i}`;

/** Returns the largest share of any node's capacity that is in use. */
export function fillOf(sim: Director): number {
  const memories = sim.ecc.incarnations.flatMap(({ memory }) => memory ?? []);
  return Math.max(...memories.map(({ growthBytes, capacityBytes }) => 1 - growthBytes / capacityBytes));
}

/** Returns the failed node, the keys that stay, and the time from which the others are gone. */
async function fillAndFail(
  sim: Director,
  { code, fill, removed, needsReplicas }: HealingCase,
  keptOfCapacity = KEPT_SHARE,
): Promise<{ readonly failed: SimNode; readonly kept: readonly string[]; readonly goneAtMs: number }> {
  const { world } = sim;
  const expiresAtMs = world.time.nowMs + EXPIRY_MS;
  const emptyShare = fillOf(sim);
  const keptShare = Math.min(1, keptOfCapacity / fill);
  const isKept = (i: number, share: number): boolean =>
    removed === 'oldest' ? share - emptyShare >= (fill - emptyShare) * (1 - keptShare) : (i * 0.618) % 1 < keptShare;
  const write = (key: string, ttlMs = 1e7): Promise<unknown> =>
    sim.ask(sim.primary(key), { ...setOf(key, VALUE), lifetime: { type: 'ttl', ttlMs } });
  const [kept, doomed]: [string[], string[]] = [[], []];
  for (let i = 0, share = emptyShare; share < fill; share = fillOf(sim)) {
    const writes = Array.from({ length: BATCH }, () => {
      const stays = isKept(i, share);
      (stays ? kept : doomed).push(keyOf(i));
      return write(keyOf(i++), stays || !needsReplicas ? undefined : Math.ceil(expiresAtMs - world.time.nowMs));
    });
    await Promise.all(writes);
  }
  // Nodes measure their positions once a second.
  await sim.pass(1_200);
  if (needsReplicas) {
    const entries = [['config:min-replicas-to-write', `${code.m}`]] as const;
    await atLeader(world, async (control) => {
      sim.expect('a change commits', await control.changeRegistry({ revision: 0, changeId: '0', entries }));
    });
  }
  const failed = sim.follower;
  failed.crash();
  const isIn = (): boolean => sim.ecc.map.groups.some(({ inSync }) => inSync.some((m) => m.nodeId === failed.host));
  await sim.until('the node is removed', () => !isIn());
  if (!needsReplicas)
    for (const key of doomed)
      await sim.ask(sim.primary(key), { type: 'delete', key: fromLatin1(key), condition: ALWAYS });
  return { failed, kept, goneAtMs: needsReplicas ? expiresAtMs : world.time.nowMs };
}

async function heal(sim: Director, healing: HealingCase): Promise<void> {
  const { world } = sim;
  const { code, needsReplicas, isBusy } = healing;
  const { failed, kept, goneAtMs } = await fillAndFail(sim, healing);
  const holds = (): boolean =>
    sim.ecc.map.groups.some(({ holders }) => holders.some((holder) => holder === failed.host));
  // The failover of a full cache may have evicted some.
  const present = await countPresent(sim, kept);

  const isRedundant = (): boolean =>
    !holds() && sim.ecc.map.groups.every(({ inSync }) => inSync.length === code.k + code.m);
  const deadlineMs = goneAtMs + HEALING_MS;
  for (let i = 0; !isRedundant(); await sim.pass(100)) {
    sim.expect('I131: redundancy returns once the data fits', world.time.nowMs < deadlineMs);
    if (healing.hasLargeWrites === true)
      for (const { memory } of sim.ecc.incarnations) memory?.largeWrites.onRequest(Infinity, 1);
    if (isBusy && !needsReplicas) await Promise.all(Array.from({ length: BATCH }, () => touch(sim, i++)));
  }
  sim.expect('I130: healing evicts nothing', await countPresent(sim, kept), present);
  await sim.ask(sim.leader, { type: 'flush' });
  failed.start();
}

/** The remaining keys still do not fit, so the acting primaries stay, and must close their gaps themselves. */
async function compactInVain(sim: Director, healing: HealingCase): Promise<void> {
  // A real node has no space to cache the whole partitions that it acts for, which would let it compact as usual.
  for (const { memory } of sim.ecc.incarnations)
    if (memory !== undefined) memory.hasCacheSpace = (kind) => kind === 'awaited' || kind === 'ahead';
  const { failed } = await fillAndFail(sim, healing, 0.75);
  const acting = sim.ecc.incarnations
    .flatMap((proc) => proc.states())
    .filter(({ replica, position }) => replica.primary(position)?.isActing === true);
  sim.expect('the scenario has acting primaries', acting.length > 0);
  await sim.until('I131 c: acting primaries compact', () =>
    acting.every(({ replica, position, state: { store } }) => {
      const sealed = store.sealedListings().map(({ number }) => number);
      // A dead segment that is not released leaves no gap in the numbers.
      const isDense = store.table.liveBytes >= MIN_LIVE_SHARE * store.table.writtenBytes;
      return replica.primary(position)?.isActing === true && isDense && Math.max(...sealed) <= sealed.length + MAX_GAPS;
    }),
  );
  await sim.ask(sim.leader, { type: 'flush' });
  failed.start();
}

export async function countPresent(sim: Director, keys: readonly string[]): Promise<number> {
  const replies = await Promise.all(
    keys.map((key) => sim.ask(sim.primary(key), { type: 'get', key: fromLatin1(key) })),
  );
  sim.expect('every key can be read', replies.find((reply) => reply instanceof DcacheError)?.message ?? '', '');
  return replies.filter((reply) => 'value' in reply && reply.value !== null).length;
}

/** Writes so little that it earns hardly any cleaning. */
function touch(sim: Director, i: number): Promise<unknown> {
  const key = `small${i % 60}`;
  return sim.ask(sim.primary(key), setOf(key, 'x'));
}

export function healingScenario(healing: HealingCase, steps = heal): Scenario {
  const { code, policy } = healing;
  const maxBytes = minMemoryLimitBytes({ ...code, layout: ECC.layout }) + DATA_BYTES;
  const base = faultFreeEcc({ code, replaceAfterMs: REPLACE_AFTER_MS });
  return [
    { ...base, nodes: code.k + code.m + 1, memoryRules: [{ maxBytes, policy }], safetyMs: 3 * HEALING_MS },
    (sim) => steps(sim, healing),
  ];
}

export function drawHealingCase(seed: number): HealingCase {
  const draw = new Draw(seed);
  return {
    code: draw.one<Code>('code', { k: 2, m: 1 }, { k: 3, m: 1 }, { k: 3, m: 2 }),
    policy: draw.one<EvictionPolicy>('policy', 'noeviction', 'lru', 'volatile-lru', 'ttl'),
    fill: draw.between('fill', 40, 92) / 100,
    removed: draw.one<HealingCase['removed']>('removed', 'scattered', 'oldest'),
    needsReplicas: draw.percent('min-replicas-to-write', 30),
    isBusy: draw.percent('busy', 50),
    hasLargeWrites: draw.percent('large-writes', 50),
  };
}

const FULL: HealingCase = {
  code: { k: 2, m: 1 },
  policy: 'noeviction',
  fill: 0.92,
  removed: 'scattered',
  needsReplicas: false,
  isBusy: false,
};

export const HEALING_SCENARIOS: Record<string, Scenario> = {
  'keys are deleted to make room for the shards of a dead node': healingScenario(FULL),
  'the oldest keys of a busy cache are deleted to make room': healingScenario({
    ...FULL,
    policy: 'lru',
    removed: 'oldest',
    isBusy: true,
  }),
  'a cache heals beside large writes': healingScenario({
    ...FULL,
    policy: 'lru',
    removed: 'oldest',
    isBusy: true,
    hasLargeWrites: true,
  }),
  'too few keys are deleted to make room': healingScenario({ ...FULL, removed: 'oldest' }, compactInVain),
  'keys expire while too few members are left for writes': healingScenario({ ...FULL, needsReplicas: true }),
};
