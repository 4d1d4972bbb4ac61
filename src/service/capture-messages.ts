/** Defines the messages between the collector of a backup and the nodes (docs/internals/backup.md). */
import { DcacheError } from '../base/errors.js';
import type { NumberedDictionary } from '../core/compression/value-compressor.js';
import type { PartitionCut } from '../core/store/snapshot/spooled-partition.js';

/** The steps in their order. `read` repeats, and `release` may come at any time. */
export const CAPTURE_STEPS = ['open', 'gate', 'settle', 'cut', 'resume', 'read', 'release'] as const;
export type CaptureStep = (typeof CAPTURE_STEPS)[number];

export interface CaptureRequest {
  /** Every attempt of a collector has a new id. */
  readonly id: string;
  readonly step: CaptureStep;
  /** How long writes may be paused. */
  readonly pauseMs: number;
  /** Always set, because nodes of release 0.11.0 otherwise decompress the records. */
  readonly readsZstandard: boolean;
  /** Whether `resume` waits until the captured writes are durable (I32 a). */
  readonly awaitsDisks: boolean;
}

export interface NodeCut {
  readonly partitions: PartitionCut[];
  /** Whether no partition has changed between its cut and `resume`. */
  readonly wasStill: boolean;
  readonly dictionaries: NumberedDictionary[];
  /** The encoded registry, which holds the function libraries. */
  readonly registry: Uint8Array;
  readonly numbering: CutNumbering | undefined;
}

/** The partitions of a cluster that has been reshaped, which may have changed since the collector's plan (I76 c). */
export interface CutNumbering {
  /** See `ReshapeHistory`. */
  readonly version: number;
  readonly partitions: number;
}

export interface CaptureReply {
  /** The result of `resume`. */
  readonly cut: NodeCut | undefined;
  /** The result of `read`, which is empty at the end. It is borrowed until the next step. */
  readonly segments: Uint8Array;
  /** How many bytes before `segments` in their buffer a transport may overwrite, to add a header without a copy. */
  readonly headroomBytes?: number;
}

export function interrupted(reason: string): DcacheError {
  return new DcacheError('WRONG_NODE', reason);
}
