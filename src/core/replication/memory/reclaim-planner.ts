/**
 * Decides whether a node in ecc mode cleans, compacts, evicts or asks its peers (docs/internals/storage.md). It is pure:
 * it reads views, takes the time as an argument, and changes only the history that it is given.
 *
 * Whether an action gains anything is known only once it has been tried. A plan is therefore a generator, which yields
 * an action and receives that result. `planReclaim` is for shortages, and `planUpkeep` for the time between them.
 *
 * A node that is short of memory works in the partitions of which it is primary, because that frees its own segments.
 * It evicts nothing, and does not report that it is full, while cleaning can end the shortage, here or at the primaries
 * whose parity it holds. A node with enough memory reclaims for members that are full, since one group's parity may
 * fill a node that is primary of nothing.
 *
 * With `lru`, only the partitions with the node's coldest values evict. If all evicted equally, small partitions would
 * lose recently read values, and the memory that they free would go to parity, which is as long as the longest
 * partition of a group.
 */

/** The maximum number of partitions that take their turn in one plan, which bounds the pause. */
const MAX_STEPS = 6;
/** How long a node waits for its peers to clean, after its parity last shrank. A write waits twice as long. */
const PEER_CLEANING_MS = 1_500;
/** How long a full node waits for the peers that can free the most, before it asks all of them. */
const PEER_EVICTION_MS = 500;
/** How long an estimate of the cleanable parity is reused, since it visits every segment. */
const ESTIMATE_MS = 20;
/** The pause after a search for something to clean has found nothing, since it also visits every segment. */
const SEARCH_PAUSE_MS = 50;
/** The interval at which members that are short of memory are polled while nothing is written. */
const POLL_MS = 100;
/** The time without changes after which a partition counts as idle. */
const IDLE_MS = 500;
const COMPACTION_INTERVAL_MS = 3_000;
/** Cleaning opens and closes this many gaps as a matter of course while there are writes. */
const GAPS_WHILE_BUSY = 3;
/** While upkeep waits for an absent holder, only a partition with a smaller live share gets it, as after a flush. */
const SPARSE_LIVE_SHARE = 0.4;

/** A bounded step in one partition. Those that may evict first remove expired values and clean (reclaim.ts). */
export type ReclaimAction =
  | 'clean'
  | 'evict'
  /** Also evicts the values of an acting primary, whose segments must be rebuilt first. */
  | 'evict-last-resort'
  | 'evict-for-address-space'
  | 'clean-for-members'
  | 'evict-for-members'
  | 'poll-members';

export type UpkeepAction =
  | { readonly type: 'renew-dead-allowance' }
  /** Removes dead records, and then shrinks open segments that are much larger than their live data. */
  | { readonly type: 'shrink' }
  | { readonly type: 'compact'; readonly toleratedGaps: number };

/** What the state of the cluster means for upkeep. */
export interface UpkeepCondition {
  /** Whether one more crash would make the group depend on retained shards, which a release outdates. */
  readonly protectsRetained: boolean;
  /** Whether some group can heal only once dead bytes are freed, so that upkeep must not wait for writes to pause. */
  readonly needsRoom: boolean;
}

export type NodeAction<Partition> =
  | { readonly type: ReclaimAction; readonly partition: Partition }
  | { readonly type: 'trim-caches' }
  | { readonly type: 'end-shortage' }
  /** Lets the node ask partitions with much colder values than this rank to evict (`HelpRequests.pressureFor`). */
  | { readonly type: 'publish-coldest'; readonly rank: number };

/** The result of a node's plan, which determines the pressure that it reports. */
export type ReclaimVerdict =
  | 'enough'
  | 'unchanged'
  | 'freeing'
  | 'ask-peers-to-clean'
  | 'ask-largest-to-evict'
  | 'ask-all-to-evict';

export type Plan<Action, Result = void> = Generator<Action, Result, boolean>;

