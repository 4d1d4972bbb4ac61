/** Follows a reshape through status reports until it ends. Any node may restart meanwhile, or all of them. */
import { DcacheError, type ErrorCode } from '../../base/errors.js';
import type { ShapeReport } from '../../core/cluster/map/map-report.js';
import type { ClusterReport } from '../../service/reports/cluster-report.js';
import { reshapePause, reshapePercent } from '../../service/reports/status/reshape-status.js';

const TRANSIENT_CODES: readonly ErrorCode[] = ['UNREACHABLE', 'DEADLINE_EXCEEDED', 'NO_LEADER', 'SHUTTING_DOWN'];
/** A pause is shown once this many reports in a row have it, because short ones are part of every migration. */
const REPORTS_PER_PAUSE = 4;

export interface ReshapeProgress {
  readonly percent: number;
  readonly finishedSlots: number;
  /** Why the reshape is not advancing, or null if it is. */
  readonly paused: string | null;
}

export interface FollowDeps {
  readonly fetchReport: () => Promise<ClusterReport>;
  /** Called whenever the progress changes. */
  readonly onProgress: (progress: ReshapeProgress) => void;
  /** Waits between two reports. */
  readonly pause: () => Promise<void>;
}

/**
 * Resolves with the shape that the cluster ends in, which is the earlier one if the reshape was cancelled.
 * @param mapIndex The Raft index of a map that has the reshape. Older maps say nothing about its end.
 */
export async function followReshape(mapIndex: number, deps: FollowDeps): Promise<ShapeReport> {
  let shown: ReshapeProgress | undefined;
  let [newestIndex, pausedReports] = [mapIndex, 0];
  for (; ; await deps.pause()) {
    const report = await deps.fetchReport().catch(unlessTransient);
    const map = report?.map !== undefined && report.map.mapIndex >= newestIndex ? report.map : undefined;
    if (map !== undefined && map.reshape === undefined && map.groups.length > 0)
      return { k: map.k, m: map.m, groups: map.groups.length };
    newestIndex = map?.mapIndex ?? newestIndex;
    const pause = report === undefined || map === undefined ? 'the cluster is not responding' : reshapePause(report);
    pausedReports = pause === undefined ? 0 : pausedReports + 1;
    const progress = {
      percent: map?.reshape === undefined ? (shown?.percent ?? 0) : reshapePercent(map.reshape),
      finishedSlots: map?.reshape?.finishedSlots ?? shown?.finishedSlots ?? 0,
      paused: pausedReports >= REPORTS_PER_PAUSE ? (pause ?? null) : null,
    };
    if (progress.finishedSlots !== shown?.finishedSlots || progress.paused !== shown.paused) deps.onProgress(progress);
    shown = progress;
  }
}

export function isTransient(error: unknown): boolean {
  return error instanceof DcacheError && TRANSIENT_CODES.includes(error.code);
}

function unlessTransient(error: unknown): undefined {
  if (!isTransient(error)) throw error;
  return undefined;
}
