/**
 * Checks that the paths through a primary agree. A read on the fast path must have the answer of the slow path. A request
 * for keys must have the reply and the effect that it has on the Map store, whether it takes the fast path, the bulk
 * path, the slow path or several steps. Sets that lengthen their strings must count as growth, which a full node refuses.
 *
 * A client cannot judge this as well. It knows neither the log time nor the state that its request has met, so it must
 * tolerate clock errors and unknown outcomes, and it sees a wrong effect only if it reads the key in time.
 */
import type { PendingRequest } from '../../../../src/actors/data/pending-request.js';
import type { PartitionService } from '../../../../src/actors/ecc/partition/partition-service.js';
import { copyBytes, fromLatin1, toLatin1 } from '../../../../src/base/bytes.js';
import { LIMITS } from '../../../../src/base/limits.js';
import { unlessUndecodable } from '../../../../src/core/compression/undecodable-value.js';
import type { LogTime } from '../../../../src/core/store/log/log-clock.js';
import type { FastRequest } from '../../../../src/core/store/scripts.js';
import { offsetOf, segmentOf } from '../../../../src/core/store/segments/layout.js';
import type { SegmentStore } from '../../../../src/core/store/segments/segment-store.js';
import { costOfWrite } from '../../../../src/core/store/write-cost.js';
import type { KvReply } from '../../../../src/protocol/replies.js';
import { isWrite, type KeyRequest } from '../../../../src/protocol/requests.js';
import type { World } from '../../world.js';
import { inspect } from '../inspection.js';
import {
  differenceOf,
  MAX_MODELLED_BYTES,
  modelledPartsOf,
  type States,
  sorted,
  stepModel,
  type KeyState,
  unpinned,
} from './model-step.js';

/** One attempt to execute a request, within one event-loop iteration. */
interface Step {
  readonly pending: PendingRequest;
  readonly parts: readonly KeyRequest[];
  readonly before: States;
  readonly time: LogTime;
  /** False for sets that admission control would admit to a full node. */
  readonly mayGrow: boolean;
}

export class PathChecker {
  /** The numbers of comparisons. Callers only read them. */
  fastReads = 0;
  steps = 0;
  private readonly world: World;
  private readonly watched = new WeakSet<PartitionService>();
  private step: Step | undefined;

  constructor(world: World) {
    this.world = world;
  }

  watch(host: string, service: PartitionService): void {
    if (this.watched.has(service)) return;
    this.watched.add(service);
    const { fastPath } = service;
    const slowPath = service['slowPath'];
    const report = (invariant: string, what: string, problem: string | undefined): void => {
      if (problem !== undefined) this.world.invariants.fail(invariant, `${host}, ${what}: ${problem}`);
    };
    const tryRead = fastPath.tryRead.bind(fastPath);
    fastPath.tryRead = (request, slab) => {
      const reply = tryRead(request, slab);
      const problem = reply && inspect(() => this.problemOfFastRead(service, request, reply));
      report('the fast path answers as the slow path would', request.type, problem);
      return reply;
    };
    const [tryExecute, decide] = [fastPath.tryExecute.bind(fastPath), slowPath['decide'].bind(slowPath)];
    fastPath.tryExecute = (pending) => this.observe(service, pending, () => tryExecute(pending));
    slowPath['decide'] = (pending, request) => this.observe(service, pending, () => decide(pending, request));
    const answerFrom = service.answerFrom.bind(service);
    service.answerFrom = (pending, reply, index, hasCommand) => {
      const { step } = this;
      const problem = step?.pending === pending ? inspect(() => this.problemOfStep(service, step, reply)) : undefined;
      report('every path executes a request as the Map store does', pending.request.type, problem);
      answerFrom(pending, reply, index, hasCommand);
    };
  }

  /** The checker's own lookups would find flipped bits before the node does. */
  private get mayLookUp(): boolean {
    return this.world.faults.of('bit flipped in a segment') === 0;
  }

  private problemOfFastRead(service: PartitionService, request: FastRequest, reply: KvReply): string | undefined {
    if (!this.mayLookUp) return undefined;
    const { clock, decisions, primary } = service['deps'];
    const nowMs = clock.timeMs();
    if (decisions.recordsNeeded({ type: 'inspect', key: request.key }).length > 0) return 'its key is not local';
    const found = primary.store.lookUp(request.key, nowMs);
    if (found === 'expired') return 'its key has expired, and is not removed (I2)';
    if (found === 'hit' && request.type === 'get' && request.isNoTouch !== true && !knowsUse(primary.store))
      return 'eviction does not learn of it';
    // The workload `commands` compares the replies of lone commands with those of an overlay.
    if (request.type === 'transaction' || decisions.recordsNeeded(request).length > 0) return undefined;
    this.fastReads++;
    const slow = decisions.read({ ...request, isNoTouch: true }, nowMs);
    const problem = differenceOf(unpinned(reply), unpinned(slow), 'reader');
    if (slow.type === 'pinned') slow.value.release();
    return problem;
  }

  private observe<Result>(service: PartitionService, pending: PendingRequest, attempt: () => Result): Result {
    this.step = inspect(() => this.stepOf(service, pending));
    try {
      return attempt();
    } finally {
      // An enclosing step is not checked either, because this one may have changed its keys.
      this.step = undefined;
    }
  }

