/** The latest requests that took long, as many as Redis keeps. */

/** Slower ones are kept: what Redis has for `slowlog-log-slower-than`. */
export const SLOW_MS = 10;
export const MAX_SLOW_REQUESTS = 128;
/** Told of a longer key. */
const LONGEST_KEY_BYTES = 128;

export interface SlowRequest {
  /** Counted from 0 on since the node was started. */
  readonly id: number;
  /** When it was answered, in ms since 1970. */
  readonly atMs: number;
  readonly ms: number;
  readonly type: string;
  /** The first one; empty where it is about none. */
  readonly key: Uint8Array;
  /** OK, or the code that it failed with. */
  readonly code: string;
  /** The address of the client. */
  readonly from: string;
}

export class SlowRequests {
  private readonly requests: SlowRequest[] = [];
  private nextId = 0;

  /** The newest first. */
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
