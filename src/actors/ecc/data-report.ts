/**
 * Reports the state of a shard store: its part of the heartbeats (cluster/leases/heartbeat.ts), which goes to the
 * control thread, and its status and readiness for operators.
 */
import type { NodeId } from '../../base/ids.js';
import { sameRequests, type DataReport } from '../../core/cluster/leases/heartbeat.js';
import { sameMember } from '../../core/cluster/map/cluster-map.js';
import { mostPlaces } from '../../core/replication/memory/memory-reserve.js';
import { STANDARD_LAYOUT } from '../../core/store/segments/layout.js';
import type { EccReport } from '../data/data-plane.js';
import { LoadMeter } from './load-meter.js';
import { freeBytesOf, underLimit } from './memory-stats.js';
import type { StoreParts } from './open-groups.js';
import type { ShardStoreDeps } from './ports.js';

/**
 * The report interval when only statistics have changed. Anything that a map change may wait for is reported
 * immediately.
 */
const REPORT_MS = 40;
/** The minimum interval at which an unchanged report wakes the control thread. */
const UNCHANGED_REPORT_MS = 500;

export class Reporter {
  readonly meter: LoadMeter;
  /** Whether the node has stopped accepting requests. */
  isHalting = false;
  private readonly deps: ShardStoreDeps;
  private readonly store: StoreParts;
  /** The number of shard positions that this node has memory for, used until groups exist. */
  private readonly initialMaxPositions: number;
  private published: DataReport | undefined;
  private reportedAtMs = -Infinity;

  constructor(deps: ShardStoreDeps, store: StoreParts) {
    const { code, memoryRules, layout = STANDARD_LAYOUT } = deps;
    this.deps = deps;
    this.store = store;
    this.meter = new LoadMeter(deps.cpuTimeMs);
    this.initialMaxPositions = mostPlaces(memoryRules.maxBytes, { ...code, layout });
  }

  /** The reason why this node is not ready, if any. A holder that is not in sync provides no redundancy yet. */
  get notReady(): string | undefined {
    const { self } = this.deps;
    const { nodeId } = self;
    const held = this.store.map.groups.filter(({ holders }) => holders.includes(nodeId));
    const inSync = held.filter((group) => group.inSync.some((member) => sameMember(member, self))).length;
    const { isHung, failure, adopting = [] } = this.store.checkpoints ?? {};
    if (isHung === true) return `the disk of ${nodeId} hangs: ${failure}`;
    if (this.store.notServing !== undefined) return this.store.notServing;
    if (adopting.length > 0) return `the journal of ${nodeId} does not cover ${adopting.length} of its groups yet`;
    if (inSync === held.length) return undefined;
    return `${nodeId} is in sync in ${inSync} of ${held.length} groups: if others stopped now, values could be lost`;
  }

  get status(): EccReport {
    const { map, appliedIndex: mapIndex, groups, lease, unavailableGroups, resyncWatch } = this.store;
    const { incarnation } = this.deps.self;
    const { primaryCount = 0, transfers = [], candidateBytes = 0, damaged = [] } = groups ?? {};
    const lost = new Set([...unavailableGroups.lostGroups, ...damaged.map(({ group }) => group)]);
    const lostGroups = [...lost].sort((a, b) => a - b);
    const memory = underLimit(this.store.memory, this.deps.memoryRules.maxBytes);
    const resyncPauseMs = resyncWatch.backoff.leftMs(this.deps.scheduler.nowMs());
    const sums = {
      primaryCount,
      candidateBytes,
      resyncPauseMs,
      maxPositions: this.maxPositions,
      ...this.room,
      ...this.parityDisk,
    };
    const migration = groups?.migrations.report?.state;
    return { map, mapIndex, incarnation, leaseLeftMs: lease.leftMs, lostGroups, transfers, memory, migration, ...sums };
  }

  maybeSend(): void {
    if (this.store.checkpoints?.isRecorded === false) return;
    const nowMs = this.deps.scheduler.nowMs();
    const report = this.collect(nowMs);
    const { published } = this;
    const isUrgent =
      published === undefined || published.mapIndex !== report.mapIndex || !sameRequests(published, report);
    if (!isUrgent && nowMs - this.reportedAtMs < (sameNumbers(published, report) ? UNCHANGED_REPORT_MS : REPORT_MS))
      return;
    this.published = report;
    this.reportedAtMs = nowMs;
    this.deps.report(report);
  }

