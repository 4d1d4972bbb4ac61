/**
 * Keeps expired keys out of scans. Only the log expires keys (I2), and it may lag behind the clock by the interval of the leader's
 * housekeeping. A page with such a key is therefore read again after a request has advanced the log's time.
 */
import type { KvRequest, ScanEntry } from '../../core/store/requests.js';
import type { PendingRequest } from '../data/pending-request.js';

export interface ExpiredListingsDeps {
  /** Returns whether the log lags behind an expiry, in a cluster that has transactions. */
  isExpiryDue(): boolean;
  /** Calls `onSettled` once the request has succeeded or failed. */
  submit(request: KvRequest, onSettled: () => void): void;
  route(read: PendingRequest): void;
}

export class ExpiredListings {
  private readonly deps: ExpiredListingsDeps;
  /** A page is repeated only once, since whatever expires later was alive when the scan asked for it. */
  private readonly repeated = new WeakSet<PendingRequest>();

  constructor(deps: ExpiredListingsDeps) {
    this.deps = deps;
  }

  /** Returns whether the scan will be routed again. */
  delays(scan: PendingRequest, entries: readonly ScanEntry[]): boolean {
    // The remaining TTL of a stored key is at least 1.
    const key = entries.find(({ ttlMs }) => ttlMs === 1)?.key;
    if (key === undefined || this.repeated.has(scan) || !this.deps.isExpiryDue()) return false;
    this.repeated.add(scan);
    this.deps.submit({ type: 'transaction', key, unchanged: [], requests: [{ type: 'inspect', key }] }, () => {
      if (!scan.settled) this.deps.route(scan);
    });
    return true;
  }
}