  private stepOf(service: PartitionService, pending: PendingRequest): Step | undefined {
    const { clock, primary } = service['deps'];
    const parts = modelledPartsOf(pending.request);
    // A write may evict any key, also its own.
    const mayEvict = [...this.world.policies].some((policy) => policy !== 'noeviction');
    if (parts === undefined || mayEvict || !this.mayLookUp || service.hasEnded || !primary.serving) return undefined;
    const timeMs = clock.timeMs();
    const { expiryPause, clockOffsetMs } = primary.store;
    const keys = parts.map(({ key }) => toLatin1(key));
    const before = expiryPause === undefined ? statesOf(service, keys, timeMs) : undefined;
    if (before === undefined) return undefined;
    const { request } = pending;
    const isSets = 'key' in request && isWrite(request) && parts.every(({ type }) => type === 'set');
    const mayGrow = !isSets || costOfWrite(primary.store, request, timeMs).grows;
    return { pending, parts, before, time: { timeMs, clockOffsetMs }, mayGrow };
  }

  private problemOfStep(service: PartitionService, step: Step, reply: KvReply): string | undefined {
    const { pending, parts, before, time, mayGrow } = step;
    const replies = reply.type === 'transaction' ? (reply.replies ?? []) : [unpinned(reply)];
    const after = statesOf(service, before.keys(), time.timeMs);
    // The model has no memory limit.
    const isFull = replies.some((each) => each.type === 'rejected' && each.code === 'STORE_FULL');
    if (after === undefined || (isFull && reply.type === 'transaction')) return undefined;
    const [expectedReplies, expected] = isFull ? [[], before] : stepModel(parts, before, time);
    this.steps++;
    if (!mayGrow && lengthOf(after) > lengthOf(before)) return 'it adds data, but does not count as growth';
    const isBulk = pending.request.type === 'transaction' && pending.request.isBulk === true;
    const areShared =
      isBulk || parts.length > LIMITS.maxBatchedSteps || parts.some(({ type }) => type === 'change-hash');
    // The sets of a bulk set may share one reply.
    for (const [i, each] of replies.length === expectedReplies.length ? replies.entries() : []) {
      const [wanted, key] = [expectedReplies[i]!, toLatin1(parts[i]!.key)];
      const [old, last, stored] = [before, expected, after].map((states) => states.get(key)?.version ?? 0);
      const versions = { old: old!, last: last!, stored: stored!, areShared };
      // Adjacent changes of a collection are one write, and all report its version (hash-runs.ts).
      const isInRun =
        each.type === 'change-hash' && [parts[i - 1], parts[i + 1]].some((part) => part?.type === each.type);
      const problem =
        differenceOf(each, wanted, 'version', 'message') ??
        (isInRun ? undefined : versionProblemOf(each, wanted, versions));
      if (problem !== undefined) return `in reply ${i}, ${problem}`;
    }
    for (const [key, state] of expected) {
      const [old, actual] = [before.get(key)?.version ?? 0, after.get(key) ?? null];
      const problem = differenceOf(actual, state, ...(state?.version === old ? [] : ['version']));
      if (problem !== undefined) return `${key} afterwards: ${problem}`;
      if (actual !== null && state?.version !== old && actual.version <= old) return `${key} has no new version`;
    }
    return undefined;
  }
}

/** Returns whether the key that was last looked up is marked as used, if the policy depends on that. */
function knowsUse({ limiter, partition, entry: { location } }: SegmentStore): boolean {
  return !limiter.policy.endsWith('lru') || partition.table.get(segmentOf(location)).isTouched(offsetOf(location));
}

/** Returns NaN if there is a collection, whose length says little about its memory. */
function lengthOf(states: States): number {
  return [...states.values()].reduce(
    (sum, state) => sum + (state?.of === undefined ? (state?.value.length ?? 0) : NaN),
    0,
  );
}

/** The versions of one key around a request, which are 0 while it is missing. */
interface Versions {
  readonly old: number;
  /** Afterwards, in the model and in the store. */
  readonly last: number;
  readonly stored: number;
  /** Whether several values of the key may have one version, which is so unless a client may have batched them (I98). */
  readonly areShared: boolean;
}

/** The model numbers its versions differently, so only their order is compared. */
function versionProblemOf(reply: KvReply, wanted: KvReply, versions: Versions): string | undefined {
  const { old, last, stored, areShared } = versions;
  if (!('version' in reply && 'version' in wanted)) return undefined;
  const known = new Map([
    [0, 0],
    [old, old],
    [last, stored],
  ]).get(wanted.version);
  const isBetween = reply.version > old && (areShared || stored === 0 || reply.version < stored);
  const isRight = known === undefined ? isBetween : reply.version === known;
  return isRight ? undefined : `version is ${reply.version}, between ${old} and ${stored}`;
}

/** Returns undefined unless each key is missing, or has a value that the model knows and whose records are local. */
function statesOf(service: PartitionService, keys: Iterable<string>, nowMs: number): States | undefined {
  const states = new Map<string, KeyState | null>();
  for (const key of keys) {
    const state = unlessUndecodable(() => stateOf(service, fromLatin1(key), nowMs));
    if (state === undefined) return undefined;
    states.set(key, state);
  }
  return states;
}

function stateOf(service: PartitionService, key: Uint8Array, nowMs: number): KeyState | null | undefined {
  const { decisions, primary } = service['deps'];
  const { store } = primary;
  const fullRead = { type: 'get', key, hash: { type: 'any' } } as const;
  if (decisions.recordsNeeded(fullRead).length > 0 || decisions.refersToLostData(fullRead)) return undefined;
  if (store.lookUp(key, nowMs) !== 'hit') return null;
  const { collection: of, document, hasExpiringFields, valueBytes, version, expiresAtMs } = store.entry;
  if (document !== undefined || hasExpiringFields || valueBytes > MAX_MODELLED_BYTES) return undefined;
  const value = copyBytes(store.entry.value());
  return sorted({ value, ...(of && { of }), version, expiresAtMs: expiresAtMs || Infinity });
}
