/**
 * This module empties segments into the holes of others (docs/internals/holes.md). It chooses the targets, lets the planner
 * fill them, and issues the commands. Only a data holder in ecc mode uses it.
 */
import { THRESHOLDS } from '../../../base/thresholds.js';
import { tracksReads } from '../reclaim/eviction-policy.js';
import type { PartialDeletes } from '../reclaim/expirer.js';
import type { KeyUse } from '../reclaim/key-use.js';
import { MAX_SURVIVOR_SHARE, SHORT_LIFETIME_SHARE, type SurvivorsDeps } from '../reclaim/survivors.js';
import { locationAt } from '../segments/layout.js';
import type { LocationCommands } from '../segments/location-commands.js';
import { dueMsOf } from '../segments/partition-store.js';
import { RecordView } from '../segments/record.js';
import type { Segment } from '../segments/segment.js';
import { computeDelta } from './delta.js';
import { type Extent, type Placed, PlugPlanner } from './plan-plugs.js';

/** A merge starts once a segment has this share of usable dead bytes. With more, there are fewer targets per byte. */
const MERGED_SHARE = { ample: 1 / 5, scarce: 1 / 8 } as const;
/** A target has at least half the dead share of the victim or of the best target, within these bounds. */
const TARGET_SHARE = { min: 1 / 32, max: 1 / 8 } as const;
/** A target that would take less than this share of its length is not worth the passes over it. */
const MIN_PLUGGED_SHARE = 1 / 64;
/** The search ends after this many such targets. */
const MAX_MISSES = 4;
/** The length of the targets of one step, in units of the largest segment. */
const MAX_TARGETS = 16;
const CHECKS_PER_SEGMENT = 16;
/** Moving this share of the open segment is cheaper than sending its dead bytes later. */
const MAX_MOVED_SHARE = 1 / 4;

export interface PluggerDeps extends SurvivorsDeps {
  readonly commands: LocationCommands;
  readonly use: KeyUse;
  readonly partialDeletes: Pick<PartialDeletes, 'isInProgress'>;
}

interface SourceRecord extends Extent {
  readonly tag: number;
  readonly dueMs: number;
}

interface Plan {
  readonly targets: ReadonlyMap<Segment, readonly Placed<SourceRecord>[]>;
  readonly planner: PlugPlanner<SourceRecord>;
}

export class Plugger {
  /** The size of all records that have been plugged. Read-only for other classes. */
  pluggedBytes = 0;
  private readonly deps: PluggerDeps;
  private readonly view = new RecordView();
  /** An estimate of the dead bytes in holes that are too small, by segment. */
  private readonly unusableBytes = new WeakMap<Segment, number>();
  /** The sources that have had their plan, or need none. */
  private readonly planned = new WeakSet<Segment>();
  /** The open segments whose records have turned out to expire at different times. */
  private readonly sampled = new WeakSet<Segment>();

  constructor(deps: PluggerDeps) {
    this.deps = deps;
  }

  /** Plugs the records of a verified segment that is being cleaned, as far as there are holes. Returns their size. */
  plugVictim(victim: Segment): number {
    const { liveBytes } = victim;
    if (!this.mayPlug || liveBytes === 0 || this.planned.has(victim)) return 0;
    const first = this.bestTarget(victim, targetShareBeside(victim));
    const plan = first && this.plan(victim, first, targetShareBeside(victim));
    if (plan !== undefined) this.execute(victim, plan);
    return liveBytes - victim.liveBytes;
  }

  /** Merges the open segment for writes if that is due. Returns after how many written bytes to call it again. */
  maybeMerge(): number {
    const { store, limiter, placement } = this.deps;
    const head = store.table.maybe(placement.headOf('write'));
    const checkBytes = (head?.sizeBytes ?? store.table.nextSegmentBytes) / CHECKS_PER_SEGMENT;
    if (head === undefined || head.length < THRESHOLDS.ripeShare * head.sizeBytes || this.planned.has(head))
      return checkBytes;
    if (this.mayPlug && !tracksReads(limiter.policy) && limiter.mayClean && !this.diesWhole(head)) this.merge(head);
    return checkBytes;
  }

