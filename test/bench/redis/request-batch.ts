/**
 * Holds the encoded requests that a connection sends as one batch. They are encoded once; only the digits of the keys
 * change between batches.
 */
import { KEY_BYTES, KEY_PREFIX, keyOf } from '../../../src/bench/workload/entries.js';
import { request } from '../../support/redis-socket.js';
import { valueOf } from '../ecc/entries.js';

export type Operation = 'set' | 'get';

export interface RequestShape {
  readonly operation: Operation;
  readonly valueBytes: number;
  /** The number of replicas that a WAIT after each set asks for, or 0 for no WAIT. */
  readonly replicas: number;
}

/** The timeout after which WAIT returns fewer replicas than requested. */
const WAIT_TIMEOUT_MS = 5_000;
const KEY_DIGITS = KEY_BYTES - KEY_PREFIX.length;
const DIGIT_0 = 0x30;

export class RequestBatch {
  readonly bytes: Buffer;
  /** The offset of the first key's digits, and the stride to those of the next. */
  private readonly firstDigit: number;
  private readonly requestBytes: number;

  /** @param depth requests in the batch, 1 or more */
  constructor(shape: RequestShape, depth: number) {
    const size = { keyBytes: KEY_BYTES, valueBytes: shape.valueBytes };
    const requests = Array.from({ length: depth }, (_, i) => requestOf(shape, valueOf(size, i)));
    this.bytes = Buffer.concat(requests);
    this.requestBytes = this.bytes.length / depth;
    this.firstDigit = this.bytes.indexOf(KEY_PREFIX) + KEY_PREFIX.length;
  }

  /** Sets the key of the request at `index` to number `n`, in the format of `keyOf`. */
  setKey(index: number, n: number): void {
    const first = this.firstDigit + index * this.requestBytes;
    let rest = n;
    for (let at = first + KEY_DIGITS - 1; at >= first; at--) {
      this.bytes[at] = DIGIT_0 + (rest % 10);
      rest = Math.floor(rest / 10);
    }
  }
}

function requestOf({ operation, replicas }: RequestShape, value: Buffer): Buffer {
  if (operation === 'get') return request('GET', keyOf(0));
  const set = request('SET', keyOf(0), value);
  return replicas === 0 ? set : Buffer.concat([set, request('WAIT', String(replicas), String(WAIT_TIMEOUT_MS))]);
}