  private collect(nowMs: number): DataReport {
    const { groups, memory, checkpoints, leaving, restoredImages, resyncWatch, peers, compression } = this.store;
    const { maxBytes } = this.deps.memoryRules;
    const capacity = { mostPlaces: this.maxPositions, freeBytes: freeBytesOf(memory, maxBytes) };
    resyncWatch.check([...(groups?.replicas() ?? [])], memory, nowMs);
    const migration = groups?.migrations.report;
    const offeredDictionary = restoredImages.dictionaryMissingFrom(compression.logged);
    const parts = [...(groups?.groups.values() ?? [])].map((group) => group.report(nowMs));
    const ages = new Map<NodeId, number>();
    for (const { nodeId, ageMs } of parts.flatMap(({ unacknowledged }) => unacknowledged)) {
      ages.set(nodeId, Math.max(ages.get(nodeId) ?? 0, ageMs));
    }
    return {
      mapIndex: this.store.appliedIndex,
      packedFrom: groups?.oldestDictionary ?? 0,
      ...capacity,
      ...(maxBytes !== Infinity && { limitBytes: maxBytes }),
      ...this.room,
      ...this.parityDisk,
      loads: this.meter.loads,
      refillPaused: resyncWatch.backoff.isPaused(nowMs),
      damaged: groups?.damaged ?? [],
      disconnected: peers.disconnected(this.store.currentView),
      ...(migration && { migration }),
      ...(offeredDictionary && { offeredDictionary }),
      leaving: leaving.isLeaving || checkpoints?.mustLeave === true,
      keepsCopy: (leaving.isLeaving || this.isHalting) && (this.deps.disk?.persist() ?? 'off') !== 'off',
      adopting: checkpoints?.adopting ?? [],
      halting: this.isHalting,
      resumes: restoredImages.incarnations,
      commitsWaiting: parts.flatMap(({ commitsWaiting }) => commitsWaiting),
      retained: parts.flatMap(({ retained }) => retained),
      letGo: parts.flatMap(({ letGo }) => letGo),
      declarations: parts.flatMap(({ declarations }) => declarations),
      brokenJoins: parts.flatMap(({ brokenJoins }) => brokenJoins),
      lastIndexes: parts.flatMap(({ lastIndexes }) => lastIndexes),
      unacknowledged: [...ages].map(([nodeId, ageMs]) => ({ nodeId, ageMs })),
    };
  }

  private get room(): { readonly roomBytes?: number } {
    const { memory, groups } = this.store;
    if (memory?.isLimited !== true) return {};
    // An acting primary needs a grant's memory again once its group has healed.
    const grantBytes = (groups?.actingCount ?? 0) * memory.defaultGrantBytes;
    return { roomBytes: Math.max(0, Math.floor(memory.growthBytes + memory.deferredBytes - grantBytes)) };
  }

  private get parityDisk(): Pick<DataReport, 'parityDisk'> {
    const { checkpoints, restoredImages } = this.store;
    if (checkpoints?.parityPlace !== 'disk') return {};
    const { layout = STANDARD_LAYOUT } = this.deps;
    const { rules, allowedBytes } = restoredImages.shards;
    let smallShardBytes = 0;
    for (let number = 1; layout.sizeBytes(number) < Math.min(rules.minShardBytes, layout.largestBytes); number++)
      smallShardBytes += layout.sizeBytes(number);
    const maxBytes = Math.floor(Math.min(allowedBytes, Number.MAX_SAFE_INTEGER));
    return { parityDisk: { cacheBytes: rules.cacheBytes, smallShardBytes, maxBytes } };
  }

  private get maxPositions(): number {
    const filled = [...(this.store.groups?.replicas() ?? [])].filter(({ isInSync }) => isInSync).length;
    return this.store.memory?.mostPlaces(filled) ?? this.initialMaxPositions;
  }
}

/** Returns whether two reports with the same requests also have the same statistics. */
function sameNumbers(a: DataReport, b: DataReport): boolean {
  const numbers = ({ unacknowledged, disconnected, lastIndexes, freeBytes, mostPlaces }: DataReport): string =>
    JSON.stringify([unacknowledged, disconnected, lastIndexes, freeBytes, mostPlaces]);
  return numbers(a) === numbers(b);
}
