/**
 * Holds the encoded requests that a connection sends as one batch. They are encoded once; only the digits of the keys
 * change between batches.
 */
import { KEY_BYTES, KEY_PREFIX, keyOf } from '../../../src/bench/workload/entries.js';
import { request } from '../../support/redis-socket.js';
import { valueOf } from '../ecc/entries.js';
import { BULK, INTEGER, SIMPLE } from './reply-scanner.js';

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

/** The requests of one connection. */
export interface Requests {
  /** One for the request, and one for its WAIT if it has one. */
  readonly repliesPerRequest: number;
  /** Returns the next batch, whose bytes may change at the next call. */
  encode(nextKey: () => number): Buffer;
  /** @param index The position of the reply in its batch. */
  isRight(index: number, type: number, value: number): boolean;
}

export class RequestBatch implements Requests {
  readonly bytes: Buffer;
  readonly repliesPerRequest: number;
  private readonly shape: RequestShape;
  /** The offset of the first key's digits, and the stride to those of the next. */
  private readonly firstDigit: number;
  private readonly requestBytes: number;

  /** @param depth requests in the batch, 1 or more */
  constructor(shape: RequestShape, depth: number) {
    const size = { keyBytes: KEY_BYTES, valueBytes: shape.valueBytes };
    const requests = Array.from({ length: depth }, (_, i) => requestOf(shape, valueOf(size, i)));
    this.shape = shape;
    this.repliesPerRequest = shape.operation === 'set' && shape.replicas > 0 ? 2 : 1;
    this.bytes = Buffer.concat(requests);
    this.requestBytes = this.bytes.length / depth;
    this.firstDigit = this.bytes.indexOf(KEY_PREFIX) + KEY_PREFIX.length;
  }

  encode(nextKey: () => number): Buffer {
    for (let i = 0; i * this.requestBytes < this.bytes.length; i++) this.setKey(i, nextKey());
    return this.bytes;
  }

  isRight(index: number, type: number, value: number): boolean {
    const { operation, valueBytes, replicas } = this.shape;
    if (index % this.repliesPerRequest === 1) return type === INTEGER && value >= replicas;
    return operation === 'set' ? type === SIMPLE : type === BULK && value === valueBytes;
  }

  /** Sets the key of the request at `index` to number `n`, in the format of `keyOf`. */
  setKey(index: number, n: number): void {
    writeKeyDigits(this.bytes, this.firstDigit + index * this.requestBytes, n);
  }
}

export function writeKeyDigits(bytes: Buffer, first: number, n: number): void {
  let rest = n;
  for (let at = first + KEY_DIGITS - 1; at >= first; at--) {
    bytes[at] = DIGIT_0 + (rest % 10);
    rest = Math.floor(rest / 10);
  }
}

function requestOf({ operation, replicas }: RequestShape, value: Buffer): Buffer {
  if (operation === 'get') return request('GET', keyOf(0));
  const set = request('SET', keyOf(0), value);
  return replicas === 0 ? set : Buffer.concat([set, request('WAIT', String(replicas), String(WAIT_TIMEOUT_MS))]);
}
