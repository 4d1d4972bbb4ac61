/** The reads of a client that has a near cache: from a copy, else from the primary with a promise, else as any request. */
import { onAbort } from '../../adapters/abort-listeners.js';
import { clearTimeout, nowMs, setTimeout } from '../../adapters/real-timers.js';
import type { Dialer } from '../../adapters/security/dialer.js';
import type { Found } from '../../service/near/messages.js';
import { checkCallOptions } from '../option-names.js';
import { type CallOptions, checkTimeout, encodeKey, type Key } from '../options.js';
import type { Requester } from '../requester.js';
import type { Copy } from './copies.js';
import { LONGEST_NEAR_MS, NearCache } from './near-cache.js';

/** Makes an answer of what a key has. @param value undefined: it does not exist */
export type Shape<V, Answer> = (value: V | undefined, version: number) => Answer;

export interface NearReadsParts<V> {
  readonly requester: Requester;
  readonly maxBytes: number;
  readonly dialer: Dialer;
  /** The bytes are handed over. */
  readonly decode: (bytes: Uint8Array) => V;
  /** Where values are strings, which nobody can change: they need not be made anew for each reader. */
  readonly ofText: ((text: string) => V) | undefined;
}

export class NearReads<V> {
  readonly cache: NearCache;
  private readonly parts: NearReadsParts<V>;

  constructor(parts: NearReadsParts<V>) {
    const { requester, maxBytes, dialer } = parts;
    const { connections } = requester;
    this.parts = parts;
    this.cache = new NearCache({
      ...{ maxBytes, dialer, clusterId: () => connections.clusterId },
      primaryOf: (key) => connections.primaryOf(key),
    });
  }

  /**
   * Throws, and rejects, as a get does.
   * @param isOptional the caller asks the usual way himself: what cannot be had near counts as missing
   */
  read<Answer>(
    key: Key,
    options: CallOptions | undefined,
    shape: Shape<V, Answer>,
    isOptional = false,
  ): Answer | Promise<Answer> {
    const copy = options === undefined || isWanted(options) ? this.cache.find(key) : undefined;
    if (copy === undefined) {
      return this.fetch(encodeKey(key), options ?? {}, isOptional).then(({ value, version }) => {
        return shape(value === null ? undefined : this.parts.decode(value), version);
      });
    }
    const answer = shape(this.valueOf(copy), copy.version);
    return this.cache.nextTurnIfDue()?.then(() => answer) ?? answer;
  }

  private valueOf({ text, isAscii }: Copy): V | undefined {
    const { ofText, decode } = this.parts;
    if (text === null) return undefined;
    return isAscii && ofText !== undefined ? ofText(text) : decode(Buffer.from(text, 'latin1'));
  }

  private fetch(key: Uint8Array, options: CallOptions, isOptional: boolean): Promise<Found> {
    const { requester } = this.parts;
    const request = { type: 'get', key } as const;
    const timeoutMs = requester.check(request, options);
    const endMs = nowMs() + timeoutMs;
    const { signal } = options;
    return new Promise((resolve) => {
      let isOver = false;
      const onFound = (found?: Found): void => {
        if (isOver) return;
        isOver = true;
        forgetSignal?.();
        if (timer !== undefined) clearTimeout(timer);
        if (found !== undefined) resolve({ value: found.value && Buffer.from(found.value), version: found.version });
        else if (isOptional) resolve({ value: null, version: 0 });
        else
          resolve(requester.execute(request, { signal, timeoutMs: Math.max(1, Math.min(timeoutMs, endMs - nowMs())) }));
      };
      const forgetSignal = signal && onAbort(signal, () => onFound());
      // Half of a short time is left for the usual way.
      const timer = timeoutMs < 2 * LONGEST_NEAR_MS ? setTimeout(() => onFound(), timeoutMs / 2) : undefined;
      if (signal?.aborted === true || !this.cache.fetch(key, onFound)) onFound();
    });
  }
}

/** Options are refused, and a read is given up, whether its key is near or not. */
function isWanted(options: CallOptions): boolean {
  checkCallOptions('get', options);
  if (options.timeoutMs !== undefined) checkTimeout(options.timeoutMs);
  return options.signal?.aborted !== true;
}
