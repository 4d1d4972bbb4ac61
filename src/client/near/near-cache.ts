/**
 * Implements a client's near cache: its copies, a link to the primary of each, and lease renewal. Anything not
 * immediately available here falls back to the normal request path, with its retries and errors, so nothing here fails.
 */
import { isUtf8 } from 'node:buffer';
import { isWrite, type KvRequest } from '../../protocol/requests.js';
import { LinkPool } from '../../net/link/link-pool.js';
import { NearLink } from '../../net/protocols/near/near-link.js';
import type { Dialer } from '../../net/security/dialer.js';
import { installBootClock } from '../../platform/system/boot-clock.js';
import { clearTimeout, nowMs, realScheduler, setImmediate, setTimeout } from '../../platform/system/real-timers.js';
import { NEAR_LEASE_MS } from '../../service/near/messages.js';
import type { Key } from '../options.js';
import { Copies, type Copy } from './copies.js';
import { Holding, type OnFound } from './holding.js';

/** Counters since the client was created, and the near cache's current size. */
export interface NearStatistics {
  /** The number of reads that needed no request. */
  readonly hits: number;
  readonly misses: number;
  /** The number of invalidations from nodes, for each of which a writer may have waited. */
  readonly recalls: number;
  readonly keys: number;
  readonly bytes: number;
}

export interface NearCacheDeps {
  readonly maxBytes: number;
  readonly dialer: Dialer;
  /** Returns the address of a key's primary, or undefined in raft mode or while it is unknown. */
  readonly primaryOf: (key: Uint8Array) => string | undefined;
  readonly clusterId: () => string;
}

const RENEW_MS = NEAR_LEASE_MS / 3;
/** A client that has not read for this long stops renewing, so that it does not delay writers. */
const IDLE_MS = 2_000;
/** Once a node's reply is overdue by this long, reads take the normal path. The next renewal detects this. */
const MAX_WAIT_MS = 200;
export const MAX_NEAR_WAIT_MS = MAX_WAIT_MS + RENEW_MS;
/** The backoff before reconnecting to a node whose link closed or that refused the link. */
const PAUSE_MS = { ended: 500, refused: 5_000 };
/** How long hits may be served without yielding to the event loop, which delivers invalidations. */
const SLICE_MS = 1;
/** Stands for all keys among the names being written. No real key is empty. */
const ALL_KEYS = '';

/** Holds, and the requests that they count from, are timed by a clock that includes suspends (I170). */
const leaseNowMs = (): number => realScheduler.leaseClock.nowMs();

interface NodeLink {
  readonly link: NearLink;
  readonly holding: Holding;
}

export class NearCache {
  private readonly deps: NearCacheDeps;
  private readonly copies: Copies;
  private readonly nodes = new LinkPool(nowMs, (address) => this.dial(address));
  /**
   * The number of this client's writes in flight, by key name. Reads of those keys follow the same route, as they do
   * without a near cache.
   */
  private readonly writing = new Map<string, number>();
  private readonly counts = { hits: 0, misses: 0, recalls: 0 };
  private reportedHits = 0;
  private readAtMs = 0;
  private slice: { readonly sinceMs: number; readonly next: Promise<void> } | undefined;
  private timer: NodeJS.Timeout | undefined;

  constructor(deps: NearCacheDeps) {
    installBootClock();
    this.deps = deps;
    this.copies = new Copies(deps.maxBytes);
  }

  get statistics(): NearStatistics {
    return { ...this.counts, keys: this.copies.count, bytes: this.copies.bytes };
  }

  /**
   * Returns the key's current value if a valid copy exists. The clock is read on every call, because the process may
   * have been suspended since the last one.
   */
  find(key: Key): Copy | undefined {
    const copy = this.findUncounted(nameOf(key));
    if (copy === undefined) this.counts.misses++;
    else this.counts.hits++;
    return copy;
  }

  /** Works like `find`, for a read that has already been counted. */
  findUncounted(name: string): Copy | undefined {
    this.readAtMs = leaseNowMs();
    return this.isWritten(name) ? undefined : this.copies.find(name, this.readAtMs);
  }

