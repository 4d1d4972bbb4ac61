/**
 * The near cache of a client: its copies, a link to each node that leads some of them, and the renewals. Whatever cannot be had here at once is
 * left to the usual way of a request, with its tries and errors: so nothing here fails.
 */
import { isUtf8 } from 'node:buffer';
import { NearLink } from '../../links/near/near-link.js';
import { clearTimeout, nowMs, setImmediate, setTimeout } from '../../system/real-timers.js';
import type { Dialer } from '../../security/dialer.js';
import { PROMISE_MS } from '../../service/near/messages.js';
import { isWrite, type KvRequest } from '../../store/requests.js';
import type { Key } from '../options.js';
import { Copies, type Copy } from './copies.js';
import { Holding, type OnFound } from './holding.js';

/** Since the client was made, but for what it holds now. */
export interface NearStatistics {
  /** Reads that needed no request. */
  readonly hits: number;
  readonly misses: number;
  /** How often a node has taken something back, for which a writer may have waited. */
  readonly recalls: number;
  readonly keys: number;
  readonly bytes: number;
}

export interface NearCacheDeps {
  readonly maxBytes: number;
  readonly dialer: Dialer;
  /** Undefined in raft mode, and while it is not known. */
  readonly primaryOf: (key: Uint8Array) => string | undefined;
  readonly clusterId: () => string;
}

const RENEW_MS = PROMISE_MS / 3;
/** A program that has not read for so long renews nothing, and keeps no writer waiting. */
const IDLE_MS = 2_000;
/** A node that owes an answer for so long is asked the usual way. That is found with the next renewal. */
const PATIENCE_MS = 200;
export const LONGEST_NEAR_MS = PATIENCE_MS + RENEW_MS;
/** Before another link is made to a node whose link has ended, or that has taken none. */
const PAUSE_MS = { ended: 500, refused: 5_000 };
/** Of answers without a turn of the event loop, in which recalls are heard. */
const TURN_MS = 1;
/** Among the names that are being written. No key is empty. */
const EVERY_NAME = '';

interface Linked {
  readonly link: NearLink;
  readonly holding: Holding;
}

export class NearCache {
  private readonly deps: NearCacheDeps;
  private readonly copies: Copies;
  /** By address; a number: when the next link may be made. */
  private readonly nodes = new Map<string, Linked | number>();
  /** How many writes of this client are under way, by name. Reads follow them on their way, as they do without a near cache. */
  private readonly writing = new Map<string, number>();
  private readonly counts = { hits: 0, misses: 0, recalls: 0 };
  private reportedHits = 0;
  private readAtMs = 0;
  private turn: { readonly sinceMs: number; readonly next: Promise<void> } | undefined;
  private timer: NodeJS.Timeout | undefined;

  constructor(deps: NearCacheDeps) {
    this.deps = deps;
    this.copies = new Copies(deps.maxBytes);
  }

  get statistics(): NearStatistics {
    return { ...this.counts, keys: this.copies.count, bytes: this.copies.bytes };
  }

  /** What the key has at this moment, if that is known here. The clock is read each time: the process may have been stopped since the last. */
  find(key: Key): Copy | undefined {
    const copy = this.findAgain(nameOf(key));
    if (copy === undefined) this.counts.misses++;
    else this.counts.hits++;
    return copy;
  }

  /** The same for a read that has been counted. */
  findAgain(name: string): Copy | undefined {
    this.readAtMs = nowMs();
    return this.isWritten(name) ? undefined : this.copies.find(name, this.readAtMs);
  }

  /** What the answer waits for after a hit, if anything. A loop of reads that are all near would else never let a socket be read. */
  yieldIfDue(): Promise<void> | undefined {
    this.turn ??= {
      sinceMs: this.readAtMs,
      next: new Promise((resolve) => {
        setImmediate(() => {
          this.turn = undefined;
          resolve();
        });
      }),
    };
    return this.readAtMs - this.turn.sinceMs < TURN_MS ? undefined : this.turn.next;
  }

  /**
   * Asks the primary for a value to keep. False: it is not asked. Else `onFound` is called once, within LONGEST_NEAR_MS.
   * @param name of the bytes: the program's own string may be a slice that keeps a large one alive
   */
  fetch(name: string, key: Uint8Array, onFound: OnFound): boolean {
    const address = this.deps.primaryOf(key);
    const node = address === undefined ? undefined : this.linkTo(address);
    if (node?.link.isReady !== true || node.holding.owesSinceMs < this.readAtMs - PATIENCE_MS) return false;
    if (this.isWritten(name)) return false;
    node.holding.read(name, key, onFound);
    this.timer ??= setTimeout(() => this.renew(), RENEW_MS);
    return true;
  }

  /** Returns what is to be called when the request is over. */
  onRequest(request: KvRequest): (() => void) | undefined {
    if (!isWrite(request)) return undefined;
    const parts = request.type === 'transaction' ? request.requests : [request];
    const names = parts.map((part) => ('key' in part ? nameOf(part.key) : EVERY_NAME));
    this.countWrites(names, 1);
    return () => this.countWrites(names, -1);
  }

  close(): void {
    clearTimeout(this.timer);
    for (const { link, holding } of this.linked) {
      holding.close();
      link.close();
    }
  }

  private get linked(): readonly Linked[] {
    return [...this.nodes.values()].filter((node) => typeof node === 'object');
  }

  /** Whether a write of this client is under way that may concern it. */
  isWritten(name: string): boolean {
    return this.writing.size > 0 && (this.writing.has(name) || this.writing.has(EVERY_NAME));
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
    const atMs = nowMs();
    for (const { link, holding } of this.linked) {
      holding.giveUp(atMs - PATIENCE_MS);
      if (link.isReady && holding.renew(hits - this.reportedHits)) this.reportedHits = hits;
    }
    this.timer = atMs - this.readAtMs > IDLE_MS ? undefined : setTimeout(() => this.renew(), RENEW_MS);
  }

  private linkTo(address: string): Linked | undefined {
    const known = this.nodes.get(address) ?? 0;
    if (typeof known === 'object') return known;
    if (known > nowMs()) return undefined;
    const holding = new Holding(this.copies, (message) => link.send(message), nowMs);
    const link: NearLink = new NearLink(address, this.deps.clusterId(), this.deps.dialer, {
      onMessage: (message) => {
        if (message.type === 'recall') this.counts.recalls++;
        holding.onMessage(message);
      },
      onClosed: () => {
        this.nodes.set(address, nowMs() + (link.isReady ? PAUSE_MS.ended : PAUSE_MS.refused));
        holding.close();
      },
    });
    this.nodes.set(address, { link, holding });
    return undefined;
  }
}

/** The same for a text and its bytes. Bytes that are no text begin with half a surrogate pair, as no key may. */
export function nameOf(key: Key): string {
  if (typeof key === 'string') return key;
  // From JavaScript anything may come: it is not found, and refused with its request.
  if (!(key instanceof Uint8Array)) return EVERY_NAME;
  const bytes = Buffer.from(key.buffer, key.byteOffset, key.length);
  return isUtf8(bytes) ? bytes.toString() : `\ud800${bytes.toString('latin1')}`;
}
