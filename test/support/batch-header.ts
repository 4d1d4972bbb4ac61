import type { BatchHeader } from '../../src/actors/raft-mode/write-path.js';

/** The header of a batch that carries only the time. */
export function headerAt(timeMs: number): BatchHeader {
  return { timeMs, memoryRules: undefined, readMarks: [] };
}
