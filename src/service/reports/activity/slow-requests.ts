/** Keeps the most recent slow requests, as many as Redis does. */
import type { Usage } from '../../../base/retained-memory.js';

/** The default of `slowlog-log-slower-than`, as in Redis. */
export const SLOW_MS = 10;
export const MAX_SLOW_REQUESTS = 128;
/** Longer keys are truncated to this length. */
const MAX_KEY_BYTES = 128;
/** The memory of an entry with the longest key, error code and client name. */
const ENTRY_BYTES = 512;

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

type StoredRequest = Omit<SlowRequest, 'key'> & { readonly keyBytes: number };

const keyOffset = (id: number): number => (id % MAX_SLOW_REQUESTS) * MAX_KEY_BYTES;

export class SlowRequests {
  /** Requests that take at least this long are recorded. */
  thresholdMs = SLOW_MS;
  /** Holds up to twice the maximum, so that old entries are dropped in bulk. */
  private requests: StoredRequest[] = [];
  /** A ring with one slot for the key of each visible entry. The given key may be a view of a large buffer. */
  private readonly keys = new Uint8Array(MAX_SLOW_REQUESTS * MAX_KEY_BYTES);
  private nextId = 0;

  get usage(): Usage {
    return { bytes: this.requests.length * ENTRY_BYTES, limitBytes: 2 * MAX_SLOW_REQUESTS * ENTRY_BYTES };
  }

  /** The slow requests, newest first. */
  get all(): readonly SlowRequest[] {
    return this.requests
      .slice(-MAX_SLOW_REQUESTS)
      .map(({ keyBytes, ...request }) => {
        const at = keyOffset(request.id);
        return { ...request, key: this.keys.slice(at, at + keyBytes) };
      })
      .toReversed();
  }

  /** Under overload every request is slow, so this allocates as little as it can. */
  add({ atMs, ms, type, key, code, from, clientName }: Omit<SlowRequest, 'id'>): void {
    const id = this.nextId++;
    const keyBytes = Math.min(key.length, MAX_KEY_BYTES);
    for (let i = 0, at = keyOffset(id); i < keyBytes; i++) this.keys[at + i] = key[i]!;
    if (this.requests.push({ id, atMs, ms, type, keyBytes, code, from, clientName }) === 2 * MAX_SLOW_REQUESTS)
      this.requests = this.requests.slice(MAX_SLOW_REQUESTS);
  }

  clear(): void {
    this.requests = [];
  }
}
