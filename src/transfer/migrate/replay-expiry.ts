/**
 * Keeps keys and hash fields from expiring until a replay has ended. The log has the deletions of all that expired at
 * its source, and any later command may read a key or extend its TTL (docs/internals/clocks.md, I67).
 */
import type { Connection } from '../../admin/connection.js';
import { DcacheError } from '../../base/errors.js';
import type { OmissionReport } from '../../base/omission-report.js';
import { RESUME_EXPIRY } from '../../service/reports/status/settings.js';
import { fetchReport } from '../../admin/report-source.js';
import { Retries } from '../retries.js';
import { isTransient } from '../records/record-writer.js';
import { SettingLease } from '../setting-lease.js';
import type { MapExpiry } from './rewrite-expiry.js';
import { ShiftedExpiry } from './shifted-expiry.js';
import type { Target } from './target.js';
import type { TransferHost } from '../host.js';

const SETTING = 'pause-expiry';
/** How long the cluster may be unavailable, which covers a failover. */
const MAX_WAIT_MS = 60_000;

export interface ReplayExpiry {
  /** Is set if the user may not pause expiry. All times must then be converted with it. */
  readonly shift?: MapExpiry;
  /** Rejects with ExpiryResumed if something may have expired. */
  check(): Promise<void>;
  /** Lets keys expire again after a complete replay. It rejects like `check`. */
  resume(): Promise<void>;
  /** Must be called last. After a failure it makes one attempt to resume, and never rejects. */
  close(): Promise<void>;
}

export class ExpiryResumed extends DcacheError {
  constructor() {
    super(
      'OUTCOME_UNKNOWN',
      `another command, an operator or a missed renewal ended the pause of expiry (${SETTING}) during the replay`,
    );
  }
}

export interface ReplayExpiryDeps {
  readonly connection: Connection;
  readonly target: Target;
  readonly leftOut: OmissionReport;
  readonly host: TransferHost;
}

export async function suspendExpiry({ connection, target, leftOut, host }: ReplayExpiryDeps): Promise<ReplayExpiry> {
  const cluster = await retrying(() => fetchReport(connection));
  try {
    const pause = await PausedExpiry.begin(connection, host, new SettingLease(SETTING, connection, cluster));
    host.note('No key in the cluster expires until this command ends.');
    return pause;
  } catch (error) {
    if (!(error instanceof DcacheError && error.code === 'NOT_ALLOWED')) throw error;
  }
  host.note(
    'Pausing expiry needs the admin role, so expiry times are shifted far ahead, and a scan of all keys restores them at ' +
      'the end. If this command does not finish, its keys never expire: repeat it.',
  );
  return new ShiftedExpiry(target, leftOut);
}

/** The cluster's pause. One that is already in effect is shared. */
class PausedExpiry implements ReplayExpiry {
  private readonly connection: Connection;
  private readonly host: TransferHost;
  private readonly lease: SettingLease;
  /** The value of the setting, which identifies the pause. It is undefined before and after it. */
  private since: string | undefined;
  private readonly stopWatching: () => void;

  private constructor(connection: Connection, host: TransferHost, lease: SettingLease) {
    this.lease = lease;
    this.connection = connection;
    this.host = host;
    this.stopWatching = host.finishBeforeExit(() => this.close());
  }

  static async begin(connection: Connection, host: TransferHost, lease: SettingLease): Promise<PausedExpiry> {
    const pause = new PausedExpiry(connection, host, lease);
    try {
      await retrying(async () => {
        await lease.acquire('renew');
        const [since, ...others] = await pause.values();
        if (since !== 'no') pause.since = since;
        if (pause.since === undefined || others.some((other) => other !== since))
          throw new DcacheError('UNREACHABLE', 'not all nodes have paused expiry');
      });
      return pause;
    } catch (error) {
      await pause.close();
      throw error;
    }
  }

  async check(): Promise<void> {
    const [since] = await retrying(() => this.values());
    if (since !== this.since) throw new ExpiryResumed();
  }

  async resume(): Promise<void> {
    await this.check();
    await retrying(() => this.lease.release());
    this.since = undefined;
  }

  async close(): Promise<void> {
    try {
      if (this.since !== undefined && (await this.values())[0] === this.since) await this.lease.release();
    } catch {
      this.host.note(`expiry may still be paused; to resume it: ${RESUME_EXPIRY}`);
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
