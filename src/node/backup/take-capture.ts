/** Assembles the collector of a capture, for the command line and for a node that is asked for an RDB file. */
import { setTimeout as sleep } from 'node:timers/promises';
import { DcacheError } from '../../base/errors.js';
import { openCaptureLink } from '../../net/grpc/capture-client.js';
import type { Dialer } from '../../net/security/dialer.js';
import { SpoolFile } from '../../platform/disk/spool-file.js';
import { sharedZstandard } from '../../platform/system/zstandard.js';
import { SpooledCapture } from '../../redis/backup/spooled-capture.js';
import { type CapturePlan, collectCapture } from '../../service/collect-capture.js';
import type { ClusterReport } from '../../service/reports/cluster-report.js';

/** How long a backup waits for a failover. */
const PRIMARIES_TIMEOUT_MS = 30_000;
const POLL_MS = 250;

export interface TakeCaptureDeps {
  readonly dialer: Dialer;
  readonly tempDir: string;
  /** The free space in `tempDir` that the capture must leave. */
  readonly keptBytes?: number;
  /** See `CaptureRequest`. */
  readonly awaitsDisks?: boolean;
  /** Both functions may throw CANCELLED. */
  readonly report: () => Promise<ClusterReport>;
  readonly onProgress: (bytes: number, total: number) => void;
}

/** The caller must close the capture. Rejects with a DcacheError. */
export async function takeCapture({
  dialer,
  tempDir,
  keptBytes,
  awaitsDisks,
  report,
  onProgress,
}: TakeCaptureDeps): Promise<SpooledCapture<SpoolFile>> {
  const spool = await SpoolFile.open(tempDir, keptBytes);
  try {
    const collected = await collectCapture({
      spool,
      awaitsDisks,
      plan: () => untilPlanned(report),
      connect: (address) => openCaptureLink(address, dialer),
      sleep,
      random: Math.random,
      onProgress,
    });
    return new SpooledCapture(collected, spool, sharedZstandard());
  } catch (error) {
    await spool.close();
    throw error;
  }
}

async function untilPlanned(fetchReport: () => Promise<ClusterReport>): Promise<CapturePlan> {
  for (const startedAtMs = performance.now(); ; await sleep(POLL_MS)) {
    const report = await fetchReport();
    const plan = report.catchingUp === true ? undefined : planCapture(report);
    const waitedMs = performance.now() - startedAtMs;
    if (plan !== undefined) return plan;
    if (waitedMs > PRIMARIES_TIMEOUT_MS)
      throw new DcacheError('NOT_ENOUGH_NODES', 'a backup needs all keys to be available; see `dcache cluster status`');
  }
}

/** Returns undefined while some keys are not served. */
function planCapture({ clusterId, mode, nodes, map }: ClusterReport): CapturePlan | undefined {
  if (nodes.some(({ ecc }) => ecc !== undefined && ecc.lostGroups.length > 0))
    throw new DcacheError('DATA_LOSS', 'a backup would lack lost data; see `dcache cluster recover --explain`');
  const groups = map?.groups ?? [];
  const primaries =
    mode === 'raft'
      ? [nodes.find(({ role }) => role === 'leader')?.nodeId]
      : groups.flatMap(({ positions }) =>
          positions.filter(({ role }) => role === 'data').map(({ primary }) => primary),
        );
  const serving = nodes.filter(({ nodeId, up, notServing }) => up && notServing === '' && primaries.includes(nodeId));
  if (serving.length === 0 || serving.length < new Set(primaries).size) return undefined;
  return {
    clusterId,
    partitionCount: primaries.length,
    addresses: serving.map(({ clientAddress }) => clientAddress),
    groupsWithLoss: groups.filter(({ loss }) => loss !== 'none').map(({ id }) => id),
  };
}
