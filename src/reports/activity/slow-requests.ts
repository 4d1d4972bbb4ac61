/** Keeps the most recent slow requests, as many as Redis does. */

/** Slower requests are recorded. This is Redis's default for `slowlog-log-slower-than`. */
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
  readonly type: string;
  /** The request's first key, or empty if it has none. */
  readonly key: Uint8Array;
  /** OK, or the request's error code. */
  readonly code: string;
  /** The client's address. */
  readonly from: string;
}

export class SlowRequests {
  private readonly requests: SlowRequest[] = [];
  private nextId = 0;

  /** The slow requests, newest first. */
  get all(): readonly SlowRequest[] {
    return this.requests.toReversed();
  }

  add({ atMs, ms, type, key, code, from }: Omit<SlowRequest, 'id'>): void {
    // A view of much more, perhaps: what is kept is a copy.
    const told = new Uint8Array(key.subarray(0, LONGEST_KEY_BYTES));
    this.requests.push({ id: this.nextId++, atMs, ms, type, key: told, code, from });
    if (this.requests.length > MAX_SLOW_REQUESTS) this.requests.shift();
  }

  clear(): void {
    this.requests.length = 0;
  }
}
