/** A cache-aside client: it pipelines GETs, and writes every key that missed. Each key goes to the connection of the node that serves it. */
import { connect, type Socket } from 'node:net';
import { type EntrySize, plainKeyOf, Values } from '../../../src/bench/workload/entries.js';
import { request } from '../../support/redis-socket.js';
import { BULK, ERROR, NIL, ReplyScanner, SIMPLE } from '../redis/reply-scanner.js';
import { type Operation } from '../redis/request-batch.js';
import { largestSizeAround, sizeAround } from '../shared/value-sizes.js';

/** Keys in one round, over all connections. */
export const ROUND_KEYS = 2_000;
const DIGIT_0 = 0x30;
/** The digits of the largest key number. */
export const KEY_DIGITS = 10;

export interface Route {
  readonly ports: readonly number[];
  /** An index into `ports`. The key is borrowed. */
  indexOf(key: Uint8Array): number;
}

export class FillingClient {
  private readonly route: Route;
  private readonly key: Buffer;
  private readonly pipelines: readonly Pipeline[];

  constructor(route: Route, size: EntrySize) {
    this.route = route;
    this.key = plainKeyOf(size, 0);
    this.pipelines = route.ports.map((port) => new Pipeline(port, size));
  }

  /** Reads the keys and writes those that were missing. Returns the number of misses. A key that misses twice in one round counts once. */
  async read(keys: Iterable<number>): Promise<number> {
    const missed = new Set(await this.send('get', keys));
    await this.write(missed);
    return missed.size;
  }

  async write(keys: Iterable<number>): Promise<void> {
    await this.send('set', keys);
  }

  close(): void {
    for (const pipeline of this.pipelines) pipeline.close();
  }

  private async send(operation: Operation, keys: Iterable<number>): Promise<number[]> {
    const shares = this.pipelines.map((): number[] => []);
    for (const key of keys) {
      writeDigits(this.key, this.key.length, key);
      shares[this.route.indexOf(this.key)]?.push(key);
    }
    const missed = await Promise.all(this.pipelines.map((pipeline, i) => pipeline.send(operation, shares[i] ?? [])));
    return missed.flat();
  }
}

interface Batch {
  readonly operation: Operation;
  readonly keys: readonly number[];
  readonly missed: number[];
  answered: number;
  resolve(missed: number[]): void;
  reject(error: unknown): void;
}

/** One connection with at most one batch in flight. Any unexpected reply fails the batch, because it would distort the miss ratio. */
class Pipeline {
  private readonly socket: Socket;
  private readonly meanBytes: number;
  private readonly scanner = new ReplyScanner((type, value) => this.onReply(type, value));
  private readonly get: Buffer;
  /** Returns a SET of the key's size, which still lacks the digits of the key. */
  private readonly setFor: (key: number) => Buffer;
  /** Where the key ends in a request; GET and SET have names of the same length. */
  private readonly keyEnd: number;
  private batch: Batch | undefined;
  private failure: Error | undefined;

  constructor(port: number, size: EntrySize) {
    const key = plainKeyOf(size, 0);
    const noise = new Values(largestSizeAround(size.valueBytes)).of(0);
    this.get = request('GET', key);
    this.setFor = (n) => request('SET', key, noise.subarray(0, sizeAround(size.valueBytes, n)));
    this.keyEnd = this.get.length - '\r\n'.length;
    this.meanBytes = size.valueBytes;
    this.socket = connect({ host: '127.0.0.1', port, noDelay: true });
    this.socket.on('data', (bytes: Buffer) => {
      try {
        this.scanner.scan(bytes, bytes.length);
      } catch (error) {
        this.socket.destroy(error instanceof Error ? error : new Error(String(error)));
      }
    });
    this.socket.on('error', (error) => (this.failure ??= error));
    this.socket.on('close', () => {
      this.failure ??= new Error(`the connection to port ${port} was closed`);
      this.batch?.reject(this.failure);
    });
  }

  /** Resolves with the keys that missed. @param keys at most ROUND_KEYS */
  send(operation: Operation, keys: readonly number[]): Promise<number[]> {
    if (this.failure !== undefined) return Promise.reject(this.failure);
    if (keys.length === 0) return Promise.resolve([]);
    const requests = keys.map((key) => {
      const bytes = operation === 'get' ? Buffer.from(this.get) : this.setFor(key);
      writeDigits(bytes, this.keyEnd, key);
      return bytes;
    });
    this.socket.write(Buffer.concat(requests));
    return new Promise((resolve, reject) => {
      this.batch = { operation, keys, missed: [], answered: 0, resolve, reject };
    });
  }

  close(): void {
    this.socket.destroy();
  }

  private onReply(type: number, value: number): void {
    const { batch } = this;
    if (batch === undefined) throw new Error('a reply arrived without a request');
    if (type === ERROR) throw new Error(`a ${batch.operation} failed: ${this.scanner.errorText}`);
    const key = batch.keys[batch.answered] ?? 0;
    const isMiss = type === BULK && value === NIL;
    const isExpected =
      batch.operation === 'set'
        ? type === SIMPLE
        : isMiss || (type === BULK && value === sizeAround(this.meanBytes, key));
    if (!isExpected) throw new Error(`a ${batch.operation} got an unexpected reply`);
    if (isMiss) batch.missed.push(key);
    if (++batch.answered < batch.keys.length) return;
    this.batch = undefined;
    batch.resolve(batch.missed);
  }
}

function writeDigits(bytes: Buffer, end: number, key: number): void {
  for (let at = end - 1, rest = key; at >= end - KEY_DIGITS; at--, rest = Math.floor(rest / 10))
    bytes[at] = DIGIT_0 + (rest % 10);
}