  private merge(head: Segment): void {
    const { limiter, placement } = this.deps;
    const maxMovedBytes = MAX_MOVED_SHARE * head.length;
    const share = MERGED_SHARE[limiter.isAmple || limiter.hasRoomForDead ? 'ample' : 'scarce'];
    const first = this.bestTarget(head, share);
    if (first === undefined && head.liveBytes > maxMovedBytes) return;
    const plan = this.plan(head, first, first === undefined ? Infinity : targetShareBeside(first));
    if (plan === undefined || plan.planner.waitingBytes > Math.max(maxMovedBytes, head.liveBytes / 2)) return;
    placement.retire('write', () => {
      this.execute(head, plan);
      for (const { offset } of plan.planner.waiting) {
        head.read(offset, this.view);
        if (!this.deps.move(head, offset, this.view)) return;
      }
    });
  }

  /** A partial delete would lose track of its head if that segment were replaced. */
  private get mayPlug(): boolean {
    return this.deps.limiter.mayPlug && !this.deps.partialDeletes.isInProgress;
  }

  /** Changes nothing in the store, except that it drops corrupt targets. Returns undefined if the source is unsuitable. */
  private plan(source: Segment, first: Segment | undefined, minShare: number): Plan | undefined {
    const { store } = this.deps;
    this.planned.add(source);
    const records = this.liveRecordsOf(source);
    if (records === undefined) return undefined;
    const planner = new PlugPlanner(records);
    const targets = new Map<Segment, readonly Placed<SourceRecord>[]>();
    const visited = new Set<Segment>();
    let [budgetBytes, misses] = [MAX_TARGETS * store.table.layout.largestBytes, 0];
    for (let target = first; target !== undefined; target = this.bestTarget(source, minShare, visited)) {
      if (store.predecessors.size + targets.size >= THRESHOLDS.maxPredecessors) break;
      const minBytes = MIN_PLUGGED_SHARE * target.length;
      if (planner.waitingBytes < minBytes) break;
      visited.add(target);
      const placed = store.isIntact(target) ? planner.fill(this.holesOf(target), minBytes) : [];
      if (placed.length > 0) targets.set(target, placed);
      else this.unusableBytes.set(target, (this.unusableBytesOf(target) + target.length - target.liveBytes) / 2);
      budgetBytes -= target.length;
      if (budgetBytes <= 0 || (placed.length === 0 && ++misses === MAX_MISSES)) break;
    }
    return { targets, planner };
  }

  private execute(source: Segment, { targets }: Plan): void {
    const { store, commands, use } = this.deps;
    const { liveBytes } = source;
    for (const [target, placed] of targets) {
      const credits = use.isTracked
        ? placed.map(({ record }) => use.creditOf(locationAt(source.number, record.offset)))
        : [];
      commands.plug({
        source: source.number,
        target: target.number,
        dueMs: placed.reduce((soonest, { record }) => Math.min(soonest, record.dueMs), Infinity),
        records: placed.map(({ record: { offset, sizeBytes, tag }, to, restBytes }) => ({
          to,
          sizeBytes,
          hasRest: restBytes > 0,
          from: offset,
          tag,
        })),
        words: computeDelta(source.words, target.words, placed),
      });
      for (const [i, credit] of credits.entries()) use.setCredit(locationAt(target.number, placed[i]!.to), credit);
      // Some of the remaining holes will join new ones.
      const successor = store.table.get(target.number);
      this.unusableBytes.set(successor, (successor.length - successor.liveBytes) / 2);
    }
    this.pluggedBytes += liveBytes - source.liveBytes;
  }

