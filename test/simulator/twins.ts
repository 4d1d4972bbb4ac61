/**
 * Checks that transactions are atomic under any failure. Pairs of keys are always written together, to the same value,
 * and deleted together. An atomic read of both must find them equal.
 */
import type { Prng } from '../../src/base/prng.js';
import type { KvReply } from '../../src/core/store/replies.js';
import { ALWAYS, NO_EXPIRY, type KeyRequest, type KvRequest } from '../../src/core/store/requests.js';

const PAIRS = 2;
/** Together, two values exceed a segment of the smallest size. */
const VALUE_BYTES = [10, 10, 5_000, 40_000];

const bytes = (text: string): Uint8Array => Buffer.from(text, 'latin1').slice();

export class KeyPairChecker {
  private readonly fail: (invariant: string, details: string) => void;
  private readonly mayBeMissed: boolean;
  private written = 0;

  /** @param mayBeMissed Whether one of the two may be evicted, or lost in a declared loss. */
  constructor(mayBeMissed: boolean, fail: (invariant: string, details: string) => void) {
    this.mayBeMissed = mayBeMissed;
    this.fail = fail;
  }

  /** A request about one pair: sets, deletes or reads both. */
  next(prng: Prng): KvRequest {
    const pair = prng.below(PAIRS);
    const keys = ['first', 'second'].map((name) => bytes(`{twins ${pair}}${name}`));
    const [key = bytes('')] = keys;
    const draw = prng.below(8);
    const value = bytes(`${this.written++}`.padEnd(prng.pick(VALUE_BYTES), '.'));
    const requests = keys.map((name): KeyRequest => {
      if (draw < 4) return { type: 'get', key: name };
      if (draw === 4) return { type: 'delete', key: name, condition: ALWAYS };
      return { type: 'set', key: name, value, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false };
    });
    return { type: 'transaction', key, unchanged: [], requests };
  }

  onReply(reply: KvReply): void {
    const replies = reply.type === 'transaction' ? (reply.replies ?? []) : [];
    const values = replies.map((part) => (part.type === 'get' ? Buffer.from(part.value ?? []).toString('latin1') : ''));
    const isPartlyMissing = this.mayBeMissed && values.includes('');
    if (!isPartlyMissing && new Set(values).size > 1) {
      const shown = values.map((value) => `"${value.slice(0, 12)}"`).join(' and ');
      this.fail('a transaction is atomic', `two keys that are written together are ${shown}`);
    }
  }
}