/** The part of `NodeMemory` that the planner reads. Like all views, it reflects each action at once. */
export interface NodeView {
  readonly isShort: boolean;
  readonly missingBytes: number;
  readonly deferredBytes: number;
  readonly unitBytes: number;
  readonly parityBytes: number;
  readonly cleanableParityBytes: number;
}

export interface PartitionView {
  readonly history: PartitionHistory;
  /** Whether background work may change the partition now. */
  readonly mayChange: boolean;
  readonly primary: {
    readonly serving: boolean;
    readonly lastIndex: number;
    /** It exists only while the primary is serving. */
    readonly store: {
      readonly coldestAt: number;
      readonly limiter: { readonly isAmple: boolean };
      readonly cleaner: { readonly isOverdue: boolean };
      readonly reclaim: { readonly keptDeadShare: number };
      readonly partition: { readonly table: Readonly<Record<'writtenBytes' | 'liveBytes' | 'opened', number>> };
    };
    /** See `PrimaryMemory`. */
    readonly memory: {
      readonly addressSpace: { readonly isShort: boolean };
      readonly isReleasing: boolean;
      readonly keepsBacklog: boolean;
      readonly releasingBytes: number;
      readonly isMemberShort: boolean;
      readonly isReclaimRequested: boolean;
      readonly mayGetReclaimRequest: boolean;
      areNeedsKnownSince(sinceMs: number): boolean;
    };
  };
}

/** A node's parity memory, and the time at which it last shrank. */
interface ParityWait {
  readonly bytes: number;
  readonly sinceMs: number;
}

/** What the planner remembers about a node. */
export class NodeHistory {
  /** Whether the last plan has left work for members or for address space, which the next commit should resume. */
  hasFollowUp = false;
  /** The round-robin position among the partitions. */
  cursor = 0;
  cleanable = { bytes: 0, atMs: -Infinity };
  /** What a wait has failed to free. An estimate that is too high thus stalls writers once, and not at every shortage. */
  uncleanableBytes = 0;
  peerCleaning: ParityWait | undefined;
  peerEviction: ParityWait | undefined;
}

/** What the planner remembers about a partition. */
export class PartitionHistory {
  nextSearchMs = -Infinity;
  /** The last time that data was evicted for members. Earlier reports do not reflect that eviction. */
  evictedForMembersAtMs = Number.MIN_SAFE_INTEGER;
  lastIndex = -1;
  /** Infinity if there is nothing to gain until the partition changes. */
  idleSinceMs = Infinity;
  /** The partition's state at the start of the current compaction interval. */
  interval: { readonly atMs: number; readonly index: number; readonly opened: number } | undefined;
  /** Set while compaction is in progress. */
  toleratedGaps: number | undefined;
}

/** Runs a plan to its end. `perform` returns whether the action has gained anything, or may still do so. */
export function runPlan<Action, Result>(plan: Plan<Action, Result>, perform: (action: Action) => boolean): Result {
  let next = plan.next();
  while (next.done !== true) next = plan.next(perform(next.value));
  return next.value;
}

/** Plans one step against the shortages of a node, of its partitions' address spaces, and of their other members. */
export function* planReclaim<Partition extends PartitionView>(
  node: NodeView,
  partitions: readonly Partition[],
  history: NodeHistory,
  nowMs: number,
): Plan<NodeAction<Partition>, ReclaimVerdict> {
  const serving = partitions.filter(({ primary }) => primary.serving);
  history.hasFollowUp = false;
  for (const partition of serving) {
    const { memory } = partition.primary;
    if (memory.addressSpace.isShort && (yield { type: 'evict-for-address-space', partition }))
      history.hasFollowUp = true;
    if (!memory.isMemberShort || !partition.mayChange || nowMs < partition.history.nextSearchMs) continue;
    if (memory.isReleasing || (yield { type: 'clean-for-members', partition })) history.hasFollowUp = true;
    else partition.history.nextSearchMs = nowMs + SEARCH_PAUSE_MS;
  }
  if (node.isShort) yield { type: 'trim-caches' };
  if (node.isShort) return yield* planOwnShortage(node, serving, history, nowMs);
  history.peerCleaning = history.peerEviction = undefined;
  yield { type: 'end-shortage' };
  if (!partitions.some(({ primary }) => primary.memory.mayGetReclaimRequest)) return 'enough';
  for (const partition of serving) {
    history.hasFollowUp ||= partition.primary.memory.isReclaimRequested;
    yield* planForFullMembers(partition, nowMs);
  }
  return 'enough';
}

