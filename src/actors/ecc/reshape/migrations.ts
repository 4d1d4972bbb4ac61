/** Follows the migration in the map: it runs this node's sources, and reports their progress (docs/internals/reshaping.md). */
import { overlap } from '../../../base/slots.js';
import { MIGRATION_STATES, type MigrationReport, type MigrationState } from '../../../core/cluster/leases/heartbeat.js';
import { type ClusterMap, EMPTY_MAP, type Group, groupOf, kOf, roleIn } from '../../../core/cluster/map/cluster-map.js';
import { type OwnedRange, shareOfSlots } from '../../../core/cluster/map/slot-table.js';
import { sourcesOf, targetOf } from '../../../core/cluster/reshape/reshape.js';
import { PIECE_SIZES } from '../../data/piece-sizes.js';
import type { RebuildProgress } from '../../recovery/background-rebuild.js';
import type { NodeDeps } from '../group-deps.js';
import type { PartitionService } from '../partition/partition-service.js';
import { MigrationSource } from './migration-source.js';

/** All sources together send this many steps of a staged batch per round. */
const STEPS_PER_ROUND = 16;
/** The share of that which one source sends. The largest keeps a batch within one forwarded message. */
const MIN_SOURCE_SHARE = 1 / 16;
const MAX_SOURCE_SHARE = 1 / 4;
/** A round takes at most this share of the memory that a write may use. */
const MEMORY_SHARE = 1 / 64;

export interface MigrationsDeps extends NodeDeps {
  serviceOf(source: OwnedRange): PartitionService | undefined;
  /** See `MigrationSourceDeps`. */
  rebuildAll(source: OwnedRange): RebuildProgress;
  /** Returns whether a backup is reading this node, or is about to. */
  isCapturing(): boolean;
  /** Returns whether the disk lacks a group that the persistence setting promises. */
  hasUnsavedGroups(): boolean;
  onReportDue(): void;
}

export class Migrations {
  private readonly deps: MigrationsDeps;
  private map: ClusterMap = EMPTY_MAP;
  /** An entry is undefined if the partition has no service, so that it cannot be sent. */
  private sources: readonly (MigrationSource | undefined)[] = [];
  private reported: MigrationState | undefined;

  constructor(deps: MigrationsDeps) {
    this.deps = deps;
  }

  get report(): MigrationReport | undefined {
    const migration = this.map.reshape?.migration;
    return migration && { target: migration.target, step: migration.step, state: this.state };
  }

  private get state(): MigrationState {
    const { deps } = this;
    const isFenced = this.map.reshape?.migration?.phase === 'fenced';
    const states = new Set<MigrationState>(this.sources.map((source) => source?.state ?? 'failed'));
    if (deps.hasUnsavedGroups()) states.add('disk');
    if (!isFenced && deps.isCapturing()) states.add('capture');
    if (!isFenced) states.add(deps.coordinatorState.runningBatches > 0 ? 'batch' : 'ready');
    return MIGRATION_STATES.find((state) => states.has(state)) ?? 'fenced';
  }

  /** Ends the migration if the map has. Call it when the groups have the map, before they serve by it. */
  closeEnded(map: ClusterMap): void {
    if (map.reshape?.migration?.target === this.map.reshape?.migration?.target) return;
    for (const source of this.sources) source?.close();
    this.sources = [];
  }

  /** Call it when the services match the map. */
  onMap(map: ClusterMap): void {
    const target = targetOf(map);
    const isNew = target?.id !== this.map.reshape?.migration?.target;
    const migration = map.reshape?.migration;
    if (isNew && target !== undefined)
      this.sources = sourcesOf(map).flatMap((owned) =>
        this.isPrimaryOf(map, owned) ? [this.newSource(map, target, owned)] : [],
      );
    if (migration !== undefined) for (const source of this.sources) source?.onMigration(migration);
    this.map = map;
  }

  tick(): void {
    if (this.map.reshape?.migration === undefined) return;
    for (const source of this.sources) source?.tick();
    this.maybeReport();
  }

  stop(): void {
    for (const source of this.sources) source?.stop();
  }

  private readonly maybeReport = (): void => {
    const { state } = this;
    if (state === this.reported) return;
    this.reported = state;
    this.deps.onReportDue();
  };

  private isPrimaryOf(map: ClusterMap, { group: id, position }: OwnedRange): boolean {
    const group = groupOf(map, id);
    return group !== undefined && roleIn(group, kOf(group), position, this.deps.spec.self) === 'primary';
  }

  private newSource(map: ClusterMap, target: Group, owned: OwnedRange): MigrationSource | undefined {
    const { deps } = this;
    const all = sourcesOf(map);
    const service = deps.serviceOf(owned);
    if (service === undefined) return undefined;
    const parts = Array.from({ length: kOf(target) }, (_, position) => position).flatMap((position) => {
      const range = overlap(owned, shareOfSlots(map, target, position));
      return range === undefined ? [] : { range, name: { group: target.id, position } };
    });
    const { stepBytes, largeValueBytes } = deps.pieceSizes ?? PIECE_SIZES;
    // A node whose positions need more than its limit has no memory for writes, until that is raised.
    const memoryBytes = Math.max(stepBytes, MEMORY_SHARE * deps.spec.memory.largestWriteBytes);
    const totalBytes = Math.min(STEPS_PER_ROUND * stepBytes, memoryBytes);
    return new MigrationSource({
      ranges: parts.map(({ range }) => range),
      targets: parts.map(({ name }) => name),
      source: all.indexOf(owned),
      sources: all.length,
      roundBytes: totalBytes * Math.min(MAX_SOURCE_SHARE, Math.max(MIN_SOURCE_SHARE, 1 / all.length)),
      largeValueBytes,
      bytesPerSecond: deps.recoveryRate / all.length,
      service,
      rebuildAll: () => deps.rebuildAll(owned),
      routes: deps.routes,
      scheduler: deps.scheduler,
      logger: deps.logger,
      metrics: deps.metrics,
      onProgress: this.maybeReport,
      onInternalError: (error) => deps.containment.errors.record(error, 'request', { group: owned.group }),
    });
  }
}
