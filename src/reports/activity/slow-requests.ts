/** Keeps the most recent slow requests, as many as Redis does. */

/** The default of `slowlog-log-slower-than`, as in Redis. */
export const SLOW_MS = 10;
export const MAX_SLOW_REQUESTS = 128;
/** Longer keys are truncated to this length. */
const LONGEST_KEY_BYTES = 128;

export interface SlowRequest {
  /** A sequence number, counted from 0 since the node started. */
  readonly id: number;
  /** When the request completed, in ms since the Unix epoch. */
  readonly atMs: number;
  readonly ms: number;
  /** The Redis command, or the request of another client. */
  readonly type: string;
  /** The request's first key, or empty if it has none. */
  readonly key: Uint8Array;
  /** OK, or the request's error code. */
  readonly code: string;
  /** The client's address. */
  readonly from: string;
  /** The name from CLIENT SETNAME. */
  readonly clientName?: string | undefined;
}

export class SlowRequests {
  /** Requests that take at least this long are recorded. */
  thresholdMs = SLOW_MS;
  private readonly requests: SlowRequest[] = [];
  private nextId = 0;

  /** The slow requests, newest first. */
  get all(): readonly SlowRequest[] {
    return this.requests.toReversed();
  }

  add(request: Omit<SlowRequest, 'id'>): void {
    // The key may be a view of a large buffer.
    this.requests.push({
      ...request,
      id: this.nextId++,
      key: new Uint8Array(request.key.subarray(0, LONGEST_KEY_BYTES)),
    });
    if (this.requests.length > MAX_SLOW_REQUESTS) this.requests.shift();
  }

  clear(): void {
    this.requests.length = 0;
  }
}
