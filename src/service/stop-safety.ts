/**
 * Judges whether nodes can save their values before they stop, and describes how their saving ended
 * (docs/operations/persistence.md). Pure.
 */
import { formatBytes } from '../base/amounts.js';
import { DcacheError } from '../base/errors.js';
import { LOST_FILES_HINT } from './reports/status/sentences.js';

/** A week, which is within the range of a timer. */
export const MAX_STOP_WAIT_MS = 7 * 24 * 3_600_000;

/** What a node would have to write if it stopped now, and whether it could. */
export interface SaveCheck {
  readonly nodeId: string;
  /** Nodes with the same value share a file system, and so its free space. */
  readonly disk: string;
  readonly neededBytes: number;
  readonly freeBytes: number;
  /** The reason why the node cannot write at all, or empty if it can. */
  readonly failure: string;
  /** Whether the failure is that the next start would not find the node's files. */
  readonly hasLostFiles?: boolean | undefined;
}

export interface StopRequest {
  /** Empty, except in the call from the coordinating node to the others, where it means that only the receiver stops. */
  readonly clusterId: string;
  /** Whether to skip the check that all nodes can save. */
  readonly force: boolean;
  /** How long the reply waits for the nodes to save. With 0 it is sent once they have accepted. */
  readonly waitMs: number;
}

export interface SaveOutcome {
  readonly nodeId: string;
  /** One of "saved", "failed" and "unknown". */
  readonly state: string;
  /** Empty if the node has saved. */
  readonly reason: string;
}

export interface StopResult {
  /** The nodes that did not accept the request. */
  readonly unreached: readonly string[];
  /** It is empty without a wait. */
  readonly outcomes: readonly SaveOutcome[];
}

/** Returns one sentence for each node or shared disk that cannot take the values. */
export function saveObstacles(checks: readonly SaveCheck[]): readonly string[] {
  const failures = checks.flatMap(({ nodeId, failure }) =>
    failure === '' ? [] : `${nodeId} cannot save (${failure})`,
  );
  const writers = checks.filter(({ neededBytes, failure }) => neededBytes > 0 && failure === '');
  const shortages = [...new Set(writers.map(({ disk }) => disk))].flatMap((disk) => {
    const sharing = writers.filter((check) => check.disk === disk);
    const neededBytes = sharing.reduce((sum, check) => sum + check.neededBytes, 0);
    const freeBytes = Math.min(...sharing.map((check) => check.freeBytes));
    if (neededBytes <= freeBytes) return [];
    const [need, their, shared] = sharing.length === 1 ? ['needs', 'its', ''] : ['need', 'their', 'shared '];
    return (
      `${sharing.map(({ nodeId }) => nodeId).join(', ')} ${need} ${formatBytes(neededBytes)} for ${their} values, and ` +
      `${their} ${shared}disk has ${formatBytes(freeBytes)} free`
    );
  });
  return [...failures, ...shortages];
}

/** Throws DISK_FULL or DATA_CORRUPT unless all of these nodes can save. */
export function requireSavable(checks: readonly SaveCheck[]): void {
  const obstacles = saveObstacles(checks);
  if (obstacles.length === 0) return;
  const what = `no node was stopped, because values could be lost: ${obstacles.join('; ')}`;
  const force = 'accept the loss: dcache cluster stop --force';
  if (checks.some(({ hasLostFiles }) => hasLostFiles === true))
    throw new DcacheError('DATA_CORRUPT', `${what}. First ${LOST_FILES_HINT}\nOr ${force}`);
  throw new DcacheError('DISK_FULL', `${what}. Free disk space or delete keys, or ${force}`);
}

/** Returns the error for a stop in which some node is not known to have saved. A definite failure comes first. */
export function unsavedError(outcomes: readonly SaveOutcome[]): DcacheError | undefined {
  const unsaved = outcomes.filter(({ state }) => state !== 'saved');
  if (unsaved.length === 0) return undefined;
  const lines = unsaved.map(({ nodeId, reason }) => `\n  ${nodeId}: ${reason}`).join('');
  return unsaved.some(({ state }) => state === 'failed')
    ? new DcacheError('DISK_FULL', `not every node has saved its values:${lines}`)
    : new DcacheError('OUTCOME_UNKNOWN', `it is unknown whether every node has saved its values:${lines}`);
}
