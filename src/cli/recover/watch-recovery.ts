/** Polls a cluster for `cluster recover` until all watched nodes are in sync or the timeout expires. */
import { DcacheError } from '../../base/errors.js';
import { pause } from '../../platform/system/pause.js';
import type { ClusterReport } from '../../service/reports/cluster-report.js';
import type { RecoveryEvent } from '../../service/reports/status/recovery-events.js';
import { RecoveryWatch } from './recovery-watch.js';

const POLL_MS = 250;

export interface WatchDeps {
  /** Fetches a report. Rejects with a DcacheError; retryable errors are retried. */
  readonly fetchReport: () => Promise<ClusterReport>;
  readonly onEvent: (event: RecoveryEvent) => void;
  /** The nodes to watch, or empty for all. */
  readonly asked: readonly string[];
  /** How long to watch. 0 polls once. */
  readonly waitMs: number;
  /** Ends the watch with the state seen so far. */
  readonly signal: AbortSignal;
}

/** Resolves with the final state. Rejects if no node ever responded, and with INVALID_ARGUMENT for an unknown node. */
export async function watchRecovery(deps: WatchDeps): Promise<RecoveryWatch> {
  const { onEvent, waitMs, signal } = deps;
  const watch = new RecoveryWatch(deps.asked);
  const startedAtMs = performance.now();
  for (;;) {
    const report = await poll(deps, watch);
    const nowMs = performance.now();
    for (const event of watch.observe(report, nowMs)) onEvent(event);
    if (watch.isOver(nowMs) || signal.aborted || nowMs - startedAtMs >= waitMs) return watch;
    await pause(POLL_MS, signal);
  }
}

/** Fetches a report, or returns undefined if a cluster that responded earlier no longer does. */
async function poll({ fetchReport }: WatchDeps, watch: RecoveryWatch): Promise<ClusterReport | undefined> {
  try {
    return await fetchReport();
  } catch (error) {
    if (watch.hasSeen && error instanceof DcacheError && error.retryable) return undefined;
    throw error;
  }
}