function* planOwnShortage<Partition extends PartitionView>(
  node: NodeView,
  partitions: readonly Partition[],
  history: NodeHistory,
  nowMs: number,
): Plan<NodeAction<Partition>, ReclaimVerdict> {
  const releasingBytes = partitions.reduce((sum, { primary }) => sum + primary.memory.releasingBytes, 0);
  if (releasingBytes >= node.missingBytes) return 'unchanged';
  const sparse = (): Partition[] => partitions.filter((partition) => cleanableBytes(partition) > 0);
  // It is recomputed after each action, because one large value can free so much that no others need to be evicted.
  const missingAfterCleaning = (): number =>
    partitions.reduce((rest, partition) => rest - cleanableBytes(partition), node.missingBytes - releasingBytes);
  const neededBytes = missingAfterCleaning();
  if (planPeerCleaning(node, neededBytes, history, nowMs) === 'wait') {
    history.peerEviction = undefined;
    yield* untilGain('clean', sparse());
    return 'ask-peers-to-clean';
  }
  // I151 a: the estimates err on the low side, so what was put off is cleaned whatever they say.
  if (node.deferredBytes > 0 && (yield* untilGain('clean', sparse()))) return 'freeing';
  // Partitions open segments in rotation, so everything that was last used within one round counts as equally cold,
  // as does anything that must be evicted anyway.
  const rank = Math.min(...partitions.map(({ primary }) => primary.store.coldestAt));
  const coldUntil = rank + partitions.length + node.missingBytes / node.unitBytes;
  yield { type: 'publish-coldest', rank };
  let hasFreed = releasingBytes > 0;
  for (let step = 0; step < partitions.length && step < MAX_STEPS; step++) {
    const partition = partitions[history.cursor++ % partitions.length];
    if (partition === undefined) continue;
    const onlyCleans = partition.primary.store.coldestAt > coldUntil || missingAfterCleaning() <= 0;
    if (yield { type: onlyCleans ? 'clean' : 'evict', partition }) hasFreed = true;
  }
  // The dead bytes may be in a partition that this step has not reached.
  hasFreed ||= neededBytes <= 0 && (yield* untilGain('clean', sparse()));
  // With more partitions than steps, the others may still have reclaimable memory.
  if (!hasFreed && partitions.length > MAX_STEPS && history.cursor % partitions.length >= MAX_STEPS) return 'unchanged';
  if (hasFreed || (yield* untilGain('evict-last-resort', partitions))) {
    history.peerEviction = undefined;
    return 'freeing';
  }
  const { sinceMs } = continueWait(history.peerEviction, node.parityBytes, nowMs);
  // Writes may use what the peers free, so any decrease counts as progress.
  history.peerEviction = { bytes: node.parityBytes, sinceMs };
  return nowMs - sinceMs < PEER_EVICTION_MS ? 'ask-largest-to-evict' : 'ask-all-to-evict';
}

/** A node waits for its peers to clean only if that can free `neededBytes`, and only while its parity shrinks. */
function planPeerCleaning(node: NodeView, neededBytes: number, history: NodeHistory, nowMs: number): 'wait' | 'skip' {
  if (nowMs - history.cleanable.atMs >= ESTIMATE_MS)
    history.cleanable = { bytes: node.cleanableParityBytes, atMs: nowMs };
  const { bytes } = history.cleanable;
  // The estimate fluctuates as segments are sealed and evicted, which frees none of those bytes.
  if (bytes < history.uncleanableBytes / 2) history.uncleanableBytes = bytes;
  if (bytes - history.uncleanableBytes >= Math.max(1, neededBytes)) {
    history.peerCleaning = continueWait(history.peerCleaning, node.parityBytes, nowMs);
    if (nowMs - history.peerCleaning.sinceMs < PEER_CLEANING_MS) return 'wait';
    history.uncleanableBytes = bytes;
  }
  history.peerCleaning = undefined;
  return 'skip';
}