  /** Returns the segment with the most dead bytes that may be a target, if more than `minShare` of it is usable. */
  private bestTarget(source: Segment, minShare: number, visited?: ReadonlySet<Segment>): Segment | undefined {
    const { store, limiter, placement } = this.deps;
    // Survivors would keep the stripes of new writes alive.
    const hasSurvivors =
      placement.reservedCount > 0 &&
      source.state === 'sealed' &&
      (source.isProtected || source.deadShare > 1 - MAX_SURVIVOR_SHARE);
    const needsProtected = hasSurvivors || (tracksReads(limiter.policy) && source.isProtected);
    if (store.predecessors.size >= THRESHOLDS.maxPredecessors) return undefined;
    const nowMs = this.deps.nowMs();
    const soonMs = this.soonMsBeside(source.latestExpiryMs);
    return store.table.sparsest.best(minShare, (segment) => {
      const { number, length, liveBytes } = segment;
      if (segment === source || visited?.has(segment) === true) return false;
      // It dies with its stripe (I147). The estimate is long past if a large value's TTL has been renewed.
      if (Math.abs(segment.latestExpiryMs - nowMs) < soonMs) return false;
      if (!segment.isCleanable || (needsProtected && !segment.isProtected)) return false;
      // I156 a to c.
      if (store.predecessors.get(number) !== undefined) return false;
      if (liveBytes === 0) return false;
      if (segment.isBorrowed) return false;
      return length - liveBytes - this.unusableBytesOf(segment) > minShare * length;
    });
  }

  /** Returns the time that is short beside the lifetime that ends then, or 0 if that has no end. */
  private soonMsBeside(expiresAtMs: number): number {
    return expiresAtMs === Infinity ? 0 : SHORT_LIFETIME_SHARE * (expiresAtMs - this.deps.nowMs());
  }

  /** Returns whether nearly all records of a segment will probably expire together, so that it never has holes for long. */
  private diesWhole(segment: Segment): boolean {
    if (!this.deps.mostlyExpires()) return false;
    const areClose = (firstMs: number, lastMs: number): boolean => lastMs - firstMs < this.soonMsBeside(lastMs);
    if (areClose(segment.soonestExpiryMs, segment.latestExpiryMs)) return true;
    if (!this.deps.limiter.mayDiscard || this.sampled.has(segment)) return false;
    const times = Float64Array.from(this.liveRecordsOf(segment) ?? [], ({ dueMs }) => dueMs).sort();
    const outliers = Math.floor(MAX_SURVIVOR_SHARE * times.length);
    const isDying = times.length > 0 && areClose(times[outliers]!, times.at(-1 - outliers)!);
    (isDying ? this.planned : this.sampled).add(segment);
    return isDying;
  }

  private unusableBytesOf(segment: Segment): number {
    return this.unusableBytes.get(segment) ?? 0;
  }

  /** Returns undefined if there are too many, or if they are not what the index has, because a bit has flipped. */
  private liveRecordsOf(source: Segment): readonly SourceRecord[] | undefined {
    const { store } = this.deps;
    const { view } = this;
    if (source.liveRecordCount > THRESHOLDS.pluggedRecords || (source.state === 'sealed' && !store.isIntact(source)))
      return undefined;
    const records: SourceRecord[] = [];
    let liveBytes = 0;
    for (let offset = 0; offset < source.length; offset += view.sizeBytes) {
      source.read(offset, view);
      if (!view.endsWithin(source.length)) return undefined;
      if (!source.isLive(offset)) continue;
      const tag = store.tagOf(view);
      if (!store.index.has(tag, locationAt(source.number, offset))) return undefined;
      records.push({ offset, sizeBytes: view.sizeBytes, tag, dueMs: dueMsOf(view) });
      liveBytes += view.sizeBytes;
    }
    return liveBytes === source.liveBytes ? records : undefined;
  }

  /** Returns no hole if the records do not add up, because a bit had flipped before the segment was sealed. */
  private holesOf(target: Segment): readonly Extent[] {
    const { view } = this;
    const holes: Extent[] = [];
    let [start, liveBytes] = [0, 0];
    for (let offset = 0; offset < target.length; offset += view.sizeBytes) {
      view.read(target.bytes, offset);
      if (!view.endsWithin(target.length)) return [];
      if (!target.isLive(offset)) continue;
      if (offset > start) holes.push({ offset: start, sizeBytes: offset - start });
      start = offset + view.sizeBytes;
      liveBytes += view.sizeBytes;
    }
    if (target.length > start) holes.push({ offset: start, sizeBytes: target.length - start });
    return liveBytes === target.liveBytes ? holes : [];
  }
}

function targetShareBeside({ deadShare }: Segment): number {
  return Math.min(TARGET_SHARE.max, Math.max(TARGET_SHARE.min, deadShare / 2));
}
