/** Implements multi-key calls as one request per key. They are atomic per key, but not across keys. */
import { asDcacheError, DcacheError } from '../base/errors.js';
import { nowMs } from '../platform/system/real-timers.js';
import { type CallOptions, checkTimeout } from './options.js';

/**
 * The maximum number of in-flight requests per call, so that a call with a million keys does not starve other calls.
 */
export const MAX_CONCURRENCY = 512;
/** The most items that start together. That gives each partition of five nodes a few dozen. */
export const MAX_WAVE = 2_048;

export interface KeyFailure {
  /** The index of the key in the call's argument. */
  readonly position: number;
  readonly error: DcacheError;
}

/**
 * Reports that some keys of an mget, mset or mdel failed, while the others succeeded. `code` and `outcome` come from
 * one of the failures, preferring one with an unknown outcome.
 */
export class DcacheBatchError extends DcacheError {
  /** The failures in position order. There is at least one. */
  readonly failures: readonly KeyFailure[];
  /**
   * The results by position, with `undefined` for the failed keys. It is not enumerable, which keeps values out of
   * logs.
   */
  declare readonly results: readonly unknown[];

  constructor(failures: readonly KeyFailure[], total: number, results: readonly unknown[] = []) {
    const mostSevere = (failures.find(({ error }) => error.outcome === 'unknown') ?? failures[0])?.error;
    const code = mostSevere?.code ?? 'INTERNAL';
    super(code, `${failures.length} of ${total} keys failed: ${mostSevere?.message ?? ''}`, { cause: mostSevere });
    this.failures = failures;
    Object.defineProperty(this, 'results', { value: results });
  }
}

/**
 * Returns the results in the order of `items`. Waits for all of them, and then rejects with a DcacheBatchError if any
 * failed.
 * @param extendsWave Returns whether the item that has just started can share a request with further ones. Those then
 *   start at once, even beyond `MAX_CONCURRENCY`.
 */
export async function forEachKey<Item, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
  extendsWave: () => boolean = () => false,
): Promise<Result[]> {
  const results = new Array<Result>(items.length);
  const failures: KeyFailure[] = [];
  let [started, ended] = [0, 0];
  await new Promise<void>((resolve) => {
    const run = async (position: number): Promise<void> => {
      try {
        results[position] = await work(items[position]!);
      } catch (error) {
        failures.push({ position, error: asDcacheError(error) });
        // If `work` has thrown at once, starting the next item now could overflow the stack.
        await Promise.resolve();
      }
      ended++;
      advance();
    };
    const advance = (): void => {
      if (ended === items.length) return resolve();
      if (started === items.length || started - ended >= MAX_CONCURRENCY) return;
      const end = Math.min(items.length, started + MAX_WAVE);
      do void run(started++);
      while (started < end && (started - ended < MAX_CONCURRENCY || extendsWave()));
    };
    advance();
  });
  if (failures.length === 0) return results;
  failures.sort((a, b) => a.position - b.position);
  throw new DcacheBatchError(failures, items.length, Array.from(results));
}

/**
 * Tracks the deadline of a call that consists of many requests. The call's own `timeoutMs` covers all of them. With
 * only the client's timeout, the call may take as long as it needs, and fails when no key has had a reply for that
 * long.
 */
export class CallDeadline<Options extends CallOptions> {
  private readonly options: Options | undefined;
  private readonly timeoutMs: number;
  private readonly isShared: boolean;
  private readonly now: () => number;
  private endMs: number;

  /** @param timeoutMs The client's timeout. */
  constructor(options: Options | undefined, timeoutMs: number, now = nowMs) {
    this.now = now;
    this.options = options;
    this.isShared = options?.timeoutMs !== undefined;
    this.timeoutMs = checkTimeout(options?.timeoutMs ?? timeoutMs);
    this.endMs = now() + this.timeoutMs;
  }

  /** Sends one of the requests. Rejects without sending it if the deadline has passed. */
  async run<Result>(request: (options: Options | undefined) => Promise<Result>): Promise<Result> {
    const leftMs = this.endMs - this.now();
    if (leftMs <= 0) {
      throw new DcacheError('UNREACHABLE', `not sent: the call has used up its ${this.timeoutMs} ms`);
    }
    if (this.isShared)
      return request({ ...this.options, timeoutMs: Math.min(this.timeoutMs, Math.ceil(leftMs)) } as Options);
    const result = await request(this.options);
    this.endMs = Math.max(this.endMs, this.now() + this.timeoutMs);
    return result;
  }
}