/** A primary evicts a little after each report of a full member. */
function* planForFullMembers<Partition extends PartitionView>(
  partition: Partition,
  nowMs: number,
): Plan<NodeAction<Partition>> {
  const { history } = partition;
  const { memory } = partition.primary;
  if (!partition.mayChange || memory.isReleasing) return;
  if (memory.isReclaimRequested && memory.areNeedsKnownSince(history.evictedForMembersAtMs)) {
    yield { type: 'evict-for-members', partition };
    if (memory.isReleasing) history.evictedForMembersAtMs = nowMs;
  }
  // An idle partition would otherwise never learn of a member's shortage.
  if (memory.isReclaimRequested || !memory.areNeedsKnownSince(nowMs - POLL_MS))
    yield { type: 'poll-members', partition };
}

/**
 * Plans one step for a partition that may be changed, whatever memory is free. Writes drive cleaning and fill the gaps
 * in stripes, so this does what the current rate of writes leaves undone. It handles one segment at a time, because a
 * release occupies space in every member's log.
 */
export function* planUpkeep(
  { primary, history }: PartitionView,
  nowMs: number,
  { protectsRetained, needsRoom }: UpkeepCondition,
): Plan<UpkeepAction> {
  const { memory, store } = primary;
  const { table } = store.partition;
  if (primary.lastIndex !== history.lastIndex) {
    history.idleSinceMs = nowMs;
    yield { type: 'renew-dead-allowance' };
  }
  // A little memory is not worth the keys that a salvage or a rollback would lose (I60), nor a replay (I151).
  const sparesAbsent = protectsRetained || (memory.keepsBacklog && !needsRoom);
  const mustWait = sparesAbsent && table.liveBytes >= SPARSE_LIVE_SHARE * table.writtenBytes;
  const isDue = nowMs - history.idleSinceMs >= (needsRoom || store.cleaner.isOverdue ? 0 : IDLE_MS);
  if (isDue && !mustWait && !memory.isReleasing && !(yield { type: 'shrink' })) history.idleSinceMs = Infinity;
  history.lastIndex = primary.lastIndex;
  if (mustWait) return;

  const { interval } = history;
  if (interval !== undefined) {
    if (nowMs - interval.atMs < COMPACTION_INTERVAL_MS || memory.isReleasing) return;
    // Near the memory limit, eviction keeps gaps open on purpose and compacts by itself when necessary.
    const gapsForWrites =
      store.limiter.isAmple || needsRoom ? GAPS_WHILE_BUSY + table.opened - interval.opened : Infinity;
    history.toleratedGaps ??= primary.lastIndex === interval.index ? 0 : gapsForWrites;
    if (yield { type: 'compact', toleratedGaps: history.toleratedGaps }) return;
  }
  history.toleratedGaps = undefined;
  history.interval = { atMs: nowMs, index: primary.lastIndex, opened: table.opened };
}

function* untilGain<Partition>(
  type: ReclaimAction,
  partitions: readonly Partition[],
): Plan<NodeAction<Partition>, boolean> {
  for (const partition of partitions) if (yield { type, partition }) return true;
  return false;
}

/** Returns the dead bytes that are worth cleaning, by the threshold that the cleaning itself uses. */
function cleanableBytes({ primary }: PartitionView): number {
  const { writtenBytes, liveBytes } = primary.store.partition.table;
  return Math.max(0, writtenBytes * (1 - primary.store.reclaim.keptDeadShare) - liveBytes);
}

function continueWait(wait: ParityWait | undefined, bytes: number, nowMs: number): ParityWait {
  return wait === undefined || bytes < wait.bytes ? { bytes, sinceMs: nowMs } : wait;
}