  /**
   * Returns a promise that a hit must await, if it is time to yield. Otherwise a loop of hits would never let the event
   * loop read a socket.
   */
  yieldIfDue(): Promise<void> | undefined {
    this.slice ??= {
      sinceMs: this.readAtMs,
      next: new Promise((resolve) => {
        setImmediate(() => {
          this.slice = undefined;
          resolve();
        });
      }),
    };
    return this.readAtMs - this.slice.sinceMs < SLICE_MS ? undefined : this.slice.next;
  }

  /**
   * Requests a value to cache from the primary. Returns false if no request was sent. Otherwise `onFound` is called
   * once, within MAX_NEAR_WAIT_MS.
   * @param name The name derived from the key's bytes, because the application's own string may be a slice that keeps a
   *   large string alive.
   */
  fetch(name: string, key: Uint8Array, onFound: OnFound): boolean {
    const address = this.deps.primaryOf(key);
    const node = address === undefined ? undefined : this.nodes.to(address);
    if (node?.link.isReady !== true || node.holding.pendingSinceMs < this.readAtMs - MAX_WAIT_MS) return false;
    if (this.isWritten(name)) return false;
    node.holding.read(name, key, onFound);
    this.timer ??= setTimeout(() => this.renew(), RENEW_MS);
    return true;
  }

  /** Tracks a write, and returns the function to call when it completes. */
  onRequest(request: KvRequest): (() => void) | undefined {
    if (!isWrite(request)) return undefined;
    const parts = request.type === 'transaction' ? request.requests : [request];
    const names = parts.map((part) => ('key' in part ? nameOf(part.key) : ALL_KEYS));
    this.countWrites(names, 1);
    return () => this.countWrites(names, -1);
  }

  /** Drops all copies. */
  clear(): void {
    for (const { link, holding } of this.nodes.all) {
      holding.close();
      link.close();
    }
  }

  close(): void {
    clearTimeout(this.timer);
    for (const { link, holding } of this.nodes.stop()) {
      holding.close();
      link.close();
    }
  }

  /** Returns whether this client has a write in flight that may affect the key. */
  isWritten(name: string): boolean {
    return this.writing.size > 0 && (this.writing.has(name) || this.writing.has(ALL_KEYS));
  }

  private countWrites(names: readonly string[], change: number): void {
    for (const name of names) {
      const count = (this.writing.get(name) ?? 0) + change;
      if (count === 0) this.writing.delete(name);
      else this.writing.set(name, count);
    }
  }

  private renew(): void {
    const { hits } = this.counts;
    const atMs = leaseNowMs();
    for (const { link, holding } of this.nodes.all) {
      holding.failPending(atMs - MAX_WAIT_MS);
      if (link.isReady && holding.renew(hits - this.reportedHits)) this.reportedHits = hits;
    }
    this.timer = atMs - this.readAtMs > IDLE_MS ? undefined : setTimeout(() => this.renew(), RENEW_MS);
  }

  private dial(address: string): NodeLink {
    const holding = new Holding(this.copies, (message) => link.send(message), leaseNowMs);
    const link: NearLink = new NearLink(address, this.deps.clusterId(), this.deps.dialer, {
      onMessage: (message) => {
        if (message.type === 'recall') this.counts.recalls++;
        holding.onMessage(message);
      },
      onClosed: () => {
        this.nodes.onClosed(address, link.isReady ? PAUSE_MS.ended : PAUSE_MS.refused);
        holding.close();
      },
    });
    return { link, holding };
  }
}

/**
 * Returns a key's name, which is the same for a string and its bytes. Names of non-UTF-8 keys begin with a lone
 * surrogate, which no string key may contain.
 */
export function nameOf(key: Key): string {
  if (typeof key === 'string') return key;
  // JavaScript callers may pass any type. Such a key misses, and its request is rejected.
  if (!(key instanceof Uint8Array)) return ALL_KEYS;
  const bytes = Buffer.from(key.buffer, key.byteOffset, key.length);
  return isUtf8(bytes) ? bytes.toString() : `\ud800${bytes.toString('latin1')}`;
}
