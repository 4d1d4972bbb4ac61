/** Draws the configuration of a node in either mode, and the parameters of its disk. */
import type { FlowLimits } from '../../../src/actors/control/control-options.js';
import type { SnapshotPolicy } from '../../../src/actors/control/snapshots/snapshot-store.js';
import { minMemoryLimitBytes } from '../../../src/core/replication/memory/memory-reserve.js';
import { MIN_MAX_MEMORY_BYTES } from '../../../src/node/config/config.js';
import type { Draw } from './draw.js';
import type { DiskParameters, Parameters } from './parameters.js';

/** Narrow windows as often as those of a real node, so that messages are cut and senders wait. */
export function drawFlow(draw: Draw): FlowLimits {
  const maxAppendBytes = draw.one('append size', 60, 400, 1_000_000);
  return {
    maxAppendBytes,
    maxInflightAppends: draw.one('appends under way', 1, 3, 256),
    maxInflightBytes: maxAppendBytes * draw.one('bytes under way', 1, 16),
    // As on a real node, the in-flight pieces of a large value (SIM_PIECES) leave capacity for small writes.
    maxUncommittedBytes: draw.one('uncommitted bytes', 8_000, 100_000_000),
    maxCommittedBytesPerReady: draw.one('committed bytes at once', 100, 4_000_000),
  };
}

export function drawSnapshots(draw: Draw): SnapshotPolicy {
  return {
    minLogBytes: draw.one('log before a snapshot', 300, 1_000, 4_000, 1_000_000),
    keptEntries: draw.one('entries kept', 0, 0, 3, 30),
  };
}

export function drawDisk(draw: Draw): DiskParameters {
  return {
    minWriteMs: draw.one('fastest write', 0.05, 0.5),
    maxWriteMs: draw.one('slowest write', 0.5, 2, 15),
    maxFileStepMs: draw.one('file step', 0.2, 20, 100),
  };
}

/** The delay between the threads of a process. */
export function drawHopMs(draw: Draw): number {
  return draw.one('hop', 0.02, 0.2, 2);
}

/** Returns the lowest memory limit that the nodes of a new cluster accept. */
export function minLimitOf({ ecc }: Parameters): number {
  return ecc === undefined ? MIN_MAX_MEMORY_BYTES : minMemoryLimitBytes({ ...ecc.code, layout: ecc.layout });
}
