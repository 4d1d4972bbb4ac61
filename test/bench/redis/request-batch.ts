/**
 * Holds the encoded requests that a connection sends as one batch. They are encoded once; only the digits of the keys
 * change between batches.
 */
import { KEY_BYTES, KEY_PREFIX, keyOf, Values } from '../../../src/bench/workload/entries.js';

export type Operation = 'set' | 'get';

export interface RequestShape {
  readonly operation: Operation;
  readonly valueBytes: number;
  /** Replicas that have to have a set: a WAIT follows each one. 0: no WAIT. */
  readonly replicas: number;
}

/** After which WAIT answers with fewer replicas than it was asked for. */
const WAIT_TIMEOUT_MS = 5_000;
const KEY_DIGITS = KEY_BYTES - KEY_PREFIX.length;
const DIGIT_0 = 0x30;

export class RequestBatch {
  readonly bytes: Buffer;
  /** Where the digits of the first key begin, and how far it is to those of the next. */
  private readonly firstDigit: number;
  private readonly requestBytes: number;

  /** @param depth requests in the batch, 1 or more */
  constructor(shape: RequestShape, depth: number) {
    const values = new Values(shape.valueBytes);
    const requests = Array.from({ length: depth }, (_, i) => requestOf(shape, values.of(i)));
    this.bytes = Buffer.concat(requests);
    this.requestBytes = this.bytes.length / depth;
    this.firstDigit = this.bytes.indexOf(KEY_PREFIX) + KEY_PREFIX.length;
  }

  /** Makes the request at `index` of the batch one for the key of number `n`, as `keyOf` writes it. */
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
  if (operation === 'get') return commandOf('GET', keyOf(0));
  const set = commandOf('SET', keyOf(0), value);
  return replicas === 0 ? set : Buffer.concat([set, commandOf('WAIT', String(replicas), String(WAIT_TIMEOUT_MS))]);
}

/** A command as RESP writes it: an array of bulk strings. */
export function commandOf(...words: readonly (string | Buffer)[]): Buffer {
  const parts = words.flatMap((word) => [`$${word.length}\r\n`, word, '\r\n']);
  return Buffer.concat([`*${words.length}\r\n`, ...parts].map((part) => Buffer.from(part)));
}
