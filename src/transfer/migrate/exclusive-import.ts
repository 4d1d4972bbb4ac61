/**
 * Reserves the cluster for a replay: nothing expires, and no other client writes (docs/internals/clocks.md, I67 and
 * I195). The log has the deletions of all that expired at its source, and any later command may read a key or extend
 * its TTL.
 */
import type { Connection } from '../../admin/connection.js';
import { DcacheError } from '../../base/errors.js';
import { featuresOf } from '../../base/features.js';
import { releaseOnAllNodes } from '../../core/cluster/cluster-version.js';
import { IMPORT_HOLDER } from '../../service/live-settings.js';
import { RESUME_EXPIRY } from '../../service/reports/status/settings.js';
import { fetchCaughtUpReport, fetchReport } from '../../admin/report-source.js';
import { Retries } from '../retries.js';
import { isTransient } from '../records/record-writer.js';
import { SettingLease } from '../setting-lease.js';
import type { TransferHost } from '../host.js';

const SETTING = 'pause-expiry';
/** How long the cluster may be unavailable, which covers a failover. */
const MAX_WAIT_MS = 60_000;

export class ExpiryResumed extends DcacheError {
  constructor() {
    super(
      'OUTCOME_UNKNOWN',
      `another command, an operator or a missed renewal ended the pause of expiry (${SETTING}) during the replay`,
    );
  }
}

/** The caller must make sure that the cluster has no other keys, once it has begun. A pause that is in effect is shared. */
export class ExclusiveImport {
  /** Only this connection may write. */
  readonly connection: Connection;
  private readonly host: TransferHost;
  private readonly lease: SettingLease;
  /** The value of the setting, which identifies the pause. It is undefined before and after it. */
  private since: string | undefined;
  private readonly stopWatching: () => void;

  private constructor(connection: Connection, host: TransferHost, lease: SettingLease) {
    this.lease = lease;
    this.connection = { ...connection, isImport: true };
    this.host = host;
    this.stopWatching = host.finishBeforeExit(() => this.close());
  }

  /** Changes nothing if it rejects. */
  static async begin(connection: Connection, host: TransferHost): Promise<ExclusiveImport> {
    const cluster = await retrying(() => fetchCaughtUpReport(connection));
    if (!featuresOf(cluster.clusterVersion).exclusiveImports) {
      const problem = `this replay must keep other clients from writing, which needs ${releaseOnAllNodes('exclusiveImports')}`;
      throw new DcacheError('INVALID_ARGUMENT', `${problem}; finish the upgrade, or import a snapshot`);
    }
    const lease = new SettingLease(SETTING, connection, cluster, IMPORT_HOLDER);
    const pause = new ExclusiveImport(connection, host, lease);
    try {
      await retrying(async () => {
        await lease.acquire('renew');
        const [since, ...others] = await pause.values();
        if (since !== 'no') pause.since = since;
        if (pause.since === undefined || others.some((other) => other !== since))
          throw new DcacheError('UNREACHABLE', 'not all nodes have paused expiry');
      });
      host.note('Until this command ends, none of its keys expires, and other clients cannot write.');
      return pause;
    } catch (error) {
      await pause.close();
      if (!(error instanceof DcacheError && error.code === 'NOT_ALLOWED')) throw error;
      const problem = `${error.message}, and so cannot pause expiry for this replay`;
      throw new DcacheError('NOT_ALLOWED', `${problem}; use the admin role, or import a snapshot`, { cause: error });
    }
  }

  /** Rejects with ExpiryResumed if something may have expired. */
  async check(): Promise<void> {
    const [since] = await retrying(() => this.values());
    if (since !== this.since) throw new ExpiryResumed();
  }

  /** Lets keys expire again after a complete replay. It rejects like `check`. */
  async resume(): Promise<void> {
    await this.check();
    await retrying(() => this.lease.release());
    this.since = undefined;
  }

  /** Must be called last. After a failure it makes one attempt to resume, and never rejects. */
  async close(): Promise<void> {
    try {
      if (this.since !== undefined && (await this.values())[0] === this.since) await this.lease.release();
    } catch {
      this.host.note(`expiry and other clients' writes may stay paused for a minute; to resume them: ${RESUME_EXPIRY}`);
    } finally {
      await this.lease.stopRenewing();
      this.stopWatching();
    }
  }

  /** Returns the values at the nodes that serve, with the most recent one first. */
  private async values(): Promise<readonly string[]> {
    const { nodes } = await fetchReport(this.connection);
    const values = nodes
      .filter(({ up, notServing }) => up && notServing === '')
      .sort((a, b) => b.applied - a.applied)
      .flatMap(({ settings }) => settings?.values[SETTING] ?? []);
    if (values.length === 0) throw new DcacheError('UNREACHABLE', 'no node of dcache is serving');
    return values;
  }
}

function retrying<Result>(attempt: () => Promise<Result>): Promise<Result> {
  return new Retries(MAX_WAIT_MS, isTransient).run(attempt);
}
