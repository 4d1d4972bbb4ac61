/** Gives a restore the memory that its data had in a full cluster (I78 d and e). */
import type { Connection } from '../../admin/connection.js';
import { DcacheError } from '../../base/errors.js';
import { pause } from '../../platform/system/pause.js';
import type { ClusterReport } from '../../service/reports/cluster-report.js';
import { parityDiskBytesOf } from '../../service/reports/status/parity.js';
import { reportSource } from '../../admin/report-source.js';
import { Retries } from '../retries.js';
import { isTransient } from '../records/record-writer.js';
import { SettingLease } from '../setting-lease.js';
import type { TransferHost } from '../host.js';

const SETTING = 'use-memory-slack';
/** This covers a failover. */
const MAX_WAIT_MS = 30_000;
const POLL_MS = 100;
/** A partition begins to release segments half a second after its last change. */
const STALL_MS = 3_000;
/** An empty node may keep this much in small open segments. */
const EMPTY_NODE_BYTES = 64 * 1024;

/**
 * Waits while the nodes release the segments of deleted keys. Until then new data would go to higher segment numbers,
 * which are larger and share no parity with the other partitions of their group.
 */
export async function awaitReleases(connection: Connection): Promise<void> {
  const reports = reportSource(connection);
  let least = { bytes: Infinity, atMs: 0 };
  for (; ; await pause(POLL_MS)) {
    const { nodes } = await reports.fetch();
    const held = nodes.map((node) => {
      const { live = 0, dead = 0, parity = 0 } = node.bytesFor;
      return { live, all: live + dead + parity + parityDiskBytesOf(node) };
    });
    if (held.every(({ all }) => all <= EMPTY_NODE_BYTES)) return;
    // A flushed record is first marked as dead, which is progress too.
    const bytes = held.reduce((sum, { live, all }) => sum + live + all, 0);
    if (bytes < least.bytes) least = { bytes, atMs: performance.now() };
    else if (performance.now() - least.atMs > STALL_MS) return;
  }
}

/** Returns whether all nodes know the setting, and the user may change it. */
export async function mayUseSlack(connection: Connection, cluster: ClusterReport): Promise<boolean> {
  if (cluster.nodes.some(({ up, settings }) => up && settings?.values[SETTING] === undefined)) return false;
  try {
    await new Retries(MAX_WAIT_MS, isTransient).run(() => new SettingLease(SETTING, connection, cluster).release());
    return true;
  } catch (error) {
    if (error instanceof DcacheError && !isTransient(error)) return false;
    throw error;
  }
}

/** Runs `work` while data may grow into the slack. */
export async function withSlack<Result>(
  connection: Connection,
  cluster: ClusterReport,
  host: TransferHost,
  work: () => Promise<Result>,
): Promise<Result> {
  const retries = new Retries(MAX_WAIT_MS, isTransient);
  const lease = new SettingLease(SETTING, connection, cluster);
  const reset = (): Promise<void> => lease.release();
  const warn = (): void => host.note(`${SETTING} may still be on; to end it: dcache cluster config ${SETTING} no`);
  const stopWatching = host.finishBeforeExit(() => reset().catch(warn));
  try {
    await retries.run(() => lease.acquire('lease'));
    return await work();
  } finally {
    await retries.run(reset).catch(warn);
    stopWatching();
  }
}
