/**
 * Implements the reads of a client with a near cache: from a local copy, else from the primary with a promise, else as
 * a normal request.
 */
import type { Dialer } from '../../net/security/dialer.js';
import { onAbort } from '../../platform/system/abort-listeners.js';
import { clearTimeout, nowMs, setTimeout } from '../../platform/system/real-timers.js';
import type { Found } from '../../service/near/messages.js';
import { textGet } from '../../service/text-reads.js';
import { type CallOptions, checkTimeout, encodeKey, type Key } from '../options.js';
import type { Requester } from '../requester.js';
import type { Copy } from './copies.js';
import { MAX_NEAR_WAIT_MS, nameOf, NearCache } from './near-cache.js';

/**
 * Builds a read's result from a key's value and version.
 * @param value Undefined if the key does not exist.
 */
export type ToResult<V, Answer> = (value: V | undefined, version: number) => Answer;

export interface NearReadsDeps<V> {
  readonly requester: Requester;
  readonly maxBytes: number;
  readonly dialer: Dialer;
  /** Decodes a value. The bytes are handed over. */
  readonly decode: (bytes: Uint8Array) => V;
  /** Set if values are strings, which are immutable and so need not be decoded again for each reader. */
  readonly fromText: ((text: string) => V) | undefined;
}

type Waiter = (found: Found | Promise<Found>) => void;

export class NearReads<V> {
  readonly cache: NearCache;
  private readonly deps: NearReadsDeps<V>;
  /**
   * The reads waiting for a fetch in flight, by key name. When a hot key changes, all its readers miss at the same
   * time.
   */
  private readonly followers = new Map<string, Waiter[]>();

  constructor(deps: NearReadsDeps<V>) {
    const { requester, maxBytes, dialer } = deps;
    const { connections } = requester;
    this.deps = deps;
    this.cache = new NearCache({
      maxBytes,
      dialer,
      clusterId: () => connections.clusterId,
      primaryOf: (key) => connections.primaryOf(key),
    });
  }

  /**
   * Reads a key. Throws and rejects like a get.
   * @param isOptional Whether the caller falls back to the normal path itself, in which case a key unavailable through
   *   the near cache counts as missing.
   */
  read<Answer>(
    key: Key,
    options: CallOptions | undefined,
    shape: ToResult<V, Answer>,
    isOptional = false,
  ): Answer | Promise<Answer> {
    this.deps.requester.expedite(key);
    const copy = options === undefined || isWanted(options) ? this.cache.find(key) : undefined;
    if (copy === undefined) return this.readRemote(key, options, shape, isOptional);
    const answer = shape(this.valueOf(copy), copy.version);
    const pause = this.cache.yieldIfDue();
    return pause === undefined ? answer : after(pause, answer);
  }

  private readRemote<Answer>(
    key: Key,
    options: CallOptions | undefined,
    shape: ToResult<V, Answer>,
    isOptional: boolean,
  ): Promise<Answer> {
    return this.fetch(encodeKey(key), options, isOptional).then(({ value, version }) => {
      return shape(value === null ? undefined : this.deps.decode(value), version);
    });
  }

  private valueOf({ text, isAscii }: Copy): V | undefined {
    const { fromText, decode } = this.deps;
    if (text === null) return undefined;
    return isAscii && fromText !== undefined ? fromText(text) : decode(Buffer.from(text, 'latin1'));
  }

  private fetch(key: Uint8Array, options: CallOptions | undefined, isOptional: boolean): Promise<Found> {
    const { requester } = this.deps;
    const request = textGet(key);
    const timeoutMs = requester.check(request, options ?? {});
    const name = nameOf(key);
    const isPlain = options === undefined && !isOptional && !this.cache.isWritten(name);
    const others = isPlain ? this.followers.get(name) : undefined;
    if (others !== undefined) return new Promise((resolve) => others.push(resolve));
    if (isPlain) this.followers.set(name, []);
    const endMs = nowMs() + timeoutMs;
    const signal = options?.signal;
    const send = (): Promise<Found> =>
      requester.execute(request, { ...options, timeoutMs: Math.max(1, Math.min(timeoutMs, endMs - nowMs())) });
    return new Promise((resolve) => {
      let isOver = false;
      const onFound = (found?: Found): void => {
        if (isOver) return;
        isOver = true;
        removeAbortListener?.();
        if (timer !== undefined) clearTimeout(timer);
        const followers = isPlain ? this.takeWaiters(name) : [];
        if (found !== undefined) resolve(copyOf(found));
        else if (isOptional) resolve({ value: null, version: 0 });
        else if (isPlain) followers.push(resolve);
        else resolve(send());
        if (followers.length > 0) this.answer(followers, name, send);
      };
      const removeAbortListener = signal && onAbort(signal, () => onFound());
      // Half of a short timeout is reserved for the fallback to a normal read.
      const timer = timeoutMs < 2 * MAX_NEAR_WAIT_MS ? setTimeout(() => onFound(), timeoutMs / 2) : undefined;
      if (signal?.aborted === true || !this.cache.fetch(name, key, onFound)) onFound();
    });
  }

  private takeWaiters(name: string): Waiter[] {
    const followers = this.followers.get(name) ?? [];
    this.followers.delete(name);
    return followers;
  }

  /**
   * The fetched value may predate the waiting reads, so they are answered from a valid copy or by a new request,
   * neither of which can be stale.
   */
  private answer(followers: readonly Waiter[], name: string, send: () => Promise<Found>): void {
    const copy = this.cache.findUncounted(name);
    if (copy === undefined) {
      const pending = send();
      for (const follower of followers) follower(followers.length === 1 ? pending : pending.then(copyOf));
    } else {
      const { text, version } = copy;
      for (const follower of followers)
        follower({ value: text === null ? null : Buffer.from(text, 'latin1'), version });
    }
  }
}

function copyOf({ value, version }: Found): Found {
  return { value: value && Buffer.from(value), version };
}

/** This is a separate function so that a hit allocates no closure. */
function after<Answer>(pause: Promise<void>, answer: Answer): Promise<Answer> {
  return pause.then(() => answer);
}

/**
 * Validates the timeout and checks for cancellation, so that a read behaves the same whether or not its key is cached.
 */
function isWanted(options: CallOptions): boolean {
  if (options.timeoutMs !== undefined) checkTimeout(options.timeoutMs);
  return options.signal?.aborted !== true;
}
