/**
 * Decides what `migrate` acknowledges to its source, which must never rely on it as on a replica.
 *
 * FAILOVER promotes a replica whose acknowledged offset equals the primary's, and WAIT counts those that have reached a
 * write. So the acknowledgements only keep the connection alive. A shutdown, however, pauses the clients until every
 * replica has the primary's offset, and therefore gets the true one.
 */
import type { RedisAddress } from '../redis-source/address.js';
import { RedisConnection } from '../redis-source/connection.js';

/** No stream ever has this offset, since no command has one byte. A source without writes has the offset 0. */
export const NO_PROGRESS = 1;

/** Returns how an attached `migrate` weakens a guarantee of the source, or undefined if it does not. */
export async function replicaCountWarning(source: RedisConnection): Promise<string | undefined> {
  if (!(await source.info('replication')).has('min_slaves_good_slaves')) return undefined;
  return `${source.name} counts --follow as a replica for min-replicas-to-write; raise that by one while it runs, or follow a replica`;
}

/** Notices that a source is waiting for its replicas in order to shut down. */
export class ShutdownWatch {
  private readonly address: RedisAddress;
  private readonly timeoutMs: number;
  private connection: RedisConnection | undefined;
  private isQuerying = false;
  private isClosed = false;

  constructor(address: RedisAddress, timeoutMs: number) {
    this.address = address;
    this.timeoutMs = timeoutMs;
  }

  /** Returns false if the source cannot be asked, or has not yet answered the previous call. */
  async isShuttingDown(): Promise<boolean> {
    if (this.isQuerying) return false;
    this.isQuerying = true;
    try {
      this.connection ??= await RedisConnection.open(this.address, this.timeoutMs);
      return (await this.connection.info('server')).has('shutdown_in_milliseconds');
    } catch {
      this.disconnect();
      return false;
    } finally {
      this.isQuerying = false;
      if (this.isClosed) this.disconnect();
    }
  }

  close(): void {
    this.isClosed = true;
    this.disconnect();
  }

  private disconnect(): void {
    this.connection?.close();
    this.connection = undefined;
  }
}
