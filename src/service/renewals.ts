/**
 * Reads a value and changes its TTL in two steps, for an issuer that is not the key's primary
 * (docs/internals/exactly-once.md, I152). As one write, its completion record would carry the value to every replica.
 */
import { THRESHOLDS } from '../base/thresholds.js';
import type { KvRequest } from '../protocol/requests.js';
import type { Ask, KvAnswer } from './ask.js';

type Renewal = Extract<KvRequest, { readonly type: 'expire' }>;

/** The weight of the latest value in the average size. */
const LATEST_WEIGHT = 1 / 4;

export function isRenewal(request: KvRequest): request is Renewal {
  return request.type === 'expire' && request.returnValue === true;
}

/** An issuer does not know the size of a value in advance, so it goes by those that it has renewed recently. */
export class Renewals {
  private averageBytes = 0;

  get shouldSplit(): boolean {
    return this.averageBytes >= THRESHOLDS.splitRenewalBytes;
  }

  /** Records the size of a value that was renewed. */
  observe(bytes: number): void {
    this.averageBytes += LATEST_WEIGHT * (bytes - this.averageBytes);
  }

  /** Executes the request atomically, in one step or in two. Later requests for its key must wait for the answer. */
  async execute(request: Renewal, ask: Ask): Promise<KvAnswer> {
    const answer = (this.shouldSplit ? await inTwoSteps(request, ask) : undefined) ?? (await ask(request));
    if (answer.type === 'expire' && answer.value) this.observe(answer.value.length);
    return answer;
  }
}

/** Resolves to undefined if nothing has changed, because the key holds no string or another write came in between. */
async function inTwoSteps({ returnValue: _, ...change }: Renewal, ask: Ask): Promise<KvAnswer | undefined> {
  const { key } = change;
  const reads = [
    { type: 'get', key },
    { type: 'inspect', key },
  ] as const;
  const read = await ask({ type: 'transaction', key, unchanged: [], requests: reads });
  const [got, found] = (read.type === 'transaction' && read.replies) || [];
  if (got?.type !== 'get' || found?.type !== 'inspect') return undefined;
  const { value, version } = got;
  if (value === null) return { type: 'expire', changed: false, applied: false, value };
  const unchanged = [{ key, version, expiresAtMs: found.expiresAtMs }];
  const written = await ask({ type: 'transaction', key, unchanged, requests: [change] });
  const [reply] = (written.type === 'transaction' && written.replies) || [];
  return reply?.type === 'expire' ? { ...reply, value } : undefined;
}
