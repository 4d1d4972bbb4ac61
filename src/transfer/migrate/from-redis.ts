/** Copies a running Redis into the cluster: as its replica, with a new snapshot when necessary, or else by scanning it. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Connection } from '../../admin/connection.js';
import { withClient } from '../../admin/with-client.js';
import { Backoff } from '../../base/backoff.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import type { Omission, OmissionReport } from '../../base/omission-report.js';
import { scratchIn } from '../../redis/scratch/scratch.js';
import { fetchCaughtUpReport } from '../../admin/report-source.js';
import { sampleServer } from '../estimate/server-sample.js';
import { ImportPacer } from '../records/import-pacer.js';
import { setRecords } from '../records/set-records.js';
import type { RedisSource } from '../redis-source/redis-source.js';
import { checkFit, limitedNodes } from '../restore/check-fit.js';
import { countKeys, loadLibraries, prepareTarget, type TargetMode } from '../restore/load-rdb.js';
import { refuseOmissions } from '../restore/omission-forecast.js';
import { checkFollowable } from './follow-probe.js';
import { ResyncNeeded } from './replica-link.js';
import { PsyncDenied } from './replica-socket.js';
import { Replication, type Status } from './replication.js';
import { replicaCountWarning } from './source-watch.js';
import { isTransient } from './target.js';
import type { TransferHost } from '../host.js';

/** The number of snapshots in a row that may fail to get dcache in sync. */
const MAX_ATTEMPTS = 6;
const INCOMPLETE = 'dcache has an incomplete copy; repeat the migration with --replace';
const SCAN_WARNING =
  'A scan is not a snapshot: keys that are written, renamed or deleted while it runs may be missing, outdated or left ' +
  'over, and later writes are not followed. For an exact copy, stop the writers first, and check it with --verify.';

export interface ImportOptions {
  readonly connection: Connection;
  readonly mode: TargetMode;
  readonly allowed: readonly Omission[];
  readonly follows: boolean;
  readonly tempDir: string;
  readonly host: TransferHost;
  readonly onStatus: (status: Status, leftOut: OmissionReport) => void;
}

export interface Imported {
  readonly method: 'psync' | 'scan';
  readonly loaded: number;
  /** The number of writes that were applied after the snapshot, and of keys that had to be copied again. */
  readonly writes: number;
  readonly repaired: number;
  readonly leftOut: OmissionReport;
}

export async function copyFromRedis(source: RedisSource, options: ImportOptions): Promise<Imported> {
  const { connection, host, mode, follows, tempDir } = options;
  // A snapshot costs the source a fork, so the cluster is checked first.
  await prepareTarget(connection, mode === 'empty' ? 'empty' : 'merge');
  if (mode === 'replace') await checkSource(source, options);
  const cutOver = new AbortController();
  let hasWritten = false;
  const begin = (): Replication =>
    new Replication({
      connection,
      topology: source.primaries.topology,
      tempDir,
      cutOver: follows ? cutOver.signal : undefined,
      isResync: hasWritten,
      async checkSource() {
        if (!follows || hasWritten) return;
        const { connections } = source.primaries;
        await checkFollowable(connections);
        for (const warning of await Promise.all(connections.map(replicaCountWarning)))
          if (warning !== undefined) host.note(warning);
      },
      async prepare(writer) {
        await prepareTarget(writer, hasWritten && mode === 'empty' ? 'replace' : mode);
        hasWritten = true;
      },
      onStatus: (status) => options.onStatus(status, attempt.leftOut),
      host,
    });
  let attempt = begin();
  const tryCutOver = (): boolean => {
    if (attempt.wasInSync) cutOver.abort();
    return attempt.wasInSync;
  };
  const stopHandling = host.handleStop(tryCutOver, () => (hasWritten ? `stopped: ${INCOMPLETE}` : 'stopped'));
  try {
    const backoff = new Backoff({ initialDelayMs: 500, maxDelayMs: 30_000 });
    for (let attempts = 1; ; attempts++) {
      try {
        await attempt.run();
        return { method: 'psync', ...attempt.counts, leftOut: attempt.leftOut };
      } catch (error) {
        if (error instanceof PsyncDenied && !hasWritten) {
          host.note(`${error.message}, so its keys are scanned. ${SCAN_WARNING}`);
          source.checkDatabases();
          await prepareTarget(connection, mode);
          hasWritten = true;
          return await scan(source, options);
        }
        if (!(error instanceof ResyncNeeded || (attempts > 1 && isTransient(error)))) throw error;
        if (attempt.wasInSync) {
          attempts = 1;
          backoff.reset();
        }
        // After Ctrl-C the clients may have been switched, and a new snapshot would erase their writes.
        if (attempts === MAX_ATTEMPTS || cutOver.signal.aborted)
          throw new DcacheError('UNREACHABLE', error.message, { cause: error });
        host.note(`${error.message}; starting again with a new snapshot`);
        attempt = begin();
        await sleep(backoff.next());
      }
    }
  } catch (error) {
    const { code, message } = asDcacheError(error);
    throw hasWritten && mode !== 'merge' ? new DcacheError(code, `${message}; ${INCOMPLETE}`, { cause: error }) : error;
  } finally {
    stopHandling();
  }
}

/** Refuses to replace the cluster's keys with a copy that would be incomplete or too large. */
async function checkSource(source: RedisSource, { connection, host, allowed }: ImportOptions): Promise<void> {
  const cluster = await fetchCaughtUpReport(connection);
  const deletesKeys = (await countKeys(connection)) > 0;
  if (!deletesKeys && limitedNodes(cluster, allowed).length === 0) return;
  const progress = await host.startProgress(source.count());
  const sample = await sampleServer(source, { scansAll: deletesKeys, progress })
    .finally(() => progress.stop())
    .catch((error: unknown) => {
      if (!(error instanceof DcacheError) || error.retryable) throw error;
      // A user that may only replicate can still migrate.
      host.note(`whether the data fits is unknown, because it cannot be sampled: ${error.message}`);
    });
  if (sample === undefined) return;
  for (const problem of sample.unreadableEncodings) sample.leftOut.add('type', Buffer.from('some keys'), problem);
  if (deletesKeys) refuseOmissions(sample.leftOut, allowed, host);
  await checkFit(sample.keys, cluster, allowed, await ImportPacer.open(connection, host));
}

async function scan(source: RedisSource, { connection, host, follows, tempDir }: ImportOptions): Promise<Imported> {
  const { leftOut } = source;
  const pacer = await ImportPacer.open(connection, host);
  const progress = await host.startProgress(source.count(), 'keys');
  const { loaded } = await withClient(connection, (client) =>
    setRecords(client, source.batches(scratchIn(tempDir)), progress, { host, pacer }),
  );
  await loadLibraries([...(await source.primaries.libraries()).values()], { connection, leftOut });
  source.reportHidden();
  if (follows) leftOut.add('command', Buffer.from('later writes'), '--follow needs PSYNC');
  return { method: 'scan', loaded, writes: 0, repaired: 0, leftOut };
}
