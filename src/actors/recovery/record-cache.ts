/**
 * Accounts for the decoded records of one group, and keeps the recent ones for a second or two. That serves hot keys,
 * the upper pages of collections, and the later phases of a transaction without another round trip.
 */
import { THRESHOLDS } from '../../base/thresholds.js';
import type { NodeMemory } from '../../core/replication/memory/node-memory.js';
import type { DecodedRecord } from '../../core/store/segments/decoded-record.js';

const GENERATION_MS = 1_000;
/** Under a small memory limit, a generation has this share of the node's slack. */
const SLACK_SHARE = 1 / 64;

export class RecordCache {
  private readonly memory: NodeMemory;
  private young: DecodedRecord[] = [];
  private old: DecodedRecord[] = [];
  private youngBytes = 0;
  private rotatedAtMs = 0;

  constructor(memory: NodeMemory) {
    this.memory = memory;
  }

  retain(record: DecodedRecord): void {
    if (record.retain()) this.memory.addBuffer(record.heldBytes);
  }

  release(record: DecodedRecord): void {
    if (record.release()) this.memory.addBuffer(-record.heldBytes);
  }

  add(record: DecodedRecord): void {
    const { isLimited, slackBytes } = this.memory;
    const maxBytes = isLimited
      ? Math.min(THRESHOLDS.recordCacheBytes, slackBytes * SLACK_SHARE)
      : THRESHOLDS.recordCacheBytes;
    if (record.heldBytes > maxBytes / 4) return;
    if (this.youngBytes + record.heldBytes > maxBytes) this.rotate();
    this.retain(record);
    this.young.push(record);
    this.youngBytes += record.heldBytes;
  }

  onTime(nowMs: number): void {
    if (nowMs - this.rotatedAtMs < GENERATION_MS) return;
    this.rotatedAtMs = nowMs;
    this.rotate();
  }

  clear(): void {
    this.rotate();
    this.rotate();
  }

  private rotate(): void {
    for (const record of this.old) this.release(record);
    this.old = this.young;
    this.young = [];
    this.youngBytes = 0;
  }
}
