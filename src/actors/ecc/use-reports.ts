/**
 * Tells the other members of a group how the keys of this node's partitions are used, which only a primary knows
 * (docs/internals/eviction.md, I100 c). The reports are not logged, so they outdate no copy of a node that has left.
 */
import type { NodeId } from '../../base/ids.js';
import type { UseReport } from '../../core/replication/messages.js';
import { type SegmentUse, useBytes, useOf } from '../../core/store/reclaim/segment-use.js';
import type { SegmentTable } from '../../core/store/segments/segment-table.js';

/** The size of one report, and the most that one step sends to a member. */
const REPORT_BYTES = 128 * 1024;
/** A segment counts for at least this much, because its recipient has to sort it into the eviction order. */
const MIN_SEGMENT_BYTES = 128;
/** The rate for each member. The counts take at most 1/128 of the data, so it covers 2 GiB per second. */
const BYTES_PER_MS = 16 * 1024;

export interface UseReportsDeps {
  readonly group: number;
  /** Returns the partition's table, if this node serves it and its members take reports. */
  tableOf(position: number): SegmentTable | undefined;
  send(to: NodeId, report: UseReport): void;
}

interface Pass {
  readonly recipients: readonly NodeId[];
  readonly withCounts: boolean;
  nextNumber: number;
}

export class UseReports {
  private readonly deps: UseReportsDeps;
  /** The unfinished passes over the segments, by position. */
  private readonly passes = new Map<number, Pass>();
  private nextStepMs = -Infinity;

  constructor(deps: UseReportsDeps) {
    this.deps = deps;
  }

  get isSending(): boolean {
    return this.passes.size > 0;
  }

  /** Replaces the partition's pass. Without counts, it reports only the ages of the segments. */
  begin(position: number, recipients: readonly NodeId[], withCounts: boolean): void {
    if (recipients.length > 0 && this.deps.tableOf(position) !== undefined)
      this.passes.set(position, { recipients, withCounts, nextNumber: 1 });
  }

  /**
   * Reports the segments that eviction has kept in place. A member would otherwise take them for the coldest of all, and
   * ask the primary to evict whenever its own memory is short.
   */
  sendChangedAges(position: number, recipientsOf: (position: number) => readonly NodeId[]): void {
    const table = this.deps.tableOf(position);
    if (table === undefined || table.unreportedAges.size === 0) return;
    const segments: SegmentUse[] = [];
    for (const number of table.unreportedAges) {
      if (segments.length * MIN_SEGMENT_BYTES >= REPORT_BYTES) break;
      table.unreportedAges.delete(number);
      const segment = table.maybe(number);
      if (segment !== undefined) segments.push(useOf(table, segment, false));
    }
    this.send(position, recipientsOf(position), segments);
  }

  /** Call it every few milliseconds while `isSending`. */
  step(nowMs: number): void {
    if (nowMs < this.nextStepMs) return;
    let bytes = 0;
    for (const [position, pass] of this.passes) {
      const table = this.deps.tableOf(position);
      const segments: SegmentUse[] = [];
      while (table !== undefined && pass.nextNumber < table.limit && bytes < REPORT_BYTES) {
        const segment = table.maybe(pass.nextNumber++);
        if (segment === undefined) continue;
        const use = useOf(table, segment, pass.withCounts);
        // The link encodes the report later, and reads keep changing the segment's own bits.
        segments.push({ ...use, touched: use.touched.slice() });
        bytes += Math.max(MIN_SEGMENT_BYTES, useBytes([use]));
      }
      this.send(position, pass.recipients, segments);
      if (pass.nextNumber >= (table?.limit ?? 0)) this.passes.delete(position);
    }
    this.nextStepMs = nowMs + bytes / BYTES_PER_MS;
  }

  private send(position: number, recipients: readonly NodeId[], segments: readonly SegmentUse[]): void {
    const report: UseReport = { type: 'use-report', group: this.deps.group, position, segments };
    if (segments.length > 0) for (const recipient of recipients) this.deps.send(recipient, report);
  }
}
